package dirs

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp/cmpopts"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/released"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/vfs"
)

func TestStartJournal_concurrent_deletions_share_their_fsyncs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fsys := vfs.NewMem(vfs.MemOptions{TrackSync: true})
		logs := checkpointedTopic(t, openTestManager(t, managerConfig(fsys)), "t", 50)
		testkit.Check(t, logs[0].AdvanceLogStart(1))
		var written atomic.Int64
		fsys.SetFault(func(op vfs.Op) error {
			if op.Kind == vfs.OpSync && strings.HasSuffix(op.Name, StartJournalFile) {
				time.Sleep(time.Millisecond)
			}
			written.Add(op.Len)
			return nil
		})

		before := fsys.Ops()
		var calls sync.WaitGroup
		for _, l := range logs {
			calls.Go(func() { testkit.Check(t, l.AdvanceLogStart(7)) })
		}
		calls.Wait()
		if ops := fsys.Ops() - before; ops > 4 {
			t.Errorf("operations for 50 deletions: got %d, want at most 4", ops)
		}
		expect.Equal(t, "bytes written for 50 deletions", written.Load(), 50*32)

		m := openTestManager(t, managerConfig(fsys.Crash(vfs.CrashOptions{})))
		testkit.Check(t, m.Checkpoint())
		for _, l := range logs {
			recovered := testkit.Must(m.Open(l.Partition(), l.TopicID(), testConfig()))
			expect.RequireEqual(t, fmt.Sprintf("log start offset of %v after a power failure", l.Partition()),
				recovered.LogStartOffset(), 7)
		}
	})
}

func TestStartJournal_DREC_05_the_log_start_survives_a_power_failure(t *testing.T) {
	type node struct {
		*testing.T
		fs *vfs.Mem
		m  *Manager
		l  *storage.Log
	}
	open := func(t *testing.T, fsys *vfs.Mem) *Manager {
		cfg := managerConfig(fsys, "/a", "/b")
		cfg.Replicated = true
		return openTestManager(t, cfg)
	}
	for name, c := range map[string]struct {
		then    func(n *node)
		start   int64
		journal bool
	}{
		"nothing else":     {func(*node) {}, 7, true},
		"a checkpoint":     {func(n *node) { testkit.Check(n, n.m.Checkpoint()) }, 7, false},
		"a clean shutdown": {func(n *node) { testkit.Check(n, n.m.Close()) }, 7, false},
		"a reset":          {func(n *node) { testkit.Check(n, n.l.Reset(2)) }, 2, true},
		"a run that doesn't open the log": {func(n *node) {
			n.m.Abandon()
			m := open(n.T, n.fs)
			testkit.Check(n, errors.Join(m.Checkpoint(), m.Close()))
		}, 7, true},
		"a new replica of the same partition": {func(n *node) {
			testkit.Check(n, n.m.Delete(testTP))
			l := openIn(n, n.m, testConfig())
			fill(n, l, 10)
			testkit.Check(n, l.Sync())
		}, 0, true},
		"a move": {func(n *node) { moveTo(n.T, n.m, testTP, "/b", 1<<20) }, 7, true},
		"a reset in another directory": {func(n *node) {
			moveTo(n.T, n.m, testTP, "/b", 1<<20)
			testkit.Check(n, n.l.Reset(2))
			moveTo(n.T, n.m, testTP, "/a", 1<<20)
		}, 2, true},
		"a reset by an older version": {func(n *node) {
			journal := slurp(n, n.fs, "/a/"+StartJournalFile)
			testkit.Check(n, errors.Join(n.l.Reset(2), n.m.Close()))
			testkit.Check(n, errors.Join(vfs.WriteFile(n.fs, "/a/"+StartJournalFile, journal, true), n.fs.SyncDir("/a")))
		}, 2, false},
		"no space for the journal": {func(n *node) {
			n.fs.SetFault(func(op vfs.Op) error {
				if op.Kind == vfs.OpWrite && op.Off > 0 {
					return vfs.ErrBudget
				}
				return nil
			})
			testkit.Check(n, n.l.AdvanceLogStart(8))
		}, 8, true},
	} {
		t.Run(name, func(t *testing.T) {
			n := &node{T: t, fs: vfs.NewMem(vfs.MemOptions{TrackSync: true})}
			n.m = open(t, n.fs)
			n.l = openIn(t, n.m, testConfig())
			fill(t, n.l, 10)
			testkit.Check(t, errors.Join(n.l.Sync(), n.l.AdvanceLogStart(5), n.l.AdvanceLogStart(7)))
			c.then(n)

			left := n.fs.Crash(vfs.CrashOptions{})
			l := openIn(t, open(t, left), testConfig())
			expect.Equal(t, "log start offset", l.LogStartOffset(), c.start)
			expect.Equal(t, "the log start offset is verified", l.StartVerified(), true)
			expect.Equal(t, "the journal exists", exists(t, left, "/a/"+StartJournalFile), c.journal)
		})
	}
}

func TestStartJournal_drops_superseded_entries(t *testing.T) {
	fsys := vfs.NewMem(vfs.MemOptions{})
	testkit.Check(t, fsys.MkdirAll("/a"))
	j, key := newStartJournal(fsys, "/a"), journalKeyOf(testID, 0)
	const last = maxObsoleteEntries + 2
	for offset := range int64(last) {
		testkit.Check(t, j.advance(key, offset+1))
	}
	b := slurp(t, fsys, "/a/"+StartJournalFile)
	expect.Equal(t, "size of the journal", len(b), journalEntryBytes)
	expect.Equal(t, "log start offset in the journal", decodeJournal(b)[key], last)
}

func TestStartJournal_Released_form_is_decoded_and_a_flipped_bit_loses_one_entry(t *testing.T) {
	entries := journalEntries{journalKeyOf(storage.TopicID{1}, 2): 3, journalKeyOf(storage.TopicID{4}, 5): 6 << 40}
	b := released.Form(t, StartJournalFile, entries.encode())
	expect.Equal(t, "decoded entries", decodeJournal(b), entries)
	for i := range b {
		b[i] ^= 1
		expect.Equal(t, fmt.Sprintf("entries left with a flipped bit in byte %d", i), len(decodeJournal(b)), 1)
		b[i] ^= 1
	}
}

func FuzzStartJournal(f *testing.F) {
	f.Add(append(journalEntries{journalKeyOf(testID, 1): 2}.encode(), "torn"...))
	f.Fuzz(func(t *testing.T, b []byte) {
		entries := decodeJournal(b)
		expect.Equal(t, "entries after a round trip", decodeJournal(entries.encode()), entries, cmpopts.EquateEmpty())
	})
}

package manifest

import (
	"fmt"
	"hash/crc32"
	"slices"
	"syscall"
	"testing"

	"github.com/google/go-cmp/cmp/cmpopts"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/vfs"
)

const bootID = "boot"

type fixedDamage Damage

func (d fixedDamage) KnownDamage() Damage { return Damage(d) }

func listingWith(d Damage) *Listing { return &Listing{Segment: fixedDamage(d)} }

// testLog has one segment for each offset.
type testLog struct {
	*Manifest
	mem      *vfs.Mem
	segments []*Listing
}

func newTestLog(t testing.TB) *testLog {
	t.Helper()
	mem := vfs.NewMem(vfs.MemOptions{TrackSync: true})
	testkit.Check(t, vfs.MakeDurableDir(mem, "/t-0"))
	return &testLog{Manifest: New(mem, "/t-0", Options{BootID: bootID}), mem: mem}
}

// journaledSegments are enough for a journal with a few records.
const journaledSegments = 50

func journaledLog(t testing.TB) *testLog {
	t.Helper()
	l := newTestLog(t)
	for range journaledSegments {
		testkit.Check(t, l.addSegment())
	}
	return l
}

func (l *testLog) addSegment() error {
	n := int64(len(l.segments))
	l.segments = append(l.segments, listingWith(Damage{}))
	l.Add(l.segments[n], Entry{Start: n, End: n + 1})
	return l.Flush()
}

func (l *testLog) truncate(end int) error {
	removed := l.segments[end:]
	l.segments = l.segments[:end]
	return l.Withdraw(removed, Start{})
}

func (l *testLog) contents(name string) []byte {
	return testkit.Must(vfs.ReadFile(l.mem, l.path(name), maxFileBytes))
}

func read(t testing.TB, fsys vfs.FS) Stored {
	t.Helper()
	var names []string
	for _, e := range testkit.Must(fsys.ReadDir("/t-0")) {
		names = append(names, e.Name())
	}
	s, err := New(fsys, "/t-0", Options{BootID: bootID}).Read(names)
	testkit.Check(t, err)
	return s
}

func TestJournal_ACrashLeavesTheListFromBeforeOrAfterAChange(t *testing.T) {
	for _, survival := range []vfs.Survival{vfs.LoseUnsynced, vfs.KeepPrefix, vfs.KeepSubset, vfs.KeepAll} {
		for op, crashed := int64(1), true; crashed; op++ {
			l := journaledLog(t)
			l.mem.SetFault(vfs.CrashWithin(l.mem.Ops()+op, 40))
			truncate := func() error { return l.truncate(journaledSegments - 2) }
			before := len(l.segments)
			for _, step := range []func() error{l.addSegment, truncate, l.addSegment, l.addSegment, truncate} {
				if crashed = step() != nil; crashed {
					break
				}
				before = len(l.segments)
			}
			s := read(t, l.mem.Crash(vfs.CrashOptions{Unsynced: survival, Tear: true, Seed: uint64(op)}))
			if n := len(s.Records); n != before && n != len(l.segments) {
				t.Errorf("listed segments after a crash (%v) at operation %d: got %d, want %d or %d", survival, op, n, before,
					len(l.segments))
			}
		}
	}
}

func TestJournal_AFlippedBitEndsTheListAtItsRecord(t *testing.T) {
	l := journaledLog(t)
	intact, all := l.contents(journalFile), read(t, l.mem).Records
	for i := range intact {
		b := slices.Clone(intact)
		b[i] ^= 1
		testkit.Check(t, vfs.WriteFile(l.mem, l.path(journalFile), b, false))
		lost := (len(b)-i-1)/(recordSize+crc32.Size) + 1
		expect.RequireEqual(t, fmt.Sprintf("listed segments with a flipped bit in byte %d", i), read(t, l.mem).Records,
			all[:journaledSegments-lost])
	}
}

func TestFlush_StoresEverythingAfterAFault(t *testing.T) {
	onFullDisk := func(l *testLog, do func() error) error {
		l.mem.SetFault(vfs.FailWhere(func(op vfs.Op) bool { return op.Kind == vfs.OpWrite },
			&vfs.PartialWrite{N: 40, Err: syscall.ENOSPC}))
		defer l.mem.SetFault(nil)
		return do()
	}
	for name, fault := range map[string]func(*testLog){
		"a removed journal":   func(l *testLog) { testkit.Check(t, l.mem.Remove(l.path(journalFile))) },
		"a removed main file": func(l *testLog) { testkit.Check(t, l.mem.Remove(l.path(File))) },
		"a torn append": func(l *testLog) {
			if err := onFullDisk(l, l.addSegment); !vfs.NoSpace(err) {
				t.Errorf("append to the journal on a full disk: got the error %v, want one for a lack of space", err)
			}
		},
		"a withdrawal on a full disk": func(l *testLog) {
			testkit.Check(t, onFullDisk(l, func() error { return l.truncate(3) }))
			s := read(t, l.mem)
			expect.Equal(t, "listed segments after a withdrawal on a full disk", len(s.Records), 0)
			expect.Equal(t, "outdated segments after a withdrawal on a full disk", len(s.Outdated), journaledSegments)
		},
	} {
		l := journaledLog(t)
		fault(l)
		testkit.Check(t, l.addSegment())
		s := read(t, l.mem)
		expect.Equal(t, "listed segments after "+name, len(s.Records), len(l.segments))
		expect.Equal(t, "obsolete files after "+name, s.obsolete, nil, cmpopts.EquateEmpty())
	}
}

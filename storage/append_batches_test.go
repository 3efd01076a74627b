package storage

import (
	"fmt"
	"math/rand/v2"
	"os"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/batch/batchtest"
	"github.com/kbroker/kbroker/storage/manifest"
	"github.com/kbroker/kbroker/storage/vfs"
)

// producing generates batches like a client with several in flight, including occasional invalid and duplicate ones.
type producing struct {
	rng  *rand.Rand
	next map[int64]int32
	last map[int64]produce
}

func (p *producing) batch(pid int64) []byte {
	b := produce{n: 1 + p.rng.IntN(4), size: p.rng.IntN(300), ts: testNow + p.rng.Int64N(1000)}
	if pid == 0 {
		return b.batch()
	}
	b.pid, b.producer, b.txn, b.seq = pid, true, pid == 3, p.next[pid]
	switch p.rng.IntN(12) {
	case 0:
		if old, ok := p.last[pid]; ok {
			return old.batch() // again
		}
	case 1:
		b.seq += 7 // one is missing
		return b.batch()
	case 2:
		corrupt := b.batch()
		corrupt[len(corrupt)-1] ^= 1
		return corrupt
	}
	p.next[pid] += int32(b.n)
	p.last[pid] = b
	return b.batch()
}

// The same batches are appended to two logs, individually and in groups.
func TestAppendBatches_gives_the_same_results_and_files_as_single_appends(t *testing.T) {
	for seed := range uint64(8) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			cfg := testConfig()
			cfg.SegmentMillis = 900
			if seed%4 == 3 {
				cfg.TimestampType = batch.LogAppendTime
			}
			dirPaths := [2]string{t.TempDir(), t.TempDir()}
			var logs [2]*Log
			for i, dir := range dirPaths {
				l, err := OpenLog(vfs.OS(), dir+"/t-0", testTP, testID, cfg, OpenOptions{NowMillis: testNow})
				testkit.Check(t, err)
				logs[i] = l
			}

			p := producing{rand.New(rand.NewPCG(seed, 1)), map[int64]int32{}, map[int64]produce{}}
			for round := range 60 {
				pid, now := int64(p.rng.IntN(4)), testNow+p.rng.Int64N(1000)
				var together []LeaderAppend
				var alone []Appended
				for range 1 + p.rng.IntN(MaxBatchesPerAppend) {
					b := p.batch(pid)
					info, err := appendAsLeader(logs[0], now, 2, OriginClient, append([]byte(nil), b...))
					alone = append(alone, Appended{info, err})
					together = append(together, LeaderAppend{NowMillis: now, LeaderEpoch: 2, Batch: batchtest.Parse(b)})
				}
				done := make([]Appended, len(together))
				logs[1].AppendBatches(together, done)
				expect.RequireEqual(t, fmt.Sprintf("results of AppendBatches in round %d, compared with single appends", round),
					done, alone)
			}

			for _, l := range logs {
				testkit.Check(t, l.Close(testNow))
			}
			sameFiles(t, dirPaths[0]+"/t-0", dirPaths[1]+"/t-0")
		})
	}
}

func sameFiles(t *testing.T, a, b string) {
	t.Helper()
	files, err := os.ReadDir(a)
	testkit.Check(t, err)
	if len(files) < 4 {
		t.Fatalf("files in %s: got %d, want at least 4", a, len(files))
	}
	for _, f := range files {
		if f.Name() == manifest.File { // it has modification times
			continue
		}
		expect.Equal(t, "contents of "+f.Name(), slurp(t, vfs.OS(), b+"/"+f.Name()), slurp(t, vfs.OS(), a+"/"+f.Name()))
	}
}

func TestAppendBatches_can_be_retried_after_the_memory_budget_was_exhausted(t *testing.T) {
	fsys := testDirFS(t).(*vfs.Mem)
	l := openTest(t, fsys, testConfig(), OpenOptions{})
	mustAppend(t, l, produce{n: 1, pid: 1, producer: true})
	requests := func() (rs []LeaderAppend) {
		for i := range int32(3) {
			rs = append(rs, LeaderAppend{NowMillis: testNow,
				Batch: batchtest.Parse(produce{n: 1, pid: 1, producer: true, seq: 1 + i}.batch())})
		}
		return rs
	}
	done := make([]Appended, 3)

	fsys.SetFault(vfs.FailWhere(func(op vfs.Op) bool { return op.Kind == vfs.OpWrite }, vfs.ErrBudget))
	l.AppendBatches(requests(), done)
	for i := range done {
		expect.ErrorIs(t, fmt.Sprintf("batch %d without memory", i), done[i].Err, ErrMemoryBudget)
	}
	expect.Equal(t, "log end offset after the failed appends", l.LogEndOffset(), 1)

	fsys.SetFault(nil)
	l.AppendBatches(requests(), done)
	for i := range done {
		expect.ErrorIs(t, fmt.Sprintf("retry of batch %d", i), done[i].Err, nil)
		expect.Equal(t, fmt.Sprintf("first offset of the retry of batch %d", i), done[i].Info.FirstOffset, int64(1+i))
	}
	expect.Equal(t, "batches in the log", len(readAll(t, l, 1<<20)), 4)
}

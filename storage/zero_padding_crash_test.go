package storage

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/vfs"
)

// rollScript is a broker with one compacted log, which it pads and then rolls.
type rollScript struct {
	history
	fsys *vfs.Mem
	boot string
	dirs DataDirs
	log  *Log
}

// rollSteps are the steps of a plan, by their letters.
var rollSteps = map[rune]func(*rollScript) error{
	'a': (*rollScript).append,
	'b': (*rollScript).backUp,
	'c': func(r *rollScript) error { return r.dirs.Checkpoint() },
	'C': (*rollScript).compact,
	'k': (*rollScript).killAndRestart,
	'm': (*rollScript).move,
	'q': func(r *rollScript) error { return r.dirs.Close() },
	'Q': (*rollScript).stopAndRestart,
	'r': (*rollScript).roll,
	's': (*rollScript).sync,
	'S': func(r *rollScript) error { return r.log.SyncClosed() },
	'u': (*rollScript).upload,
}

func (r *rollScript) run(plan string) error {
	for _, step := range plan {
		if err := rollSteps[step](r); err != nil {
			return err
		}
	}
	return nil
}

func (r *rollScript) start() (err error) {
	r.dirs, err = OpenDataDirs(DataDirsConfig{FS: r.fsys, Dirs: []string{"/a", "/b"}, NowMillis: atTestNow,
		BootID: r.boot})
	if err != nil {
		return err
	}
	cfg := paddingConfig()
	cfg.Compact = true
	r.log, err = r.dirs.Open(testTP, testID, cfg)
	return err
}

func (r *rollScript) killAndRestart() error {
	r.dirs.Abandon()
	return r.start()
}

func (r *rollScript) stopAndRestart() error {
	if err := r.dirs.Close(); err != nil {
		return err
	}
	return r.start()
}

// append appends a record. Only the first two have the same key, so a compaction removes only the first.
func (r *rollScript) append() error {
	b := send{records: []kv{{fmt.Sprint(max(len(r.sent), 1)), strings.Repeat("v", 100)}}}.batch()
	if _, err := appendAsLeader(r.log, testNow, 0, OriginClient, b); err != nil {
		return err
	}
	r.sent = append(r.sent, testkit.Must(batch.ParseHeader(b)))
	return nil
}

func (r *rollScript) sync() error {
	err := r.log.Sync()
	if err == nil {
		r.durable = len(r.sent)
	}
	return err
}

func (r *rollScript) roll() error {
	_, err := r.log.RollActive(testNow, 0)
	return err
}

func (r *rollScript) compact() error {
	r.log.SetHighWatermark(r.log.LogEndOffset())
	_, err := r.log.Clean(CleanRequest{NowMillis: testNow, Keys: NewOffsetMap(1<<12, 0.9), BufferBytes: 1 << 12})
	if err == nil && offsetsOf(r.log)[0] {
		err = errors.New("the compaction has kept the first record")
	}
	return err
}

func (r *rollScript) move() error {
	err := r.dirs.Move(testTP, "/b")
	for ended := false; !ended && err == nil; {
		_, ended, _, err = r.dirs.Moves()[0].Step(1 << 20)
	}
	return err
}

// upload does to the log what tiered storage does.
func (r *rollScript) upload() error {
	segments, err := r.log.SegmentsFrom(0)
	if err == nil {
		err = r.log.SyncClosed()
	}
	if err == nil {
		r.durable = max(r.durable, int(segments[0].End))
		err = r.read(segments[0].End, segments[0].Bytes)
	}
	if err == nil {
		_, err = r.log.StateAt(segments[0].End)
	}
	return err
}

// backUp does to the log what a backup does.
func (r *rollScript) backUp() error { return r.read(r.log.LogEndOffset(), r.log.Size()) }

// read reads the batches below offset end, which must have the given size.
func (r *rollScript) read(end, want int64) error {
	var got int64
	for at := int64(0); at < end; {
		records, err := r.log.Read(at, end, 1<<20, true)
		if err != nil {
			return err
		}
		at, got = records.Next, got+records.Bytes
		records.Release()
	}
	if got != want {
		return fmt.Errorf("bytes below offset %d: got %d, want %d", end, got, want)
	}
	return nil
}

// check starts the broker after a power loss, and compares its log with the history. It reports whether recovery has
// removed padding from a closed segment.
func (r *rollScript) check(t *testing.T, left *vfs.Mem, what string) (removedPadding bool) {
	t.Helper()
	found := left.Clone()
	next := rollScript{fsys: left, boot: "second"}
	expect.RequireNoError(t, "startup "+what, next.start())
	defer next.dirs.Abandon()

	got, want := readAll(t, next.log, 1<<20), r.sent
	expect.RequireEqual(t, "whether all synced batches are there "+what, next.log.LogEndOffset() >= int64(r.durable), true)
	if got[0].BaseOffset == 1 { // it is compacted
		want = want[1:]
	}
	common := min(len(got), len(want))
	wantBatches(t, "batches "+what, got[:common], want[:common])

	var extra int64
	segments := next.log.segments.current().segments
	for i, s := range segments {
		size := testkit.Must(left.Stat(s.path(suffixLog))).Size()
		extra += size
		if before, err := found.Stat(s.path(suffixLog)); err == nil && i < len(segments)-1 && before.Size()%diskPage == 0 {
			removedPadding = removedPadding || before.Size() > size
		}
	}
	for _, b := range got {
		extra -= int64(b.Size())
	}
	expect.RequireEqual(t, "bytes beside the batches "+what, extra, 0)
	return removedPadding
}

// The power fails at each operation of a plan. Every plan ends with a checkpoint beyond the closed segment, and a
// shutdown, after which recovery wouldn't look for padding there.
func TestCrash_around_a_padded_roll_leaves_exactly_the_synced_batches(t *testing.T) {
	for _, plan := range []string{
		"r", "cr", "rc", "rac", "ara", "carc", "rs", "rS", "crarc", "aara",
		"rk", "crk", "crak", "crkc", "crkck", "arakc", "crkr", "rQ", "crkQ",
		"crC", "raC", "crkC", "crm", "aram", "crkm", "cru", "arau", "crku", "crb", "arab",
	} {
		t.Run(plan, func(t *testing.T) {
			t.Parallel()
			padded := func() *rollScript {
				r := &rollScript{fsys: vfs.NewMem(vfs.MemOptions{TrackSync: true}), boot: "first"}
				testkit.Check(t, r.start())
				testkit.Check(t, r.run(strings.Repeat("as", frequentSyncCount+2)))
				expect.RequireEqual(t, "whether the log is padded", r.log.Padded(), true)
				return r
			}
			whole, removedPadding := padded(), false
			first := whole.fsys.Ops() + 1
			testkit.Check(t, whole.run(plan+"ascq"))

			for n := whole.fsys.Ops() + 1; n >= first; n -= testkit.Stride() {
				r := padded()
				r.fsys.SetFault(vfs.CrashAt(n))
				_ = r.run(plan + "ascq") // some steps tolerate a failure
				for seed := range uint64(8) {
					loss := vfs.CrashOptions{Unsynced: vfs.Survival(seed % 4), Tear: seed >= 4, Seed: seed + 8*uint64(n)}
					what := fmt.Sprintf("after a power loss at operation %d with %+v", n, loss)
					removedPadding = r.check(t, r.fsys.Clone().Crash(loss), what) || removedPadding
				}
			}
			// If the segment had unsynced batches, it is a matter of chance whether the padding survives with all of them.
			if !testing.Short() && !strings.Contains(plan, "ar") {
				expect.Equal(t, "whether a power loss has left padding in a closed segment", removedPadding, true)
			}
		})
	}
}

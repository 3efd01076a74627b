package scrub

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/vfs"
)

func (b *broker) LogRange() (start, end int64, err error) {
	return b.log.LogStartOffset(), b.log.LogEndOffset(), nil
}

func (b *broker) Serving() error {
	if !b.leads.Load() {
		return errors.New("not the leader")
	}
	return nil
}

func (b *broker) measureSpace() { b.measured.Store(true) }

func (b *broker) space(*storage.Log) []Space {
	if b.nearlyFull.Load() && b.measured.Load() {
		return []Space{{Capacity: 1 << 30, Free: (batchesPerSegment + 1) * valueBytes}}
	}
	return nil
}

// metadataOf returns a Config.ChangeLosses that applies to all brokers.
func metadataOf(brokers []*broker) func(context.Context, Replica, LossChange) error {
	var mu sync.Mutex
	return func(_ context.Context, r Replica, change LossChange) error {
		mu.Lock()
		defer mu.Unlock()
		losses := slices.Clone(r.OpenedLog().Integrity().Losses())
		for _, replaced := range slices.Concat(change.Remove, change.Add) {
			losses = slices.DeleteFunc(losses, func(l storage.Loss) bool { return l.OffsetRange == replaced.OffsetRange })
		}
		losses = append(losses, change.Add...)
		slices.SortFunc(losses, func(a, b storage.Loss) int { return cmp.Compare(a.Start, b.Start) })
		for _, b := range brokers {
			b.log.Integrity().SetLosses(losses)
		}
		return nil
	}
}

func (b *broker) empty(t *testing.T, i int) {
	t.Helper()
	f := testkit.Must(b.fs.Open(segmentFile(i), os.O_RDWR))
	testkit.Check(t, errors.Join(f.Truncate(0), f.Close()))
}

// wantLosses waits for the background work, and compares the unacknowledged losses.
func (b *broker) wantLosses(t *testing.T, want string) {
	t.Helper()
	time.Sleep(3 * maxRepairBackoff)
	expect.RequireEqual(t, "unacknowledged losses", fmt.Sprint(recordedRanges(b.log, false)), want)
}

func TestLoss_is_recorded_only_for_absent_records_that_no_copy_has(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		brokers := startBrokers(t, 2, 1<<30)
		leader, other := brokers[0], brokers[1]
		leader.leads.Store(true)
		other.down.Store(true)
		leader.empty(t, 1)
		for _, b := range brokers {
			b.empty(t, 0)
			b.corrupt(t, 3)
		}
		leader.wantLosses(t, "[]")

		leader.stopsOnLoss.Store(true)
		other.down.Store(false)
		leader.wantLosses(t, "[]")
		leader.stopsOnLoss.Store(false)
		leader.wantLosses(t, "[0..3]")
		listed, _ := leader.Damaged()
		expect.Equal(t, "damaged offsets", fmt.Sprint(listed[0].Offsets), "[12..12]")
		if want := "--accept-loss t-0"; !strings.HasSuffix(listed[0].Remedy, want) {
			t.Errorf("remedy: got %q, want one that ends with %q", listed[0].Remedy, want)
		}

		runPass(t, brokers, Step{ID: "a", AcceptLoss: []string{"t-0"}})
		leader.wantLosses(t, "[]")
		for _, b := range brokers {
			b.empty(t, 2)
		}
		leader.wantLosses(t, "[8..11]")
	})
}

func TestLoss_that_was_accepted_without_a_copy_ends_when_the_copy_returns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		brokers := startBrokers(t, 2, 0)
		leader := brokers[0]
		leader.leads.Store(true)
		brokers[1].down.Store(true)
		leader.empty(t, 1)
		runPass(t, brokers[:1], Step{ID: "a", AcceptLoss: []string{"t-0"}})
		leader.wantLosses(t, "[4..7]")

		brokers[1].down.Store(false)
		leader.wantLosses(t, "[]")
		expect.Equal(t, "whether the segment is repaired", leader.intact(1), true)
	})
}

func TestLoss_is_not_acknowledged_by_a_replica_without_a_hole_until_all_copies_confirm_it(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		brokers := startBrokers(t, 2, 0)
		b, other := brokers[0], brokers[1]
		accept := func(id string, lost storage.OffsetRange) {
			b.log.Integrity().SetLosses([]storage.Loss{{OffsetRange: lost}})
			runPass(t, brokers[:1], Step{ID: id, AcceptLoss: []string{"t-0"}})
		}
		accept("the other copy has them", storage.OffsetRange{Start: 4, End: 8})
		b.wantLosses(t, "[4..7]")
		notReplicated := storage.OffsetRange{Start: 1000, End: 1004}
		other.down.Store(true)
		accept("the other copy is down", notReplicated)
		b.wantLosses(t, "[1000..1003]")
		other.down.Store(false)
		accept("no copy has them", notReplicated)
		b.wantLosses(t, "[]")
	})
}

func TestRepair_does_not_refill_the_disk_of_a_follower(t *testing.T) {
	for name, end := range map[string]func(*broker){
		"until there is space": func(b *broker) { b.nearlyFull.Store(false) },
		"until it has to lead": func(b *broker) { b.leads.Store(true) },
	} {
		synctest.Test(t, func(t *testing.T) {
			b := startBrokers(t, 2, 0)[0]
			b.nearlyFull.Store(true)
			b.empty(t, 0)
			b.wantLosses(t, "[]")
			expect.RequireEqual(t, name+": whether the segment is repaired at first", b.intact(0), false)
			expect.RequireEqual(t, name+": repairs in progress", b.Repairing(), 0)
			listed, _ := b.Damaged()
			expect.RequireEqual(t, name+": error of the repair", listed[0].Error, errDeferred.Error())

			end(b)
			b.wantLosses(t, "[]")
			expect.Equal(t, name+": whether the segment is repaired in the end", b.intact(0), true)
		})
	}
}

// logWithOffsets returns a broker that has copied these batches from a leader.
func logWithOffsets(t *testing.T, offsets ...int64) *broker {
	b := &broker{fs: vfs.NewMem(vfs.MemOptions{})}
	b.log = testkit.Must(storage.OpenLog(b.fs, "/t-0", partition, storage.TopicID{}, storage.DefaultLogConfig(),
		storage.OpenOptions{}))
	for _, offset := range offsets {
		testkit.Must(b.log.AppendAsFollower(1, batch.NewBuilder().SetBaseOffset(offset).Append(1, nil, nil).Build()))
	}
	testkit.Must(b.log.RollActive(1, 1))
	testkit.Check(t, b.log.Sync())
	return b
}

func TestGaps_of_an_earlier_compaction_are_no_damage(t *testing.T) {
	all := []*broker{logWithOffsets(t, 1, 3, 5), logWithOffsets(t, 1, 2, 3, 5)}
	b := all[0]
	request := storage.VerifyRequest{VerifiedBeforeMillis: 9, IsMissing: func(storage.OffsetRange) bool { return true }}
	testkit.Check(t, b.log.Verify(request))
	if b.log.Integrity().NeedsRepair() {
		t.Fatalf("damage of a log with gaps: got %v, want none", b.log.Integrity().Damaged())
	}

	b.empty(t, 0)
	testkit.Check(t, b.log.Verify(request))
	testkit.Check(t, Attempt{Log: b.log, Sources: sourcesOf(b, all)}.Run(t.Context()))
	expect.Equal(t, "size of the repaired log, against its source", b.log.Size(), all[1].log.Size())
}

// A replica that has copied a compacted log after its topic stopped being compacted doesn't know why it has gaps.
func TestLoss_is_not_recorded_where_an_out_of_sync_copy_has_a_gap(t *testing.T) {
	for name, c := range map[string]struct {
		// copied are the batches of the other copy. The leader had those at 0, 1, 4 and 7.
		copied []int64
		lost   string
	}{
		"the copy is complete":      {copied: []int64{0, 1, 4, 7}, lost: "[]"},
		"the copy ends in the hole": {copied: []int64{0, 1, 4}, lost: "[5..7]"},
	} {
		t.Run(name, func(t *testing.T) {
			leader, other := damagedBesideOutOfSyncCopy(t, c.copied...)

			err := leader.repair(t.Context(), leader, leader.log)
			expect.Equal(t, "losses while the copy is out of sync", fmt.Sprint(recordedRanges(leader.log, false)), c.lost)
			expect.ErrorIs(t, "repair while the copy is out of sync", err, errGapUnconfirmed)
			if len(leader.log.Integrity().UnresolvedHoles()) == 0 {
				t.Error("unresolved holes while the copy is out of sync: got none, want its gaps")
			}

			other.outOfSync.Store(false)
			_ = leader.repair(t.Context(), leader, leader.log) // a recorded loss remains damage
			expect.Equal(t, "losses once the copy is in sync", fmt.Sprint(recordedRanges(leader.log, false)), c.lost)
			expect.Equal(t, "damage once the copy is in sync", fmt.Sprint(leader.log.Integrity().Damaged()), c.lost)
		})
	}
}

func TestAcceptLoss_ends_the_wait_for_an_out_of_sync_copy(t *testing.T) {
	leader, _ := damagedBesideOutOfSyncCopy(t, 0, 1, 4, 7)
	expect.ErrorIs(t, "repair", leader.repair(t.Context(), leader, leader.log), errGapUnconfirmed)

	testkit.Check(t, leader.acceptLoss(t.Context(), leader, leader.log))
	expect.Equal(t, "unresolved holes after accepting the loss",
		fmt.Sprint(leader.log.Integrity().UnresolvedHoles()), "[]")
}

// damagedBesideOutOfSyncCopy returns a leader that has lost its batches at 0, 1, 4 and 7, and an out-of-sync replica
// that has the batches at the copied offsets.
func damagedBesideOutOfSyncCopy(t *testing.T, copied ...int64) (leader, other *broker) {
	t.Helper()
	leader, other = logWithOffsets(t, 0, 1, 4, 7), logWithOffsets(t, copied...)
	all := []*broker{leader, other}
	leader.Scrubber = New(Config{Logger: slog.New(slog.DiscardHandler), NowMillis: func() int64 { return 1 },
		ChangeLosses: metadataOf(all), StopsOnLoss: leader.stopsOnLoss.Load, Space: leader.space, FS: leader.fs,
		Dir: "/", Replicas: slices.Values([]Replica{leader}),
		Sources: func(Replica) []Source { return sourcesOf(leader, all) }})
	leader.leads.Store(true)
	other.outOfSync.Store(true)
	leader.empty(t, 0)
	testkit.Check(t, leader.log.Verify(storage.VerifyRequest{VerifiedBeforeMillis: 9}))
	return leader, other
}

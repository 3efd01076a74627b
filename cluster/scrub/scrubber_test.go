package scrub

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/vfs"
)

const (
	segments          = 4
	batchesPerSegment = 4
	valueBytes        = 100 << 10
)

var partition = storage.TopicPartition{Topic: "t"}

// broker is a Scrubber with one replica.
type broker struct {
	*Scrubber
	fs   *vfs.Mem
	log  *storage.Log
	down atomic.Bool
	// outOfSync is set while the replica is not in the ISR.
	outOfSync atomic.Bool
	// lastCopy is set while a reassignment waits for the verification.
	lastCopy                       atomic.Bool
	leads, stopsOnLoss, nearlyFull atomic.Bool
	// Until measured is set, the disk looks empty, as after a start.
	measured atomic.Bool
}

func (b *broker) Name() storage.TopicPartition { return partition }
func (b *broker) OpenedLog() *storage.Log      { return b.log }
func (b *broker) Log() (*storage.Log, error)   { return b.log, nil }
func (b *broker) TopicID() metadata.TopicID    { return metadata.TopicID{1} }
func (b *broker) Stopped() bool                { return false }
func (b *broker) HighWatermark() int64         { return b.log.LogEndOffset() }
func (b *broker) LossAccepted(int64)           {}
func (b *broker) DamageChanged()               {}

func (b *broker) DoubtfulOffsets() storage.OffsetRange {
	if b.log.StartVerified() {
		return storage.OffsetRange{}
	}
	return storage.OffsetRange{End: b.log.LogStartOffset()}
}

func (b *broker) AwaitsScrub() func() {
	if !b.lastCopy.Load() {
		return nil
	}
	return func() { b.lastCopy.Store(false) }
}

// startBrokers starts n brokers with equal logs. Their files have one modification time, so that only reading them
// reveals corruption, as with a failing disk.
func startBrokers(t *testing.T, n int, rate int64) []*broker {
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	t.Cleanup(func() {
		cancel()
		running.Wait()
	})
	brokers := newBrokers(t, n, rate)
	for _, b := range brokers {
		running.Go(func() { b.Run(ctx) })
	}
	return brokers
}

// newBrokers is like startBrokers, but doesn't start their scrubbers.
func newBrokers(t *testing.T, n int, rate int64) []*broker {
	began := time.Now()
	brokers := make([]*broker, n)
	changeLosses := metadataOf(brokers)
	for i := range brokers {
		b := &broker{fs: vfs.NewMem(vfs.MemOptions{Now: func() time.Time { return began }})}
		b.log = testkit.Must(storage.OpenLog(b.fs, "/t-0", partition, storage.TopicID{}, storage.DefaultLogConfig(),
			storage.OpenOptions{}))
		fill(t, b.log)
		b.Scrubber = New(Config{Rate: rate, Replicas: slices.Values([]Replica{b}), Logger: slog.New(slog.DiscardHandler),
			NowMillis:    func() int64 { return time.Now().UnixMilli() },
			ChangeLosses: changeLosses, StopsOnLoss: b.stopsOnLoss.Load, Space: b.space, MeasureSpace: b.measureSpace,
			FS: b.fs, Dir: "/",
			Behind:  func() []storage.TopicPartition { return nil },
			Peers:   func(Replica) ([]Peer, error) { return peersOf(b, brokers), nil },
			Sources: func(Replica) []Source { return sourcesOf(b, brokers) }})
		brokers[i] = b
	}
	return brokers
}

func fill(t *testing.T, l *storage.Log) {
	t.Helper()
	now := time.Now().UnixMilli()
	for range segments {
		for range batchesPerSegment {
			parsed := testkit.Must(batch.Parse(batch.NewBuilder().Append(now, nil, make([]byte, valueBytes)).Build()))
			testkit.Must(l.AppendAsLeader(storage.LeaderAppend{NowMillis: now, Batch: parsed}))
		}
		testkit.Must(l.RollActive(now, 1))
	}
	testkit.Check(t, l.Sync())
}

func sourcesOf(self *broker, brokers []*broker) (sources []Source) {
	for _, b := range brokers {
		read := func(_ context.Context, wanted storage.OffsetRange) (storage.IntactRecords, error) {
			if b.down.Load() {
				return storage.IntactRecords{}, errors.New("down")
			}
			return b.log.ReadIntact(wanted, 1<<20)
		}
		if b != self {
			sources = append(sources, Source{Name: "peer", InSync: !b.outOfSync.Load(), Read: read})
		}
	}
	return sources
}

func segmentFile(i int) string {
	return "/t-0/" + storage.SegmentFileName(int64(i*batchesPerSegment), storage.FileLog)
}

// corrupt overwrites bytes in the first batch of segment i.
func (b *broker) corrupt(t *testing.T, i int) {
	t.Helper()
	f := testkit.Must(b.fs.Open(segmentFile(i), os.O_RDWR))
	testkit.Must(f.WriteAt([]byte("oops"), 1000))
	testkit.Check(t, f.Close())
}

func (b *broker) intact(i int) bool {
	content := testkit.Must(vfs.ReadFile(b.fs, segmentFile(i), 1<<30))
	return len(content) > batchesPerSegment*valueBytes && !strings.Contains(string(content), "oops")
}

// runPass drives a pass as the command does.
func runPass(t *testing.T, brokers []*broker, step Step) []Progress {
	for {
		var all []Progress
		for _, b := range brokers {
			all = append(all, testkit.Must(b.Advance(step)))
		}
		if !slices.ContainsFunc(all, func(p Progress) bool { return !p.Done }) {
			return all
		}
		step.Repair = !slices.ContainsFunc(all, func(p Progress) bool { return !p.Verified })
		time.Sleep(100 * time.Millisecond)
	}
}

// wantRepaired checks that a pass has repaired segment i of broker i, and has left nothing else to do.
func (b *broker) wantRepaired(t *testing.T, i int, p Progress) {
	t.Helper()
	of := fmt.Sprintf("broker %d: ", i)
	expect.Equal(t, of+"repaired replicas", len(p.Repaired), 1)
	expect.Equal(t, of+"damaged replicas", p.Damaged, nil, cmpopts.EquateEmpty())
	expect.Equal(t, of+"replicas of unknown state", p.Unknown, nil, cmpopts.EquateEmpty())
	expect.Equal(t, of+"whether the segment is intact", b.intact(i), true)
}

func TestPass_repairs_three_replicas_that_are_each_corrupt_elsewhere(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		brokers := startBrokers(t, 3, 0)
		for i, b := range brokers {
			b.corrupt(t, i)
		}
		for i, p := range runPass(t, brokers, Step{ID: "a"}) {
			brokers[i].wantRepaired(t, i, p)
			expect.Equal(t, fmt.Sprintf("broker %d: verified replicas", i), p.Replicas, 1)
		}
	})
}

func TestStep_does_the_work_of_Run_on_the_goroutine_of_its_caller(t *testing.T) {
	b := newBrokers(t, 2, 0)[0]
	b.corrupt(t, 1)
	testkit.Must(b.Advance(Step{ID: "a"}))
	b.Step(t.Context(), TaskPasses)
	expect.Equal(t, "whether the pass has verified the log", testkit.Must(b.Advance(Step{ID: "a"})).Verified, true)
	expect.Equal(t, "whether the segment is intact before a tick", b.intact(1), false)

	b.Step(t.Context(), TaskTick)
	expect.Equal(t, "whether the segment is intact after a tick", b.intact(1), true)
}

func TestPass_restores_a_lost_start_once_another_copy_responds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		brokers := startBrokers(t, 2, 0)
		b, end := brokers[0], brokers[0].log.LogEndOffset()
		brokers[1].down.Store(true)
		testkit.Check(t, b.log.ResetAsFollower(end))
		p := runPass(t, brokers[:1], Step{ID: "a"})[0]
		expect.RequireEqual(t, "replicas of unknown state while the other copy is down", len(p.Unknown), 1)
		expect.RequireEqual(t, "whether the log start is verified while the other copy is down", b.log.StartVerified(), false)

		brokers[1].down.Store(false)
		time.Sleep(2 * maxRepairBackoff)
		expect.Equal(t, "log start offset once the other copy responds", b.log.LogStartOffset(), 0)
		expect.Equal(t, "size of the log, against the other copy", b.log.Size(), brokers[1].log.Size())
		if b.log.Integrity().NeedsRepair() {
			t.Errorf("damage once the other copy responds: got %v, want none", b.log.Integrity().Damaged())
		}
	})
}

func TestRepair_backs_off_only_while_it_makes_no_progress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		brokers := startBrokers(t, 2, 0)
		b, other := brokers[0], brokers[1]
		other.down.Store(true)
		other.corrupt(t, 1)
		b.corrupt(t, 0)
		b.corrupt(t, 1)
		runPass(t, brokers[:1], Step{ID: "a"})
		time.Sleep(10 * maxRepairBackoff)
		synctest.Wait() // the repair loop may wake at the same instant

		other.down.Store(false)
		for attempt, want := range []outcome{progressed, stalled} { // no copy has the second segment's batch
			expect.Equal(t, fmt.Sprint("outcome of attempt ", attempt), b.repairInBackground(t.Context(), b, b.log), want)
			expect.Equal(t, fmt.Sprint("whether the first segment is intact after attempt ", attempt), b.intact(0), true)
		}
	})
}

func TestRepair_accepts_the_gaps_of_an_in_sync_copy_that_was_compacted(t *testing.T) {
	for _, c := range []struct {
		inSync         bool
		compactedBelow int64
		repaired       bool
	}{{true, 100, true}, {false, 100, false}, {true, 0, false}} {
		synctest.Test(t, func(t *testing.T) {
			b := startBrokers(t, 1, 0)[0]
			b.corrupt(t, 1)
			runPass(t, []*broker{b}, Step{ID: "a"})
			gap := func(_ context.Context, wanted storage.OffsetRange) (storage.IntactRecords, error) {
				return storage.IntactRecords{Covers: wanted, CompactedBelow: c.compactedBelow}, nil
			}
			b.repairMu.Lock()
			defer b.repairMu.Unlock()
			testkit.Check(t, Attempt{Log: b.log}.repairFrom(t.Context(), Source{InSync: c.inSync, Read: gap}))
			expect.Equal(t, fmt.Sprintf("whether the log needs a repair (%+v)", c), b.log.Integrity().NeedsRepair(), !c.repaired)
		})
	}
}

func TestPass_gives_up_records_only_if_asked_and_if_every_copy_has_responded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		brokers := startBrokers(t, 2, 0)
		brokers[0].corrupt(t, 1)
		brokers[1].corrupt(t, 1)
		accept := []string{"t-0"}
		for _, c := range []struct {
			step    Step
			down    bool
			damaged string
		}{
			{Step{ID: "a"}, false, ErrNoCopy.Error()},
			{Step{ID: "b", AcceptLoss: []string{"t-1"}}, false, ErrNoCopy.Error()},
			{Step{ID: "c", AcceptLoss: accept}, true, "peer: repairing t-0: down"},
		} {
			brokers[0].down.Store(c.down)
			brokers[1].down.Store(c.down)
			p := runPass(t, brokers, c.step)[0]
			expect.RequireEqual(t, "pass "+c.step.ID+": lost records", p.Lost, nil, cmpopts.EquateEmpty())
			expect.RequireEqual(t, "pass "+c.step.ID+": damaged replicas", len(p.Damaged), 1)
			expect.RequireEqual(t, "pass "+c.step.ID+": error of the repair", p.Damaged[0].Error, c.damaged)
		}

		brokers[0].down.Store(false)
		brokers[1].down.Store(false)
		for i, p := range runPass(t, brokers, Step{ID: "d", AcceptLoss: accept}) {
			of := fmt.Sprintf("pass d, broker %d: ", i)
			expect.RequireEqual(t, of+"replicas with lost records", len(p.Lost), 1)
			expect.Equal(t, of+"lost offsets", p.Lost[0].Offsets[0].String(), "4..4")
			expect.Equal(t, of+"damaged replicas", p.Damaged, nil, cmpopts.EquateEmpty())
		}
	})
}

func TestScrubber_finds_corruption_in_the_background_within_its_rate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const rate = 100 << 10
		brokers := startBrokers(t, 2, rate)
		b := brokers[0]
		b.corrupt(t, 3)
		time.Sleep(coverageInterval + 5*time.Second)
		// A read is counted before it waits for its turn.
		if read := b.Stats().VerifiedBytes; read < 5*rate || read > 5*rate+256<<10 {
			t.Fatalf("bytes verified in five seconds: got %d, want %d to %d", read, 5*rate, 5*rate+256<<10)
		}
		expect.RequireEqual(t, "whether the last segment is repaired after five seconds", b.intact(3), false)

		time.Sleep(time.Minute)
		s := b.Stats()
		expect.RequireEqual(t, "whether the last segment is repaired after a minute", b.intact(3), true)
		expect.RequireEqual(t, "repairs after a minute", s.Repaired, 1)
		expect.RequireEqual(t, "whether a pass has ended after a minute", s.LastPassMillis != 0, true)

		b.corrupt(t, 0)
		b.corrupt(t, 1)
		testkit.Must(b.log.Read(batchesPerSegment, 100, 1, true)).Release()
		time.Sleep(readInterval + time.Minute)
		expect.Equal(t, "whether the segment that wasn't read is repaired after an hour", b.intact(0), false)
		expect.Equal(t, "whether the segment that was read is repaired after an hour", b.intact(1), true)
	})
}

func TestScrubber_repairs_a_shortened_file_without_background_verification(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		brokers := startBrokers(t, 2, 0)
		b := brokers[0]
		brokers[1].down.Store(true)
		f := testkit.Must(b.fs.Open(segmentFile(2), os.O_RDWR))
		testkit.Check(t, errors.Join(f.Truncate(0), f.Close()))
		time.Sleep(2 * minFileCheckInterval)
		listed, total := b.Damaged()
		expect.RequireEqual(t, "damaged replicas while the other copy is down", total, 1)
		expect.RequireEqual(t, "damaged offsets", listed[0].Offsets[0].String(), "8..11")

		brokers[1].down.Store(false)
		time.Sleep(maxRepairBackoff)
		_, total = b.Damaged()
		expect.Equal(t, "damaged replicas once the other copy responds", total, 0)
		expect.Equal(t, "whether the segment is repaired", b.intact(2), true)
	})
}

func TestPass_is_limited_and_ends_when_abandoned(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := startBrokers(t, 1, 0)[0]
		for i := range maxPasses {
			testkit.Must(b.Advance(Step{ID: strings.Repeat("a", i), Rate: MinRate}))
		}
		_, err := b.Advance(Step{ID: "b"})
		expect.RequireErrorIs(t, "pass beyond the limit", err, ErrTooManyPasses)

		time.Sleep(2 * passLease)
		read := b.Stats().VerifiedBytes
		time.Sleep(passLease)
		expect.Equal(t, "verified bytes a lease after the passes were abandoned", b.Stats().VerifiedBytes, read)
		if limit := 2 * b.log.Size(); read > limit {
			t.Errorf("bytes that the abandoned passes verified: got %d, want at most %d", read, limit)
		}
		testkit.Must(b.Advance(Step{ID: "b"}))
	})
}

func TestRepairing_counts_damage_only_while_a_copy_may_have_the_records(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		brokers := startBrokers(t, 2, 0)
		brokers[0].corrupt(t, 1)
		brokers[1].corrupt(t, 1)
		for _, down := range []bool{true, false} {
			brokers[1].down.Store(down)
			runPass(t, brokers, Step{ID: fmt.Sprint(down)})
			repairing := brokers[0].Repairing() == 1
			expect.Equal(t, fmt.Sprintf("whether the replica counts as being repaired (other broker down: %t)", down), repairing,
				down)
		}
	})
}

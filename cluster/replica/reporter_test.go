package replica_test

import (
	"errors"
	"fmt"
	"os"
	"syscall"
	"testing"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	forms "github.com/kbroker/kbroker/internal/testutil/released"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/vfs"
)

func (n *node) partitions(yield func(*replica.Partition) bool) { yield(n.p) }

// send returns the reports that are due, and delivers them.
func (n *node) send(r *replica.Reporter, controllerEpoch int32) []metadata.LogReport {
	op, _ := r.Next(replica.ReportSession{BrokerEpoch: 11, ControllerEpoch: controllerEpoch}, n.partitions)
	r.Sent(op, metadata.ReportedLogs{Resignations: true})
	return op.Logs
}

// newFollower returns a follower of broker 2 in leader epoch 1, with four records of which three are committed.
func newFollower(t *testing.T) *node {
	t.Helper()
	n := newNode(t).create(2, 1, 2)
	n.elect(2)
	testkit.Check(t, n.p.Replicated(1, stored(0, 0, 0, 1, 1), 3, 0))
	return n
}

func TestABrokerServesNobodyUntilItHasRegistered(t *testing.T) {
	n, registered := newNode(t), false
	n.host.Registered = func() bool { return registered }
	n.host.HasLease = func() bool { return false }
	n.create(1, 1, 2)
	r := consumerRead(0)
	r.FromFollower = true
	expect.ErrorIs(t, "a follower's fetch before the registration", errOf(n.p.ReadAsReplica(n.replicaRead(2, 0))),
		replica.ErrNotLeader)
	expect.ErrorIs(t, "a consumer's fetch before the registration", errOf(n.read(r)), replica.ErrNotLeader)
	registered = true
	n.fetch(2, 0)
	testkit.Must(n.read(r))
}

func TestAFollowerServesConsumersOnlyOnceALeaderHasReachedItsCheckpoint(t *testing.T) {
	n := newFollower(t)
	n.host.CheckpointedHighWatermark = func(storage.TopicPartition) (int64, bool) { return 3, true }
	n.create(2, 1, 2).elect(2)
	r := consumerRead(0)
	r.FromFollower = true
	expect.ErrorIs(t, "a consumer's read after the restart", errOf(n.read(r)), replica.ErrNotLeader)
	testkit.Check(t, n.p.Replicated(1, nil, 2, 0))
	expect.ErrorIs(t, "a consumer's read while the leader's high watermark is lower", errOf(n.read(r)),
		replica.ErrNotLeader)
	testkit.Check(t, n.p.Replicated(1, nil, 3, 0))
	testkit.Must(n.read(r))
}

func TestAFollowerTruncatesCommittedRecordsOnlyAfterAnUncleanElection(t *testing.T) {
	n, unclean, conflicts, kept := newFollower(t), int32(1), 0, []int64{}
	n.view.Unclean = &unclean
	n.host.OnConflict = func() { conflicts++ }
	n.host.KeepTruncated = func(l *storage.Log, from int64) { kept = append(kept, from, l.LogEndOffset()) }
	reporter := replica.NewReporter(1, replica.ShutdownRecord{}, 10)
	testkit.Check(t, n.p.ApplyDiverging(1, storage.EpochEnd{Epoch: 1, EndOffset: 3}, unknownStart))
	expect.Equal(t, "reports after an ordinary truncation", len(n.send(reporter, 1)), 0)

	expect.ErrorIs(t, "ApplyDiverging below the high watermark",
		n.p.ApplyDiverging(1, storage.EpochEnd{Epoch: 0, EndOffset: 1}, unknownStart), replica.ErrConflict)
	expect.ErrorIs(t, "StartAt below the high watermark", n.p.StartAt(1, 0), replica.ErrConflict)
	n.wantOffsets(0, 3, 3)
	expect.Equal(t, "calls of OnConflict", conflicts, 2)
	expect.Equal(t, "Conflict in the report", n.send(reporter, 1)[0].Conflict, true)

	n.elect(2)
	n.setISR(2)
	unclean = 2
	testkit.Check(t, n.p.ApplyDiverging(2, storage.EpochEnd{Epoch: 0, EndOffset: 1}, unknownStart))
	n.wantOffsets(0, 1, 1)
	expect.Equal(t, "the offsets that were kept", kept, []int64{1, 3})
	expect.Equal(t, "Conflict in the report after the unclean election", n.send(reporter, 1)[0].Conflict, false)
	expect.Equal(t, "further reports", len(n.send(reporter, 2)), 0)
}

func TestAReplicaThatIsMovedBackWithdrawsTheReportOfItsPredecessor(t *testing.T) {
	n, reporter := newFollower(t), replica.NewReporter(1, replica.ShutdownRecord{}, 10)
	n.host.OnConflict = func() {}
	expect.ErrorIs(t, "StartAt below the high watermark", n.p.StartAt(1, 0), replica.ErrConflict)
	expect.Equal(t, "Conflict in the report", n.send(reporter, 1)[0].Conflict, true)

	none := func(func(*replica.Partition) bool) {}
	op, _ := reporter.Next(replica.ReportSession{BrokerEpoch: 11, ControllerEpoch: 1}, none)
	expect.Equal(t, "reports without a replica", len(op.Logs), 0)

	back := newFollower(t)
	reports := back.send(reporter, 1)
	expect.RequireEqual(t, "reports of the new replica", len(reports), 1)
	expect.Equal(t, "Conflict in its report", reports[0].Conflict, false)
	expect.Equal(t, "further reports", len(back.send(reporter, 1)), 0)
}

func TestAFollowerKeepsWhatAnUncleanElectionCutsAboveItsHighWatermark(t *testing.T) {
	n, kept := newFollower(t), []int64{}
	n.view.Unclean = new(int32(2))
	n.host.KeepTruncated = func(l *storage.Log, from int64) { kept = append(kept, from, l.LogEndOffset()) }
	n.elect(2)
	testkit.Check(t, n.p.ApplyDiverging(2, storage.EpochEnd{Epoch: 1, EndOffset: 3}, unknownStart))
	expect.Equal(t, "the offsets that were kept", kept, []int64{3, 4})
}

func TestAFollowerKeepsWhatAnUncomparedLeaderMayHaveLost(t *testing.T) {
	for leadersLastEpoch, keeps := range map[int32]bool{1: true, 2: false} {
		n, kept := newFollower(t), false
		n.view.Uncompared = metadata.UncomparedEpochs{From: leadersLastEpoch, Before: 3}
		n.host.KeepTruncated = func(*storage.Log, int64) { kept = true }
		n.elect(2)
		n.elect(2)
		testkit.Check(t, n.p.ApplyDiverging(3, storage.EpochEnd{Epoch: 1, EndOffset: 3}, unknownStart))
		expect.Equal(t, fmt.Sprint("a copy is kept if the uncompared epochs start at ", leadersLastEpoch), kept, keeps)
	}
}

func TestAFollowerKeepsWhatItFoundAtStartupUnlessAShutdownOrCrashExplainsIt(t *testing.T) {
	for name, c := range map[string]struct {
		crashed           bool
		checkpointed, end int64
		kept              bool
	}{
		"a tail after a shutdown":       {checkpointed: 4, end: 1},
		"all after a shutdown":          {checkpointed: 4},
		"a directory that was put back": {checkpointed: 2, end: 1, kept: true},
		"a tail after a crash":          {crashed: true, end: 1},
		"all after a crash":             {crashed: true, kept: true},
	} {
		n, kept := newFollower(t), false
		n.host.KeepTruncated = func(*storage.Log, int64) { kept = true }
		n.host.CheckpointedRecoveryPoint = func(storage.TopicPartition) int64 { return c.checkpointed }
		if c.crashed {
			n.host.Recover(1)
		}
		n.create(2, 1, 2).elect(2)
		testkit.Check(t, n.p.ApplyDiverging(1, storage.EpochEnd{Epoch: 0, EndOffset: c.end}, unknownStart))
		expect.Equal(t, name+": a copy is kept", kept, c.kept)
	}
}

func TestAFollowerRefetchesWhatTheRecordsOfAnUncleanElectionMayHaveSuperseded(t *testing.T) {
	for name, c := range map[string]struct {
		unclean             int32
		second, leader, end int64
	}{
		"a gap":                   {unclean: 2, second: 2, leader: 3, end: 1},
		"no gap":                  {unclean: 2, second: 1, leader: 3, end: 3},
		"no unclean election":     {unclean: -1, second: 2, leader: 3, end: 3},
		"a gap across the offset": {unclean: 2, second: 4, leader: 3, end: 1},
	} {
		n := newNode(t)
		n.cfg.Compact = true
		n.create(2, 1, 2).elect(2)
		testkit.Check(t, n.p.Replicated(1, append(stored(0, 0), stored(c.second, 0, 0, 0)...), 3, 0))
		n.view.Unclean = &c.unclean
		n.elect(2)
		n.setISR(2)
		testkit.Check(t, n.p.ApplyDiverging(2, storage.EpochEnd{Epoch: 0, EndOffset: c.leader}, unknownStart))
		expect.Equal(t, name+": log end offset", n.p.OpenedLog().LogEndOffset(), c.end)
	}
}

func TestAFollowerWithAnImpossibleEpochYieldsToAnUncleanElection(t *testing.T) {
	n := newFollower(t)
	testkit.Must(n.p.OpenedLog().AppendAsFollower(0, stored(4, 1500)))
	testkit.Check(t, n.p.Replicated(1, nil, 5, 0))
	n.view.Unclean = new(int32(2))
	n.elect(2)
	n.setISR(2)
	testkit.Check(t, n.p.ApplyDiverging(2, storage.EpochEnd{Epoch: 0, EndOffset: 1}, unknownStart))
}

func TestALogWithoutALeaderIsReportedOnceToEachController(t *testing.T) {
	n, reporter := newFollower(t), replica.NewReporter(1, replica.ShutdownRecord{}, 10)
	n.elect(-1)
	report := []metadata.LogReport{{TopicID: n.p.TopicID(), LeaderEpoch: 2, HighWatermark: 3, LastEpochLength: 2,
		EpochAge:    2,
		LogPosition: metadata.LogPosition{End: 4, LastEpoch: 1}}}
	expect.Equal(t, "the first report", n.send(reporter, 1), report)
	expect.Equal(t, "the second report", n.send(reporter, 1), nil)
	expect.Equal(t, "the report for another controller", n.send(reporter, 2), report)
}

func TestALeaderReportsAbandonedEpochsOnceTheISRHasTruncatedThem(t *testing.T) {
	n, reporter := newNode(t).create(2, 1, 2, 3), replica.NewReporter(1, replica.ShutdownRecord{}, 10)
	wakes := 0
	n.host.OnAbandonedEpochs = func() { wakes++ }
	testkit.Check(t, n.p.Replicated(0, stored(0, 0, 0), 1, 0))
	n.elect(2)
	n.elect(1)
	ahead := n.replicaRead(2, 2)
	ahead.LastFetchedEpoch = 1
	expect.Equal(t, "diverging epoch", testkit.Must(n.p.ReadAsReplica(ahead)).Diverging, &storage.EpochEnd{EndOffset: 2})
	n.fetch(2, 2)
	expect.Equal(t, "reports while broker 3 may have the epochs", n.send(reporter, 1), nil)
	n.fetch(3, 2)
	n.fetch(3, 2)
	expect.Equal(t, "the report", n.send(reporter, 1), []metadata.LogReport{{TopicID: n.p.TopicID(), LeaderEpoch: 2,
		Abandoned: metadata.AbandonedEpochs{After: 0, Before: 2, End: 2}}})
	expect.Equal(t, "calls of OnAbandonedEpochs", wakes, 1)
}

func TestALeaderReportsAbandonedEpochsOnceAWipedFollowerHasCaughtUp(t *testing.T) {
	n, reporter := newNode(t).create(2, 1, 2, 3), replica.NewReporter(1, replica.ShutdownRecord{}, 10)
	testkit.Check(t, n.p.Replicated(0, stored(0, 0, 0), 1, 0))
	n.elect(2)
	n.elect(1)
	n.fetch(2, 2)
	n.fetch(3, 2)
	expect.Equal(t, "reports while no follower has lost anything", n.send(reporter, 1), nil)
	n.elect(1)
	n.fetch(2, 2)
	n.fetch(3, 0)
	expect.Equal(t, "reports while broker 3 copies the log", n.send(reporter, 1), nil)
	n.fetch(3, 2)
	expect.Equal(t, "the report", n.send(reporter, 1), []metadata.LogReport{{TopicID: n.p.TopicID(), LeaderEpoch: 3,
		Abandoned: metadata.AbandonedEpochs{After: 0, Before: 3, End: 2}}})
}

func TestALogIsReportedOnceItIsOpenOrHasFailed(t *testing.T) {
	n, reporter := newNode(t).create(-1, 1, 2), replica.NewReporter(1, replica.ShutdownRecord{}, 10)
	op, opening := reporter.Next(replica.ReportSession{}, n.partitions)
	expect.Equal(t, "reports before the log is open", len(op.Logs), 0)
	expect.Equal(t, "a log is still opening", opening, true)

	for i, err := range []error{storage.ErrNoSpace, syscall.EMFILE, storage.ErrStorage} {
		n.openErr = err
		expect.ErrorIs(t, "opening the log", errOf(n.p.Log()), err)
		report := n.send(reporter, int32(i+1))[0]
		expect.Equal(t, fmt.Sprintf("Unreadable after %q", err), report.Unreadable, true)
		expect.Equal(t, fmt.Sprintf("Postponed after %q", err), report.Postponed, !errors.Is(err, storage.ErrStorage))
	}
}

func TestALogIsVerifiedByTheRecordOfThePreviousProcess(t *testing.T) {
	const file = "/d/" + replica.ShutdownFile
	// verified writes the shutdown record of a process in broker epoch 10, and reports whether the next one trusts its
	// log.
	verified := func(isr []int32, previousEpoch int64, meanwhile func(*node)) bool {
		n := newFollower(t)
		n.setISR(isr...)
		record := replica.NewReporter(1, replica.ShutdownRecord{}, 9).ShutdownRecord(10, n.partitions)
		testkit.Check(t, record.Write(n.fs, "/d"))
		meanwhile(n)
		n.elect(-1)
		return n.send(replica.NewReporter(1, replica.ReadShutdownRecord(n.fs, "/d"), previousEpoch), 1)[0].Verified
	}
	inSync, nothing := []int32{1, 2}, func(*node) {}
	expect.Equal(t, "Verified of an unchanged log", verified(inSync, 10, func(n *node) {
		written := testkit.Must(vfs.ReadFile(n.fs, file, 1000))
		testkit.Check(t, vfs.WriteFile(n.fs, file, forms.Form(t, "shutdown-record", written), false))
	}), true)
	expect.Equal(t, "Verified of an older copy", verified(inSync, 12, nothing), false)
	expect.Equal(t, "Verified of a log that was not in sync at the shutdown", verified([]int32{2}, 10, nothing), false)
	expect.Equal(t, "Verified after a lost tail",
		verified(inSync, 10, func(n *node) { testkit.Check(t, n.p.OpenedLog().TruncateTo(3)) }), false)
	expect.Equal(t, "Verified with a corrupt shutdown record", verified(inSync, 10, func(n *node) {
		written := testkit.Must(vfs.ReadFile(n.fs, file, 1000))
		written[0]++
		testkit.Check(t, vfs.WriteFile(n.fs, file, written, false))
	}), false)
}

func TestALogThatHasGrownSinceTheShutdownIsDamaged(t *testing.T) {
	n := newFollower(t)
	record := replica.NewReporter(1, replica.ShutdownRecord{}, 9).ShutdownRecord(10, n.partitions)
	testkit.Check(t, n.p.Replicated(1, stored(4, 1), 3, 0))
	n.elect(-1)
	expect.Equal(t, "Damaged if it has grown by following a leader",
		n.send(replica.NewReporter(1, record, 10), 1)[0].Damaged, false)
	testkit.Must(n.create(-1, 1, 2).p.Log())
	expect.Equal(t, "Damaged if it was longer when it was opened",
		n.send(replica.NewReporter(1, record, 10), 1)[0].Damaged, true)
}

func TestALeaderDelaysTheProducersWhoseLatestBatchesMayBeInItsHole(t *testing.T) {
	n, l := withUnverifiedStart(t)
	testkit.Check(t, n.p.Replicated(n.info.LeaderEpoch, nil, 5, 2))
	n.elect(1)
	expect.Equal(t, "damaged offsets", l.Integrity().Damaged(), []storage.OffsetRange{{Start: 2, End: 5}})
	produce := func(producer int64, sequence int32) error {
		b := batch.NewBuilder().SetProducer(producer, 0, sequence).Append(n.now, nil, []byte("value")).Build()
		return errOf(n.p.Append(request(1, b)))
	}
	expect.ErrorIs(t, "an append by an earlier producer", produce(7, 3), storage.ErrDamaged)
	for _, sequence := range []int32{0, 1, 1, 2} {
		testkit.Check(t, produce(8, sequence))
	}
	testkit.Check(t, l.AcceptLoss(n.now))
	testkit.Check(t, produce(7, 3))
}

func TestACoordinatorDoesNotLoadCorruptBatches(t *testing.T) {
	n := newFollower(t)
	load := consumerRead(0)
	load.Reader = replica.ReaderCoordinator
	testkit.Must(n.read(load))
	segment := testkit.Must(n.fs.Open("/d/orders-0/"+storage.SegmentFileName(0, storage.FileLog), os.O_RDWR))
	testkit.Must(segment.WriteAt([]byte("bad"), 2*batchBytes-4))
	testkit.Check(t, segment.Close())
	expect.ErrorIs(t, "the read of a corrupt batch", errOf(n.read(load)), storage.ErrDamaged)
	expect.Equal(t, "the log has suspects for the scrubber", n.p.OpenedLog().Integrity().HasSuspects(), true)
}

func FuzzReadShutdownRecord(f *testing.F) {
	f.Add(make([]byte, 53))
	f.Fuzz(func(t *testing.T, b []byte) {
		fs := vfs.NewMem(vfs.MemOptions{})
		testkit.Check(t, vfs.ReplaceFile(fs, "/", replica.ShutdownFile, b))
		replica.ReadShutdownRecord(fs, "/")
	})
}

func TestALogThatIsShorterThanThePreviousProcessLeftItIsDamaged(t *testing.T) {
	n := newFollower(t)
	record := replica.NewReporter(1, replica.ShutdownRecord{}, 9).ShutdownRecord(10, n.partitions)
	testkit.Check(t, n.p.OpenedLog().TruncateTo(3))
	restart := func(record replica.ShutdownRecord, previousEpoch int64) (_ *replica.Reporter, damaged bool) {
		n.create(-1, 1, 2).info.LastKnownELR = []int32{1}
		n.setISR()
		testkit.Must(n.p.Log())
		reporter := replica.NewReporter(1, record, previousEpoch)
		return reporter, n.send(reporter, 1)[0].Damaged
	}

	reporter, damaged := restart(record, 10)
	expect.Equal(t, "damaged after a shutdown", damaged, true)
	_, damaged = restart(reporter.ShutdownRecord(11, n.partitions), 11)
	expect.Equal(t, "damaged after a second shutdown", damaged, true)
	for recoveryPoint, wantDamaged := range map[int64]bool{3: false, 4: true} {
		n.host.CheckpointedRecoveryPoint = func(storage.TopicPartition) int64 { return recoveryPoint }
		_, damaged = restart(record, 12)
		expect.Equal(t, fmt.Sprint("damaged after a crash with the recovery point ", recoveryPoint), damaged, wantDamaged)
	}
}

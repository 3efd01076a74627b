package txncoord_test

import (
	"cmp"
	"context"
	"log/slog"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/metadata/metadatatest"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/cluster/scrub"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/internal/txncoord"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/vfs"
)

const logDir = "/t-0"

var partitionName = storage.TopicPartition{Topic: "t"}

func nowMillis() int64 { return time.Now().UnixMilli() }

// leader leads one partition, with the real scrubber and the real LostMarkers. It must run in a synctest bubble.
type leader struct {
	t  *testing.T
	fs *vfs.Mem
	// inCluster is set if the log is opened like one of several replicas, whose lost end isn't remembered.
	inCluster bool
	// find stands in for the coordinators.
	find func(context.Context, []int64) (map[int64]txncoord.Description, bool)
	// losses is what the metadata records, and closedAt where the last clean shutdown left the log, or -1.
	losses   []storage.Loss
	closedAt int64
	epoch    int32

	p        *replica.Partition
	log      *storage.Log
	markers  *txncoord.LocalMarkers
	scrubber *scrub.Scrubber
	endTasks func()
}

func (l *leader) start() {
	l.epoch++
	logger := slog.New(slog.DiscardHandler)
	l.log = testkit.Must(storage.OpenLog(l.fs, logDir, partitionName, storage.TopicID{}, storage.DefaultLogConfig(),
		storage.OpenOptions{NowMillis: nowMillis(), CleanShutdown: l.closedAt >= 0, RecoveryPoint: max(l.closedAt, 0),
			Replica: l.inCluster, VerifyReads: l.inCluster, OnlyCopy: !l.inCluster}))
	l.log.Integrity().SetLosses(l.losses)
	host := &replica.Host{NodeID: 1, NowMillis: nowMillis, Metadata: &metadatatest.View{},
		Background: func(f func()) { f() }, FlushLater: func(*replica.Partition, int64) {},
		Open: func(*replica.Partition) (*storage.Log, error) { return l.log, nil }}
	info := &metadata.PartitionInfo{Replicas: []int32{1}, ISR: []int32{1}, Leader: 1, LeaderEpoch: l.epoch}
	l.p = replica.NewPartition(host, partitionName, metadatatest.ID(1), info, 1, &replica.TopicStats{})
	testkit.Must(l.p.Log())

	l.markers = &txncoord.LocalMarkers{WallMillis: nowMillis,
		Partition: func(storage.TopicPartition) (txncoord.MarkerPartition, error) { return l.p, nil }}
	lost := &txncoord.LostMarkers{NowMillis: func() int64 { return time.Now().UnixMilli() },
		Partitions: slices.Values([]*replica.Partition{l.p}), Find: l.find,
		Markers: l.markers, Logger: logger}
	l.scrubber = scrub.New(scrub.Config{Replicas: slices.Values([]scrub.Replica{l.p}), NowMillis: nowMillis,
		Logger: logger, ChangeLosses: l.changeLosses,
		Sources:     func(scrub.Replica) []scrub.Source { return nil },
		Peers:       func(scrub.Replica) ([]scrub.Peer, error) { return nil, nil },
		Behind:      func() []storage.TopicPartition { return nil },
		StopsOnLoss: func() bool { return false },
		Space:       func(*storage.Log) []scrub.Space { return nil }})

	ctx, cancel := context.WithCancel(l.t.Context())
	var tasks sync.WaitGroup
	tasks.Go(func() { lost.Run(ctx, func([]replica.TxnWait) {}) })
	tasks.Go(func() { l.scrubber.Run(ctx) })
	l.endTasks = func() {
		cancel()
		tasks.Wait()
	}
}

// changeLosses implements scrub.Config.ChangeLosses.
func (l *leader) changeLosses(_ context.Context, _ scrub.Replica, change scrub.LossChange) error {
	losses := slices.Clone(l.losses)
	for _, replaced := range slices.Concat(change.Remove, change.Add) {
		losses = slices.DeleteFunc(losses, func(loss storage.Loss) bool { return loss.OffsetRange == replaced.OffsetRange })
	}
	losses = append(losses, change.Add...)
	slices.SortFunc(losses, func(a, b storage.Loss) int { return cmp.Compare(a.Start, b.Start) })
	l.losses = losses
	l.log.Integrity().SetLosses(losses)
	return nil
}

func (l *leader) stop() {
	l.endTasks()
	testkit.Check(l.t, l.log.Close(nowMillis()))
	l.closedAt = l.log.LogEndOffset()
}

// kill stops the broker before it has checkpointed anything.
func (l *leader) kill() {
	l.endTasks()
	testkit.Check(l.t, l.log.Sync())
	l.log.Discard()
	l.closedAt = -1
}

// settle waits for the background work, including what is due at the moment when the wait ends.
func (*leader) settle() {
	time.Sleep(5 * time.Second)
	synctest.Wait()
}

func (l *leader) acceptLoss() {
	step := scrub.Step{ID: "accept", Repair: true, AcceptLoss: []string{partitionName.String()}}
	progress := scrub.Progress{}
	for ; !progress.Done; time.Sleep(time.Second) {
		synctest.Wait()
		progress = testkit.Must(l.scrubber.Advance(step))
	}
	synctest.Wait()
	if len(progress.Damaged)+len(progress.Unknown) > 0 {
		l.t.Fatalf("accepting the loss has ended with %+v, want no damaged or unknown log", progress)
	}
}

// moveToNewReplica copies the log as a follower would, and lets the copy lead.
func (l *leader) moveToNewReplica() {
	fs := vfs.NewMem(vfs.MemOptions{})
	copied := testkit.Must(storage.OpenLog(fs, logDir, partitionName, storage.TopicID{}, storage.DefaultLogConfig(),
		storage.OpenOptions{NowMillis: nowMillis(), Replica: true}))
	testkit.Check(l.t, copied.ResetAsFollower(l.log.LogStartOffset()))
	for end := l.log.LogEndOffset(); copied.LogEndOffset() < end; {
		records := testkit.Must(l.log.ReadAsFollower(copied.LogEndOffset(), end, 1<<20, true))
		testkit.Must(copied.AppendAsFollower(nowMillis(), testkit.Must(records.Copy())))
		records.Release()
	}
	testkit.Check(l.t, copied.Close(nowMillis()))
	l.stop()
	l.fs, l.inCluster = fs, true
	l.start()
}

// consume returns the values that a read_committed consumer receives from the earliest offset on.
func (l *leader) consume(r *rand.Rand) (values []string) {
	l.t.Helper()
	offset, _, lastStable := l.p.Offsets()
	for offset < lastStable {
		result, err := l.p.Read(replica.ReadRequest{Offset: offset, MaxBytes: 1 << r.IntN(16), AtLeastOne: true,
			Isolation: replica.ReadCommitted, CurrentLeaderEpoch: -1, LastFetchedEpoch: -1})
		if err != nil || result.Records.Bytes == 0 {
			l.t.Fatalf("a fetch at offset %d of %d has returned no records, and the error %v", offset, lastStable, err)
		}
		var committed []string
		committed, offset = filterAborted(l.t, testkit.Must(result.Records.Copy()), result.Aborted)
		result.Records.Release()
		values = append(values, committed...)
	}
	return values
}

// filterAborted returns the values that Kafka's clients deliver from one response, and the offset of their next fetch.
func filterAborted(t *testing.T, batches []byte, aborted []storage.AbortedTxn) (values []string, next int64) {
	dropping := map[int64]bool{}
	for len(batches) > 0 {
		h := testkit.Must(batch.ParseHeader(batches))
		aborted = slices.DeleteFunc(aborted, func(txn storage.AbortedTxn) bool {
			begun := txn.FirstOffset <= h.LastOffset()
			dropping[txn.ProducerID] = dropping[txn.ProducerID] || begun
			return begun
		})
		testkit.Check(t, batch.EachRecord(batches[:h.Size()], 1<<20, func(_ int, r batch.Record) error {
			switch {
			case h.IsControl() && testkit.Must(batch.ParseControl(r.Key)) == batch.ControlAbort:
				dropping[h.ProducerID] = false
			case !h.IsControl() && !dropping[h.ProducerID]:
				values = append(values, string(r.Value))
			}
			return nil
		}))
		batches, next = batches[h.Size():], h.NextOffset()
	}
	return values, next
}

package txncoord

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/cluster/interbroker"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/coord"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/batch/batchtest"
)

// markerRecorder passes markers on, and keeps those that the log has accepted.
type markerRecorder struct {
	MarkerWriter
	written []string
}

func (r *markerRecorder) WriteMarker(tp TopicPartition, m coord.Marker, done func(error)) {
	m.Lazy = true // so that it is done before it is synced
	r.MarkerWriter.WriteMarker(tp, m, func(err error) {
		if err == nil {
			r.written = append(r.written, map[bool]string{true: "commit", false: "abort"}[m.Commit])
		}
		done(err)
	})
}

func TestLostMarkers(t *testing.T) {
	const producerID, epoch = 7, 4
	latest := func(state State, epoch int16, partitions ...TopicPartition) *Description {
		return &Description{Producer: Producer{producerID, epoch}, State: state, Partitions: partitions,
			TimeoutMillis: 60_000, Version: ProtocolV2}
	}
	committedWith := func(version int16) *Description {
		d := latest(CompleteCommit, epoch+1)
		d.Version = version
		return d
	}
	timedOut := latest(CompleteAbort, epoch+1)
	abort, commit := []string{"abort"}, []string{"commit"}
	for name, c := range map[string]struct {
		known                         *Description
		incomplete, noLoss, continues bool
		writesAfterLoss               bool
		want                          []string
		waits                         []replica.TxnWait
	}{
		"leaves an ongoing transaction":              {known: latest(Ongoing, epoch, t0)},
		"leaves one whose markers are being written": {known: latest(PrepareCommit, epoch+1, t0)},
		"leaves one behind which nothing is lost":    {noLoss: true},
		"waits for a coordinator that is down":       {incomplete: true},
		"leaves one whose producer has just written": {known: latest(CompleteAbort, epoch), continues: true},
		"commits one that is known to be committed":  {known: latest(CompleteCommit, epoch+1), want: commit},
		"aborts one that is known to be aborted":     {known: latest(CompleteAbort, epoch+1), want: abort},
		"aborts if a later one may have committed":   {known: latest(CompleteCommit, epoch), want: abort},
		"aborts if the next one is elsewhere":        {known: latest(Ongoing, epoch+1, t1), want: abort},
		"aborts if its transactional ID has expired": {want: abort},
		"aborts if a restarted producer committed":   {known: committedWith(0), want: abort},
		"aborts although a fenced producer writes":   {known: timedOut, writesAfterLoss: true, want: abort},
		"leaves an ongoing one that continues":       {known: latest(Ongoing, epoch, t0), writesAfterLoss: true},
		"waits if an older broker shows a commit": {known: committedWith(interbroker.UnknownTxnVersion),
			waits: []replica.TxnWait{{Topic: t0.Topic, Partition: t0.Partition, AwaitsUpgrade: true}}},
	} {
		t.Run(name, func(t *testing.T) {
			withStandalone(t, func(t *testing.T, s *standalone) {
				p := s.partitions[t0]
				sequence := int32(0)
				produce := func() {
					b := batch.NewBuilder().SetProducer(producerID, epoch, sequence).SetTransactional()
					testkit.Must(p.Append(replica.AppendRequest{Batch: batchtest.Parse(b.Append(1, nil, nil).Build())}))
					sequence++
				}
				produce()
				if !c.noLoss {
					p.OpenedLog().Integrity().SetLosses([]storage.Loss{{OffsetRange: storage.OffsetRange{End: 1}}})
				}
				if c.writesAfterLoss {
					produce()
				}
				find := func(context.Context, []int64) (map[int64]Description, bool) {
					if c.continues {
						produce()
					}
					if c.known == nil {
						return nil, !c.incomplete
					}
					return map[int64]Description{producerID: *c.known}, true
				}

				markers := &markerRecorder{MarkerWriter: s.local}
				lost := &LostMarkers{Partitions: maps.Values(s.partitions), Find: find, Markers: markers,
					Logger: slog.New(slog.DiscardHandler), NowMillis: func() int64 { return 0 }}
				lost.Resolve(t.Context())
				expect.Equal(t, "waits", lost.Resolve(t.Context()), c.waits)
				if !slices.Equal(markers.written, c.want) {
					t.Errorf("the written markers are %v, want %v", markers.written, c.want)
				}
			})
		})
	}
}

// remoteCoordinator is a broker that coordinates the transactional ID "y" of producer 8.
type remoteCoordinator struct {
	// failure is the result of each request, and code that of each described ID.
	failure error
	code    int16
}

func (c remoteCoordinator) Request(_ int32, r kmsg.Request, done func(kmsg.Response, error)) {
	describe, ok := r.(*kmsg.DescribeTransactionsRequest)
	if !ok {
		listed := &kmsg.ListTransactionsResponse{}
		if c.code == 0 {
			listed.TransactionStates = []kmsg.ListTransactionsResponseTransactionState{{TransactionalID: "y"}}
		}
		done(listed, c.failure)
		return
	}
	described := &kmsg.DescribeTransactionsResponse{}
	for _, id := range describe.TransactionalIDs {
		row := kmsg.DescribeTransactionsResponseTransactionState{TransactionalID: id, ErrorCode: c.code, ProducerID: 8,
			State: "Ongoing", Topics: []kmsg.DescribeTransactionsResponseTransactionStateTopic{
				{Topic: t0.Topic, Partitions: []int32{t0.Partition}}}}
		if id != "y" && c.code == 0 {
			row.ErrorCode = kerr.TransactionalIDNotFound.Code
		}
		described.TransactionStates = append(described.TransactionStates, row)
	}
	done(described, c.failure)
}

func TestFinder_IsCompleteOnlyIfEveryCoordinatorWasSearched(t *testing.T) {
	for name, c := range map[string]struct {
		leaders         []int32
		remote          remoteCoordinator
		catchUp         error
		found, complete bool
	}{
		"no state topic":            {complete: true},
		"a local coordinator":       {leaders: []int32{1}, found: true, complete: true},
		"a remote coordinator":      {leaders: []int32{2}, found: true, complete: true},
		"outdated metadata":         {leaders: []int32{1}, catchUp: errors.New("no controller")},
		"no leader":                 {leaders: []int32{-1}},
		"a local partition to load": {leaders: []int32{1, 1}},
		"a broker that is down":     {leaders: []int32{2}, remote: remoteCoordinator{failure: errors.New("down")}},
		"a broker with old metadata": {leaders: []int32{2},
			remote: remoteCoordinator{code: kerr.NotCoordinator.Code}},
	} {
		t.Run(name, func(t *testing.T) {
			withStandalone(t, func(t *testing.T, s *standalone) {
				ids := []int64{begin(t, s.Service, t0).ID, 8}
				finder := Finder{NodeID: 1, Local: s.Service, Leaders: func() []int32 { return c.leaders }, Peers: c.remote,
					CatchUp: func(context.Context) error { return c.catchUp }}
				found, complete := finder.Find(t.Context(), ids)
				open := slices.ContainsFunc(ids, func(id int64) bool { return found[id].isInProgressIn(t0) })
				if open != c.found || complete != c.complete {
					t.Errorf("found %+v, complete: %v; want an open transaction: %v, complete: %v", found, complete, c.found,
						c.complete)
				}
			})
		})
	}
}

func TestFinder_does_not_guess_the_version_that_an_older_broker_omits(t *testing.T) {
	finder := Finder{NodeID: 1, Leaders: func() []int32 { return []int32{2} }, Peers: remoteCoordinator{},
		CatchUp: func(context.Context) error { return nil }}
	found, _ := finder.Find(t.Context(), []int64{8})
	expect.Equal(t, "transaction version", found[8].Version, interbroker.UnknownTxnVersion)
}

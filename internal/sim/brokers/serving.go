package brokers

import (
	"context"
	"errors"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/handlers"
	"github.com/kbroker/kbroker/internal/coord"
	"github.com/kbroker/kbroker/internal/sim/server"
	"github.com/kbroker/kbroker/internal/txncoord"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/wire"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// serve starts the handlers, once the broker has its metadata.
func (l *life) serve() {
	t := l.coordinators
	h := &handlers.Handlers{
		NodeID: l.n.id, Static: l.w.static, WallMillis: l.n.wall, CatchUp: l.catchUp,
		ProducerIDs: l, Transactions: t.Service, Admission: t.admission, Markers: countedMarkers{l},
	}
	if l.w.cfg.Faulty.NewLeadersSkipVerification {
		h.Admission = trustingAdmission{l}
	}
	l.server = server.New(&l.w.World, l.Process, l, t.groups, h)
	l.server.Mistakes, l.server.Fetched = l.w.cfg.Faulty.Mistakes, l.fetched
	l.server.Sees = func(r *wire.Request) {
		if fetch, ok := r.Body.(*kmsg.FetchRequest); ok && fetch.ReplicaState.ID > 0 {
			l.contacts.Add(fetch.ReplicaState.ID)
		}
	}
}

// catchUp waits for the latest metadata, with the same timeout as a produce request. It can't rely on the context's
// deadline, which is in real time.
func (l *life) catchUp(ctx context.Context) (err error) {
	if !l.Await(ctx, 200*time.Millisecond,
		func(done func()) { l.awaitLatestMetadata(func(e error) { err = e; done() }) }) {
		return context.DeadlineExceeded
	}
	return err
}

// Image is part of server.Broker.
func (l *life) Image() *metadata.Image { return l.img }

// fetched records the offsets that a fetch response reports to a consumer.
func (l *life) fetched(tp storage.TopicPartition, row *kmsg.FetchResponseTopicPartition) {
	p, err := l.hosted(tp)
	if err != nil {
		return
	}
	// Record only the offsets of the latest leader. The previous leader may still respond for a while, with a higher high
	// watermark than the new leader knows.
	isLatestLeader := p.Serving() == nil && p.OffsetsKnown() == nil && p.LeaderEpoch() == l.w.latestEpoch[tp]
	if isLatestLeader && tp.Topic != temporaryName && row.PreferredReadReplica < 0 {
		// An earlier leader may have had a later log start offset, which raises the last stable offset too.
		marks, firstKept := *row, l.w.firstKept(tp)
		if marks.LogStartOffset < firstKept {
			marks.LogStartOffset = -1
		}
		// A transaction that began in deleted records holds it at the log start, but only on the replicas that know of it.
		if firstKept > 0 && marks.LastStableOffset <= firstKept {
			marks.LastStableOffset = -1
		}
		if holes := p.OpenedLog().Integrity().UnresolvedHoles(); len(holes) > 0 && l.mayHaveHoles(tp) {
			l.w.marksWithHoles = append(l.w.marksWithHoles, marksWithHoles{index: len(l.w.History.Marks), tp: tp, holes: holes})
		}
		l.w.Marks(tp, &marks)
	}
	l.w.stats.Reads++
	if len(row.RecordBatches) > 0 && errors.Is(p.Serving(), replica.ErrNotLeader) {
		l.w.stats.FollowerReads++
	}
}

// Partition is part of server.Broker.
func (l *life) Partition(tp storage.TopicPartition) (handlers.Partition, error) {
	p, err := l.hosted(tp)
	return checkedPartition{p, l}, err
}

// checkedPartition wraps a partition for the handlers, and checks its results.
type checkedPartition struct {
	*replica.Partition
	l *life
}

func (p checkedPartition) AppendBatches(rs []replica.AppendRequest, done []storage.Appended) {
	w, id := p.l.w, p.l.n.id
	end := int64(0)
	if log := p.OpenedLog(); log != nil {
		end = log.LogEndOffset()
	}
	rules := p.l.producerRulesOf(p.Partition)
	p.Partition.AppendBatches(rs, done)
	if p.l.Dead {
		p.trackInterrupted(rs, end)
	}
	w.stats.Coalesced += len(rs) - 1
	for i, d := range done {
		if errors.Is(d.Err, storage.ErrOutOfOrderSequence) && p.LeaderEpoch() < w.latestEpoch[p.Name()] {
			records, _, _ := parseRecords(rs[i].Batch.Bytes()) // the log has validated them
			w.rejectedByDeposed = append(w.rejectedByDeposed, records[0].value)
		}
		if d.Err != nil || d.Info.Duplicate {
			continue
		}
		key := leadership{logKey(p.Name(), p.TopicID()), d.Info.LeaderEpoch}
		if other, led := w.leaders[key]; led && other != id {
			w.Broken("One leader", "%v: nodes %d and %d both append in epoch %d", key.tp, other, id, key.epoch)
		}
		w.leaders[key] = id
		w.checkAccepted(p.Name(), rules, rs[i])
		w.trackAppend(p.Name(), rs[i], d.Info)
	}
}

func (p checkedPartition) Read(r replica.ReadRequest) (replica.ReadResult, error) {
	result, err := p.Partition.Read(r)
	if errors.Is(err, storage.ErrDamaged) { // the response has only a code
		p.l.w.Note("node %d can't read %v at %d: %v", p.l.n.id, p.Name(), r.Offset, err)
	}
	return result, err
}

// AwaitCommitted checks the replicas at the moment of the commit.
func (p checkedPartition) AwaitCommitted(offset int64, leaderEpoch int32, done func(error)) (bool, func()) {
	return p.Partition.AwaitCommitted(offset, leaderEpoch, func(err error) {
		if r := p.l.replicas[p.Name()]; r != nil {
			p.l.checkReplica(r)
		}
		done(err)
	})
}

func (p checkedPartition) ReadAsReplica(r replica.ReplicaRead) (replica.ReadResult, error) {
	if p.l.w.cfg.Faulty.FetchesNeedLease {
		if err := p.Serving(); err != nil {
			return replica.ReadResult{}, err
		}
	}
	if p.l.w.cfg.Faulty.TruncateToHighWatermark {
		r.LastFetchedEpoch = -1
	}
	if p.l.w.cfg.Faulty.IgnoreFollowerGaps {
		r.ServesFrom = 0
	}
	if p.l.w.cfg.Faulty.IgnoreUnconfirmed {
		r.Unconfirmed = 0
	}
	p.l.w.trackFetch(p.Partition, r)
	result, err := p.Partition.ReadAsReplica(r)
	if result.Records.Bytes > 0 {
		p.l.trackCopy(p.Partition, r)
	}
	if p.l.w.cfg.Faulty.HideCompaction {
		result.Compaction.CleanedBelow = 0
	}
	if result.Diverging != nil {
		p.l.w.stats.Truncations++
	}
	return result, err
}

// countedMarkers writes the markers of other brokers' coordinators.
type countedMarkers struct{ l *life }

func (m countedMarkers) WriteMarker(tp storage.TopicPartition, marker coord.Marker, done func(error)) {
	m.l.w.Note("node %d: marker for %v: producer %d epoch %d, commit %v", m.l.n.id, tp, marker.ProducerID, marker.Epoch,
		marker.Commit)
	m.l.w.stats.RemoteMarkers++
	m.l.coordinators.local.WriteMarker(tp, marker, done)
}

// trustingAdmission skips transaction verification for partitions that had another leader before.
type trustingAdmission struct{ l *life }

func (a trustingAdmission) trusts(tp storage.TopicPartition) bool {
	r := a.l.replicas[tp]
	return r != nil && r.epoch > 0
}

func (a trustingAdmission) AddPartitions(r *txncoord.AddPartitions) {
	if a.trusts(r.Partitions[0]) {
		r.Reply(0)
		return
	}
	a.l.coordinators.admission.AddPartitions(r)
}

func (a trustingAdmission) VerifyPartitions(r *txncoord.VerifyPartitions) {
	if a.trusts(r.Partitions[0]) {
		r.Reply(make([]int16, len(r.Partitions)))
		return
	}
	a.l.coordinators.admission.VerifyPartitions(r)
}

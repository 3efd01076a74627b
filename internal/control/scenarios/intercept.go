package scenarios

import (
	"cmp"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/control/faults"
	"github.com/kbroker/kbroker/internal/control/message"
	"github.com/kbroker/kbroker/internal/control/traffic"
	"github.com/kbroker/kbroker/wire"
)

// fastHeartbeatMillis caps the heartbeat interval of consumer groups (KIP-848) during the scenarios that change them.
// Each step of such a scenario takes a heartbeat. It isn't shorter, because librdkafka also uses it as the timeout.
const fastHeartbeatMillis = 1000

// Wants reports whether the interceptor needs the requests of an API. It always needs Fetch, because a fetch that is
// already waiting when a scenario starts is the one that delivers the first records.
func (l *List) Wants(key int16) bool { return key == int16(kmsg.Fetch) || l.active.Load() != nil }

// Interceptor returns the interceptor that applies the scenarios to a broker's client requests.
func (l *List) Interceptor(topics traffic.Topics) wire.Interceptor {
	return func(r *wire.Request, handle func(*wire.Request)) {
		active := l.active.Load()
		if req, ok := r.Body.(*kmsg.FetchRequest); ok && !traffic.IsProbe(r, req) {
			l.onFetch(active, r, req, topics)
		}
		if active == nil {
			handle(r)
			return
		}
		switch req := r.Body.(type) {
		case *kmsg.ProduceRequest:
			l.produce(active, r, req, topics, handle)
			return
		case *kmsg.HeartbeatRequest:
			l.onHeartbeat(active, r, req.Group, req.MemberID)
		case *kmsg.ConsumerGroupHeartbeatRequest:
			if req.MemberEpoch > 0 {
				l.onHeartbeat(active, r, req.Group, req.MemberID)
			}
			if s := active.stage.Scenario; (s.Name == Redelivery || s.Name == Rebalance) &&
				cmp.Or(s.Group, req.Group) == req.Group {
				r.OnCompletion(shortenHeartbeatInterval)
			}
		case *kmsg.SyncGroupRequest:
			l.onSync(active, r, req)
		case *kmsg.OffsetCommitRequest, *kmsg.TxnOffsetCommitRequest:
			l.onCommit(active, r, req, topics)
		}
		handle(r)
	}
}

// readsFetches reports whether there is a scenario, and whether it depends on what consumers fetch.
func (r *run) readsFetches() bool {
	return r != nil && r.stage.Name != OffsetGaps && r.stage.Name != RejectedBatch
}

func (l *List) onFetch(atRequest *run, r *wire.Request, req *kmsg.FetchRequest, topics traffic.Topics) {
	f := fetch{clientID: r.ClientID}
	if atRequest.readsFetches() {
		f.positions = traffic.Positions(req, topics)
		l.step(atRequest, func() { atRequest.script.fetch(f) })
	}
	r.OnCompletion(func(a *wire.Completion) {
		active := l.active.Load()
		if !active.readsFetches() {
			return
		}
		records := traffic.Deliveries(a, topics)
		if len(records) == 0 {
			return
		}
		var change fetchChange
		l.decide(active, func() { change = active.script.deliver(f, records) })
		if change.omit != nil {
			omitRecords(a, *change.omit, topics)
		}
		active.delay(a, change.delay)
	})
}

func (r *run) delay(a *wire.Completion, h hold) {
	if h.limit > 0 {
		faults.Delay(a, h.limit)
		a.ReleaseWhenDone(r.gates[h.gate].ctx)
	}
}

// omitRecords removes a partition's records from a fetch response, as Kafka does when the response is full.
func omitRecords(a *wire.Completion, omitted traffic.Partition, topics traffic.Topics) {
	resp, _ := a.Response()
	fetched, ok := resp.(*kmsg.FetchResponse)
	if !ok {
		return
	}
	for _, t := range fetched.Topics {
		for i := range t.Partitions {
			if p := &t.Partitions[i]; topics.Partition(t.Topic, t.TopicID, p.Partition) == omitted {
				p.RecordBatches = []byte{}
				p.AbortedTransactions = nil
				a.Effects |= wire.Changed
			}
		}
	}
}

func (l *List) onHeartbeat(active *run, r *wire.Request, group, memberID string) {
	var delay hold
	l.step(active, func() { delay = active.script.heartbeat(group, memberID) })
	if delay.limit > 0 {
		r.OnCompletion(func(a *wire.Completion) { active.delay(a, delay) })
	}
}

func shortenHeartbeatInterval(a *wire.Completion) {
	resp, _ := a.Response()
	heartbeat, ok := resp.(*kmsg.ConsumerGroupHeartbeatResponse)
	if ok && heartbeat.HeartbeatIntervalMillis > fastHeartbeatMillis {
		heartbeat.HeartbeatIntervalMillis = fastHeartbeatMillis
		a.Effects |= wire.Changed
	}
}

// markChanged tells the request log that the handler gets another request than the client has sent.
func markChanged(r *wire.Request) {
	r.OnCompletion(func(a *wire.Completion) { a.Effects |= wire.Changed })
}

// onSync removes the partitions that are away from the assignment of a classic group's leader.
func (l *List) onSync(active *run, r *wire.Request, req *kmsg.SyncGroupRequest) {
	if len(req.GroupAssignment) == 0 {
		return
	}
	var away []traffic.Partition
	l.step(active, func() { away = active.script.assign(req.Group) })
	if len(away) == 0 {
		return
	}
	markChanged(r)
	for i := range req.GroupAssignment {
		encoded := &req.GroupAssignment[i].MemberAssignment
		a := kmsg.NewConsumerMemberAssignment()
		if a.ReadFrom(*encoded) != nil {
			continue
		}
		for j, t := range a.Topics {
			a.Topics[j].Partitions = slices.DeleteFunc(t.Partitions, func(p int32) bool {
				return slices.Contains(away, traffic.Partition{Topic: t.Topic, Index: p})
			})
		}
		a.Topics = slices.DeleteFunc(a.Topics, func(t kmsg.ConsumerMemberAssignmentTopic) bool {
			return len(t.Partitions) == 0
		})
		*encoded = a.AppendTo(nil)
	}
}

func (l *List) onCommit(active *run, r *wire.Request, req kmsg.Request, topics traffic.Topics) {
	c := traffic.CommitOf(req, topics)
	var replaced traffic.Offsets
	l.step(active, func() { replaced = active.script.commit(c) })
	if len(replaced) > 0 {
		markChanged(r)
	}
	traffic.EachCommitted(req, topics, func(p traffic.Partition, offset *int64) {
		if instead, ok := replaced[p]; ok {
			*offset = instead
		}
	})
}

func (l *List) produce(active *run, r *wire.Request, req *kmsg.ProduceRequest, topics traffic.Topics,
	handle func(*wire.Request)) {
	w := write{transactional: req.TransactionID != nil}
	for _, t := range req.Topics {
		name := topics(t.Topic, t.TopicID).Name
		if name == "" || metadata.IsInternalTopic(name) {
			continue
		}
		for _, p := range t.Partitions {
			w.partitions = append(w.partitions, traffic.Partition{Topic: name, Index: p.Partition})
			if active.stage.Name == Redelivery {
				w.fingerprints = append(w.fingerprints, traffic.Fingerprints(p.Records))
			}
		}
	}
	var changes []writeChange
	l.step(active, func() { changes = active.script.write(w) })
	if i := slices.Index(changes, rejected); i >= 0 {
		// Java splits and resends a batch after MESSAGE_TOO_LARGE. No client retries INVALID_RECORD.
		faults.MarkInjected(r, wire.Injection{Code: kerr.InvalidRecord.Code, Topic: w.partitions[i].Topic})
		faults.Reject(r, handle, message.Rejection{
			Code:    kerr.InvalidRecord.Code,
			Message: "batch rejected by the kbroker scenario " + RejectedBatch,
			Match: func(row message.Row) bool {
				return topics.Partition(row.Topic, row.TopicID, row.Partition) == w.partitions[i]
			},
		})
		return
	}
	ends := make([]int64, len(changes))
	for i, change := range changes {
		if change == withMarker {
			ends[i] = l.cluster.LogEndOffset(w.partitions[i])
		}
	}
	handle(r)
	for i, change := range changes {
		// A batch that the handler has rejected gets no marker.
		if change != withMarker || l.cluster.LogEndOffset(w.partitions[i]) <= ends[i] {
			continue
		}
		if offset, ok := l.cluster.AppendMarker(w.partitions[i]); ok {
			l.NoteMarker(w.partitions[i], offset)
		}
	}
}

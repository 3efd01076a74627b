package control

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/groupcoord"
	"github.com/kbroker/kbroker/groupcoord/assign"
	"github.com/kbroker/kbroker/internal/base/groups"
	"github.com/kbroker/kbroker/internal/control/record"
	"github.com/kbroker/kbroker/internal/control/scenarios"
	"github.com/kbroker/kbroker/internal/control/traffic"
	"github.com/kbroker/kbroker/internal/control/warnings"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
)

// clusterAccess implements scenarios.Cluster and warnings.Cluster. Its methods run while a client's request is being
// handled, so they don't wait for a coordinator or leader that is moving, and ignore the errors of such a move.
type clusterAccess struct{ c *Control }

func (a clusterAccess) Consumers(id string) (all []traffic.Group) {
	for _, b := range a.c.cfg.Brokers() {
		runtime := b.Groups().Runtime()
		if id != "" {
			_ = runtime.Inspect(b.Groups().PartitionFor(id), func(s *groupcoord.Shard) { all = appendConsumers(all, s, id) })
			continue
		}
		for _, p := range runtime.Partitions() {
			_ = runtime.Inspect(p, func(s *groupcoord.Shard) {
				for _, g := range s.List(nil, nil) {
					if g.GroupState != "Empty" {
						all = appendConsumers(all, s, g.Group)
					}
				}
			})
		}
	}
	slices.SortStableFunc(all, func(a, b traffic.Group) int { return strings.Compare(a.ID, b.ID) })
	return all
}

// appendConsumers appends a group if it is a classic group of consumers or a consumer group.
func appendConsumers(all []traffic.Group, s *groupcoord.Shard, id string) []traffic.Group {
	var model groups.Group
	classic := s.Describe(id, 0)
	if classic.ProtocolType == "consumer" {
		model = groups.FromClassic(&classic)
	} else if d := s.DescribeConsumerGroup(id); d.ErrorCode == 0 {
		model = groups.FromConsumer(&d)
	} else {
		return all
	}
	g := traffic.Group{
		ID:        id,
		Classic:   model.Type == groups.Classic,
		Stable:    model.State == stable,
		Streams:   model.Assignor == "stream",
		Committed: traffic.Offsets{},
	}
	for i, m := range model.Members {
		member := traffic.Member{ID: m.ID, ClientID: m.ClientID}
		if g.Classic {
			member.Subscription = traffic.ParseSubscription(classic.Members[i].ProtocolMetadata)
		}
		for topic, partitions := range m.Partitions {
			for _, p := range partitions {
				member.Assigned = append(member.Assigned, traffic.Partition{Topic: topic, Index: p})
			}
		}
		g.Members = append(g.Members, member)
	}
	for _, o := range s.Offsets(id) {
		g.Committed[traffic.Partition{Topic: o.Topic, Index: o.Partition}] = o.Offset
	}
	return append(all, g)
}

func (a clusterAccess) CommitMissing(group string, offsets traffic.Offsets) {
	if _, _, b := describeGroup(a.c.cfg.Brokers(), group); b != nil {
		_ = b.Groups().CommitMissing(group, a.inRange(offsets))
	}
}

func (a clusterAccess) Commit(group string, offsets traffic.Offsets) {
	if _, _, b := describeGroup(a.c.cfg.Brokers(), group); b != nil {
		_ = b.Groups().ReplaceOffsets(group, a.inRange(offsets))
	}
}

// inRange returns the offsets that lie within their partitions' logs.
func (a clusterAccess) inRange(offsets traffic.Offsets) (known []groupcoord.CommittedOffset) {
	brokers := a.c.cfg.Brokers()
	for p, offset := range offsets {
		leader, err := leaderOf(brokers, p.Topic, p.Index)
		if err != nil {
			continue
		}
		start, end, _ := leader.Offsets()
		if offset == scenarios.UnknownOffset && start == end {
			offset = end
		}
		if start <= offset && offset <= end {
			known = append(known, groupcoord.CommittedOffset{Topic: p.Topic, Partition: p.Index, Offset: offset})
		}
	}
	return known
}

func (a clusterAccess) Warn(d scenarios.Duplicate) {
	a.c.warnings.NoteDuplicate(d.Group, d.MemberID, d.Topic)
}

func (a clusterAccess) Evict(group, memberID string) {
	g, _, b := describeGroup(a.c.cfg.Brokers(), group)
	if i := slices.IndexFunc(g.Members, func(m Member) bool { return m.ID == memberID }); i >= 0 {
		a.c.Incidents().ExpectEviction(memberID)
		startEviction(b.Groups(), &g, &g.Members[i])
	}
}

func (a clusterAccess) Rebalance(group string) {
	switch g, _, b := describeGroup(a.c.cfg.Brokers(), group); g.Type {
	case groups.Classic:
		_ = b.Groups().Rebalance(group, "caused by a scenario or fault of the control API")
	case groups.Consumer:
		_ = b.Groups().BumpEpoch(group)
	}
}

func (a clusterAccess) Revoke(group, memberID string, partitions []traffic.Partition) {
	byID := assign.Partitions{}
	for _, p := range partitions {
		id := a.Topic(p.Topic).ID
		byID[id] = append(byID[id], p.Index)
	}
	if _, _, b := describeGroup(a.c.cfg.Brokers(), group); b != nil {
		_ = b.Groups().Revoke(group, memberID, byID)
	}
}

func (a clusterAccess) HasExpired(p traffic.Partition, timestampMillis int64) bool {
	brokers := a.c.cfg.Brokers()
	leader, err := leaderOf(brokers, p.Topic, p.Index)
	if err != nil || timestampMillis == batch.NoTimestamp {
		return false
	}
	l, err := leader.Log()
	if err != nil {
		return false
	}
	cfg := l.Config()
	expiresByTimestamp := cfg.Delete && cfg.TimestampType == batch.CreateTime
	ageMillis := withLatestMetadata(brokers).Node().WallMillis() - timestampMillis
	return expiresByTimestamp && record.Retention(cfg.RetentionMillis).Expires(ageMillis)
}

func (a clusterAccess) LogStartOffset(p traffic.Partition) int64 {
	leader, err := leaderOf(a.c.cfg.Brokers(), p.Topic, p.Index)
	if err != nil {
		return -1
	}
	start, _, _ := leader.Offsets()
	return start
}

func (a clusterAccess) LogEndOffset(p traffic.Partition) int64 {
	leader, err := leaderOf(a.c.cfg.Brokers(), p.Topic, p.Index)
	if err != nil {
		return -1
	}
	_, end, err := leader.LogRange()
	if err != nil {
		return -1
	}
	return end
}

// producerIDTimeout is how long a client's request waits for the producer ID of a marker.
const producerIDTimeout = time.Second

func (a clusterAccess) AppendMarker(p traffic.Partition) (offset int64, ok bool) {
	brokers := a.c.cfg.Brokers()
	leader, err := leaderOf(brokers, p.Topic, p.Index)
	if err != nil {
		return 0, false
	}
	ctx, cancel := context.WithTimeout(context.Background(), producerIDTimeout)
	defer cancel()
	b := withLatestMetadata(brokers)
	producerID, err := b.Node().NextProducerID(ctx)
	if err != nil {
		return 0, false
	}
	info, err := appendMarker(b, leader, producerID, batch.ControlCommit)
	return info.FirstOffset, err == nil
}

func (a clusterAccess) Withheld(group string) []traffic.Partition {
	return a.c.scenarios.Withheld(group)
}

func (a clusterAccess) Topic(name string) traffic.Topic {
	_, img, err := a.c.view()
	if err != nil {
		return traffic.Topic{}
	}
	return trafficTopic(img.Topic(name))
}

func (a clusterAccess) Outcome(p traffic.Partition, offset int64) warnings.Outcome {
	leader, err := leaderOf(a.c.cfg.Brokers(), p.Topic, p.Index)
	if err != nil {
		return warnings.Undecided
	}
	r, err := leader.Read(replica.ReadRequest{Offset: offset, MaxBytes: 1, AtLeastOne: true,
		Isolation: replica.ReadCommitted, CurrentLeaderEpoch: -1, LastFetchedEpoch: -1})
	if err != nil {
		return warnings.Undecided
	}
	defer r.Records.Release()
	return outcomeOf(r.Records, r.Aborted, offset)
}

// outcomeOf returns the outcome of the batch at an offset, given a read_committed read from that offset.
func outcomeOf(records storage.Records, txns []storage.AbortedTxn, offset int64) warnings.Outcome {
	b, err := bytesOf(records)
	if err != nil {
		return warnings.Undecided
	}
	h, err := batch.ParseHeader(b)
	switch {
	case err != nil || h.BaseOffset != offset:
		return warnings.Undecided
	case aborted(txns, &h):
		return warnings.Aborted
	}
	return warnings.Committed
}

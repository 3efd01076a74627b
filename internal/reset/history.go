package reset

import (
	"slices"
	"sync"
	"sync/atomic"

	"github.com/kbroker/kbroker/cluster"
	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/groupcoord"
	"github.com/kbroker/kbroker/internal/control"
	"github.com/kbroker/kbroker/internal/registry"
	"github.com/kbroker/kbroker/internal/txncoord"
	"github.com/kbroker/kbroker/wire"
)

// maxFormerTopics is the maximum number of topics from before a reset that are remembered.
const maxFormerTopics = 10_000

// History holds what clients may have cached from before a reset or restore. All brokers of a cluster share it, and it
// outlives them. The zero value is ready to use.
type History struct {
	// Inherited is set as long as the broker uses the data that it found in its directories at startup. That data may be a
	// copy of another broker's data, in which case the objects in tiered storage belong to the other broker.
	Inherited atomic.Bool

	// SchemaIDs holds the schema IDs that clients may have cached.
	SchemaIDs registry.IDHistory

	latest atomic.Pointer[Carryover]
	// groups and producers hold the groups and transactional IDs that the coordinators have known since the last reset or
	// restore.
	groups    unloaded[control.EndedGroup]
	producers unloaded[txncoord.Owner]
	conns     connections
	removed   removedMembers
	readers   staleReaders
}

// Latest returns the Carryover from the last reset or restore, or nil if there was none.
func (h *History) Latest() *Carryover { return h.latest.Load() }

// Groups lists the groups that had members just before the last reset or restore.
func (h *History) Groups() []control.Group {
	var groups []control.Group
	if p := h.Latest(); p != nil {
		for _, g := range p.groups {
			groups = append(groups, g.Group)
		}
	}
	return groups
}

// Track returns a request handler that notes which group members use which connections, and then calls next.
func (h *History) Track(next func(*wire.Request)) func(*wire.Request) {
	return func(r *wire.Request) {
		h.conns.observe(r)
		next(r)
	}
}

// BrokerDisconnected is called before a broker closes its client connections, because it stops or is cut off. It is
// also called when a reset takes so long that clients may close them.
func (h *History) BrokerDisconnected() {
	h.conns.roster.sever(h.conns.isOld)
	h.removed.sever()
}

// ConsumerDisconnected is called before a fault closes one connection of a consumer. librdkafka may then replace all
// its connections, and no new one is known to be a member's until its next heartbeat.
func (h *History) ConsumerDisconnected(clientID string) {
	h.conns.roster.interrupt(clientID, h.conns.isOld)
	h.removed.interrupt(clientID)
}

// Watch records the members and producers of a coordinator shard whenever the shard is unloaded.
func (h *History) Watch(node *cluster.Node, groups *groupcoord.Service, transactions *txncoord.Service) {
	groups.Runtime().OnUnload(func(partition, leaderEpoch int32, s *groupcoord.Shard) {
		var ended []control.EndedGroup
		for _, g := range control.GroupsWithMembers(s, node.Image()) {
			if isRebalancing(g) {
				assignSubscriptions(g, s, node.Image())
			}
			ended = append(ended, control.EndedGroup{Group: g, Offsets: s.Offsets(g.ID), Membership: s.Membership(g.ID)})
		}
		h.groups.record(partition, leaderEpoch, ended, nil)
	})
	transactions.Runtime().OnUnload(func(partition, leaderEpoch int32, s *txncoord.Shard) {
		h.producers.record(partition, leaderEpoch, s.Owners(), inheritLastEpochs)
	})
}

func isRebalancing(g control.Group) bool { return g.State != "Stable" }

// assignSubscriptions gives each member all partitions that the group subscribes to. During a rebalance, assignments
// are missing or incomplete, and any member may be reading any of these partitions.
func assignSubscriptions(g control.Group, s *groupcoord.Shard, img *metadata.Image) {
	for t := range img.Topics() {
		if !s.Subscribes(g.ID, t.Name) {
			continue
		}
		partitions := allPartitions(t)
		for _, m := range g.Members {
			m.Partitions[t.Name] = partitions
		}
	}
}

func allPartitions(t *metadata.TopicInfo) []int32 {
	partitions := make([]int32, len(t.Partitions))
	for i := range partitions {
		partitions[i] = int32(i)
	}
	return partitions
}

func (h *History) clearShards() {
	h.groups.clear()
	h.producers.clear()
}

// Carryover is the information that the brokers keep across a reset or restore, so that running clients can continue. A
// nil Carryover is empty.
type Carryover struct {
	history *History
	// clusterID is kept across resets, because clients send it with ApiVersions to detect that they have reached the wrong
	// cluster (KIP-1242).
	clusterID string
	// nextProducerID prevents a new producer from getting the same ID as an old producer that is still running. If they
	// shared an ID, the broker would drop records as duplicates.
	nextProducerID int64
	// hadGroups is set if clients may have cached a group coordinator. groups lists the groups that had members.
	hadGroups bool
	groups    []control.EndedGroup
	absent    *absentMembers
	// starts holds the offsets at which the logs start after the reset. It is nil until the reset is complete.
	starts atomic.Pointer[logStarts]

	mu sync.Mutex // guards the fields below
	// topics holds the topics that a reset has removed and that haven't been re-created, by name.
	topics map[string]metadata.FormerTopic
	// producers holds the transactional IDs that haven't been used since the reset.
	producers map[string]*formerProducer
	// contents holds the data that each broker starts with, by node ID, until the broker calls Take.
	contents map[int32]*Contents
}

// next builds the Carryover after the brokers have been stopped for a reset or restore. img is their final metadata
// image. Their coordinator shards must have been unloaded. expired lists the producers whose transactional IDs an
// advance of the clock has expired.
func (h *History) next(img *metadata.Image, expired []txncoord.Owner) *Carryover {
	p := &Carryover{history: h, clusterID: img.ClusterID, nextProducerID: img.NextProducerID, groups: h.groups.all(),
		topics: map[string]metadata.FormerTopic{}, producers: map[string]*formerProducer{}}
	for t := range img.Topics() {
		if len(p.topics) < maxFormerTopics {
			p.topics[t.Name] = metadata.FormerTopic{ID: t.ID, LeaderEpoch: nextLeaderEpoch(t)}
		}
	}
	p.absent = newAbsentMembers(p.groups)
	for _, o := range h.producers.all() {
		p.addProducer(o)
	}
	if before := h.Latest(); before != nil {
		expired = slices.Concat(p.inherit(before), expired)
	}
	for _, o := range expired {
		p.addExpiredProducer(o)
	}
	_, p.hadGroups = p.topics[groupcoord.OffsetsTopic]
	return p
}

// nextLeaderEpoch returns the first leader epoch that no partition of a topic has used. t may be nil.
func nextLeaderEpoch(t *metadata.TopicInfo) (epoch int32) {
	if t == nil {
		return 0
	}
	for _, partition := range t.Partitions {
		epoch = max(epoch, partition.LeaderEpoch+1)
	}
	return epoch
}

// ClusterID returns the cluster ID from before the reset, or "" if p is nil.
func (p *Carryover) ClusterID() string {
	if p == nil {
		return ""
	}
	return p.clusterID
}

// inherit copies from the previous Carryover the topics and producers that haven't been re-created since the previous
// reset or restore. It returns the expired producers instead of copying them, because live ones take precedence.
func (p *Carryover) inherit(before *Carryover) (expired []txncoord.Owner) {
	before.mu.Lock()
	defer before.mu.Unlock()
	p.nextProducerID = max(p.nextProducerID, before.nextProducerID)
	for name, t := range before.topics {
		if _, newer := p.topics[name]; !newer && len(p.topics) < maxFormerTopics {
			p.topics[name] = t
		}
	}
	// Carry these producers over too. The coordinator either doesn't know them, or has only outdated entries from a
	// snapshot.
	for id, producer := range before.producers {
		if producer.expired && p.producers[id] == nil {
			expired = append(expired, producer.Owner)
		} else {
			p.addProducer(producer.Owner)
		}
	}
	return expired
}

// addProducer adds a transactional ID, or replaces its producer.
func (p *Carryover) addProducer(o txncoord.Owner) {
	if p.producers[o.TransactionalID] != nil || len(p.producers) < control.MaxFormerProducers {
		p.producers[o.TransactionalID] = &formerProducer{Owner: o}
	}
}

// addExpiredProducer adds a transactional ID that has expired, unless a newer producer has it.
func (p *Carryover) addExpiredProducer(o txncoord.Owner) {
	if p.producers[o.TransactionalID] == nil && len(p.producers) < control.MaxFormerProducers {
		p.producers[o.TransactionalID] = &formerProducer{Owner: o, expired: true}
	}
}

// Metadata returns the next producer ID and the topics from before the reset, so that the new metadata can stay
// consistent with what clients have cached. The result is nil if p is nil.
func (p *Carryover) Metadata() *metadata.Former {
	if p == nil {
		return nil
	}
	return &metadata.Former{NextProducerID: p.nextProducerID, Topic: p.topic}
}

func (p *Carryover) topic(name string) metadata.FormerTopic {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.topics[name]
}

// dropRecreated forgets a topic's former ID once the topic exists again, so that deleting and re-creating the topic
// later gives it a new ID, as in Kafka.
func (p *Carryover) dropRecreated(d metadata.Delta, _ *metadata.Image) {
	if len(d.CreatedTopics) == 0 {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, t := range d.CreatedTopics {
		delete(p.topics, t.Name)
	}
}

// Take returns the data that a broker starts with, and removes it from p. It returns nil if the broker starts with
// empty directories.
func (p *Carryover) Take(node int32) *Contents {
	if p == nil {
		return nil
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	c := p.contents[node]
	delete(p.contents, node)
	return c
}

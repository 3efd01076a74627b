package broker

import (
	"cmp"
	"sync"
	"sync/atomic"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/groupcoord"
	"github.com/kbroker/kbroker/handlers"
	"github.com/kbroker/kbroker/internal/control"
	"github.com/kbroker/kbroker/internal/txncoord"
)

const (
	// maxFormerTopics is how many topics of replaced states are remembered.
	maxFormerTopics = 10_000
	// maxFormerProducers is how many transactional ids of replaced states are remembered.
	maxFormerProducers = 10_000
)

// Past is what clients remember of states that were replaced while they lived on. All brokers of a cluster share it,
// and it outlives them. The zero Past is empty and ready for use.
type Past struct {
	newest atomic.Pointer[past]
	// members and producers are what the coordinators have known since the last replacement.
	members   unloaded[control.Group]
	producers unloaded[txncoord.Owner]
}

// Groups lists the groups that had members when the states were last replaced.
func (p *Past) Groups() []control.Group {
	if newest := p.newest.Load(); newest != nil {
		return newest.groups
	}
	return nil
}

// past is what goes on counting when the states of a cluster's brokers are replaced.
type past struct {
	// clusterID stays the same. Clients send it with ApiVersions to find out whether they have reached another cluster by
	// mistake (KIP-1242).
	clusterID string
	// nextProducerID keeps a new producer from getting the id of one that lives on. The broker would take the records of
	// one for those of the other, and drop them as duplicates.
	nextProducerID int64
	// hadGroups says that clients may know a coordinator of groups. groups are those that had members.
	hadGroups bool
	groups    []control.Group
	absent    *absentMembers

	mu sync.Mutex // guards the fields below
	// topics are those that don't exist any more, by name.
	topics map[string]metadata.FormerTopic
	// producers are those of transactional ids that haven't come back, by id.
	producers map[string]*formerProducer
	// contents are what brokers begin with, by node id, until they have taken it.
	contents map[int32]*contents
}

// remembered returns the newest past; nil if no state was ever replaced.
func (b *Broker) remembered() *past {
	if b.options.Past == nil { // only for the first state, so nobody else reads it yet
		b.options.Past = &Past{}
	}
	return b.options.Past.newest.Load()
}

// clusterID returns the id that a new cluster gets, and that an existing one must have; empty: any.
func (b *state) clusterID() string {
	if b.past == nil {
		return b.cfg.ClusterID
	}
	return cmp.Or(b.past.clusterID, b.cfg.ClusterID)
}

// newPast returns what the next states have to know of those that end. Their shards must have been unloaded.
func newPast(states []*state) *past {
	p := &past{topics: map[string]metadata.FormerTopic{}, producers: map[string]*formerProducer{}}
	img := newestImage(states)
	p.clusterID, p.nextProducerID = img.ClusterID, img.NextProducerID
	for t := range img.Topics() {
		epoch := int32(0)
		for _, partition := range t.Partitions {
			epoch = max(epoch, partition.LeaderEpoch+1)
		}
		if len(p.topics) < maxFormerTopics {
			p.topics[t.Name] = metadata.FormerTopic{ID: t.ID, LeaderEpoch: epoch}
		}
	}
	known := states[0].options.Past
	p.groups = known.members.all()
	p.absent = newAbsentMembers(p.groups)
	for _, o := range known.producers.all() {
		p.addProducer(o)
	}
	if before := states[0].past; before != nil { // all have the same one
		p.addLeft(before)
	}
	_, p.hadGroups = p.topics[groupcoord.OffsetsTopic]
	return p
}

// addLeft adds what has never come back since an earlier replacement.
func (p *past) addLeft(before *past) {
	before.mu.Lock()
	defer before.mu.Unlock()
	p.nextProducerID = max(p.nextProducerID, before.nextProducerID)
	for name, t := range before.topics {
		if _, newer := p.topics[name]; !newer && len(p.topics) < maxFormerTopics {
			p.topics[name] = t
		}
	}
	for _, producer := range before.producers { // a coordinator knows these only from a snapshot, as they were earlier
		p.addProducer(producer.Owner)
	}
}

// addProducer adds a transactional id, or replaces its producer.
func (p *past) addProducer(o txncoord.Owner) {
	if p.producers[o.TransactionalID] != nil || len(p.producers) < maxFormerProducers {
		p.producers[o.TransactionalID] = &formerProducer{Owner: o}
	}
}

// newestImage returns the newest metadata that any of the states has carried out.
func newestImage(states []*state) *metadata.Image {
	newest := &metadata.Image{}
	for _, s := range states {
		if img := s.node.Image(); img.Index >= newest.Index {
			newest = img
		}
	}
	return newest
}

// forMetadata is what the metadata have to go on with; nil: nothing.
func (p *past) forMetadata() *metadata.Former {
	if p == nil {
		return nil
	}
	return &metadata.Former{NextProducerID: p.nextProducerID, Topic: p.topic}
}

func (p *past) topic(name string) metadata.FormerTopic {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.topics[name]
}

// forget drops topics that exist again: if they are deleted and created once more, they are others, as in Kafka.
func (p *past) forget(d metadata.Delta, _ *metadata.Image) {
	if len(d.CreatedTopics) == 0 {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, t := range d.CreatedTopics {
		delete(p.topics, t.Name)
	}
}

// take returns what a broker begins with, once; nil: nothing.
func (p *past) take(node int32) *contents {
	if p == nil {
		return nil
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	c := p.contents[node]
	delete(p.contents, node)
	return c
}

// welcomeBack makes handlers answer clients of replaced states so that they go on.
func (b *state) welcomeBack(h *handlers.Handlers) {
	b.node.Subscribe(b.past.forget)
	members := formerMembers{b.groups}
	h.Groups, h.ConsumerGroups, h.ShareGroups, h.StreamsGroups = members, members, members, members
	b.takenUp = newTakenUp()
	b.formerProducers.makeTopic = b.makeCoordinator
	h.Transactions, h.Admission = b.formerProducers, formerAdmission{b.formerProducers, b.admission}
}

package hosting

import (
	"slices"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/storage"
)

// Load applies the first image, once the broker has caught up with the metadata log. d is the image's FullDelta. It
// opens no log.
func (r *Replicas) Load(d metadata.Delta, img *metadata.Image) {
	r.applying.Store(img)
	if !r.cfg.KeepStrays {
		r.applyMissedDeletions(img)
		r.moveStrays(img)
	}
	r.missedDeletions = nil

	r.cordon(img)
	r.reconcile(d, img, storedPartitions)
	r.updateAwaitingDir(d, img)
	r.observeBrokers(img)
}

// Apply applies a committed change. It reports whether changed configs may have made a log due for compaction.
func (r *Replicas) Apply(d metadata.Delta, img *metadata.Image) (mayCompact bool) {
	r.applying.Store(img)
	// Deletions come first, because the same change may reuse a topic's name.
	for _, t := range d.DeletedTopics {
		r.removeTopic(t.Name)
	}

	added := r.reconcile(d, img, newPartitions)
	for _, tp := range r.updateAwaitingDir(d, img) {
		if p := r.topic(tp.Topic).partition(tp.Partition); p != nil {
			added = append(added, p)
		}
	}
	r.cfg.OpenLogs(added)

	r.observeBrokers(img)
	return r.configure(d, img)
}

func (r *Replicas) observeBrokers(img *metadata.Image) {
	if r.cfg.InCluster {
		r.cfg.Host.ObserveBrokers(img.Brokers())
	}
}

// origin says whether the partitions that a delta adds may already have a log.
type origin int8

const (
	storedPartitions origin = iota
	newPartitions
)

// reconcile creates, updates and removes partitions according to the delta. It returns the added partitions, whose
// logs are not open yet.
func (r *Replicas) reconcile(d metadata.Delta, img *metadata.Image, from origin) (added []*replica.Partition) {
	var changed changedTopics
	var moved []movedReplica
	// A delta lists a topic's partitions together, so the topic's configs are resolved once.
	var topic string
	var minISR int
	for _, c := range d.Partitions {
		if c.Topic.Name != topic {
			topic = c.Topic.Name
			minISR = metadata.MinInSyncReplicasOf(r.layers(img, topic))
		}
		published := r.topic(topic)
		p := published.partition(c.Partition)
		switch hosted, assigned := p != nil, r.assigned(c.New); {
		case hosted && assigned:
			p.Update(c.New, minISR)
		case hosted:
			changed.edit(c, published).partitions[c.Partition] = nil
			moved = append(moved, movedReplica{p, c.Old})
		case assigned:
			t := changed.edit(c, published)
			tp := storage.TopicPartition{Topic: topic, Partition: c.Partition}
			p = replica.NewPartition(r.cfg.Host, tp, t.id, c.New, minISR, t.stats)
			p.IsNew = from == newPartitions
			t.partitions[c.Partition] = p
			added = append(added, p)
		}
	}

	// Requests stop finding a moved replica before its log is removed.
	r.publish(changed)
	for _, m := range moved {
		r.removeMoved(m, img)
	}
	return added
}

// changedTopics holds the topics that gain or lose partitions in one change, until they are published.
type changedTopics map[string]*hostedTopic

// edit returns the copy of a topic in which a change is made, with space for the changed partition. published may be
// nil.
func (changed *changedTopics) edit(c metadata.PartitionChange, published *hostedTopic) *hostedTopic {
	if *changed == nil {
		*changed = changedTopics{}
	}
	t := (*changed)[c.Topic.Name]
	if t == nil {
		t = &hostedTopic{id: c.Topic.ID, stats: &replica.TopicStats{}}
		if published != nil {
			t.stats = published.stats
			t.partitions = slices.Clone(published.partitions)
		}
		(*changed)[c.Topic.Name] = t
	}
	if missing := int(c.Partition) + 1 - len(t.partitions); missing > 0 {
		t.partitions = append(t.partitions, make([]*replica.Partition, missing)...)
	}
	return t
}

func (r *Replicas) publish(changed changedTopics) {
	if len(changed) == 0 {
		return
	}
	topics := metadata.EditShards(*r.topics.Load())
	for name, t := range changed {
		topics.Set(metadata.ShardOfString(name), name, t)
		r.count.Add(t.count() - r.topic(name).count())
	}
	r.topics.Store(&topics.M)
}

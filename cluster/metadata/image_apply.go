package metadata

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
)

// PartitionChange is a partition that was added (Old is nil) or changed.
type PartitionChange struct {
	Topic     *TopicInfo
	Partition int32
	Old, New  *PartitionInfo
}

// Delta describes the changes of one batch of records. It omits topics that were both created and deleted in that
// batch.
type Delta struct {
	CreatedTopics []*TopicInfo
	DeletedTopics []*TopicInfo
	// Partitions lists the new and changed partitions, including those of created topics, but not those of deleted ones.
	Partitions []PartitionChange
	// Configs lists the resources whose configs changed, excluding deleted topics.
	Configs  []ConfigResource
	Brokers  []int32
	Features bool
}

// imageEdit builds a new image from an old one.
type imageEdit struct {
	old       *Image
	byName    shardEdit[string, *TopicInfo]
	byID      shardEdit[TopicID, *TopicInfo]
	colliding shardEdit[string, []string]
	configs   configEdit
	brokers   map[int32]*BrokerInfo // nil if unchanged
	features  map[string]int16      // nil if unchanged

	clusterID      string
	nextProducerID int64
	partitions     int
	acls           int
	remote         remoteCounts

	fresh          map[TopicID]*TopicInfo // topics copied by this edit, which it may change
	changed        []changedPartition
	created        []TopicID
	deleted        []*TopicInfo
	changedBrokers []int32
}

type changedPartition struct {
	id        TopicID
	partition int32
}

// Apply returns the image that results from applying a batch of records with the given Raft index. The receiver isn't
// modified. An error means that the records are inconsistent with the image, and none of them may be applied.
func (i *Image) Apply(index uint64, records []Record) (*Image, Delta, error) {
	e := imageEdit{
		old: i, byName: EditShards(i.topicsByName), byID: EditShards(i.topicsByID), colliding: EditShards(i.colliding),
		configs:   configEdit{old: i.configs},
		clusterID: i.ClusterID, nextProducerID: i.NextProducerID, partitions: i.partitions,
		acls: i.acls, remote: i.remote,
	}
	for n, r := range records {
		if err := e.apply(r); err != nil {
			return nil, Delta{}, fmt.Errorf("cannot apply metadata record %d of %d at index %d: %w", n+1, len(records),
				index, err)
		}
	}
	img := &Image{
		Index: index, ClusterID: e.clusterID, NextProducerID: e.nextProducerID, partitions: e.partitions,
		acls: e.acls, remote: e.remote,
		topicsByName: e.byName.M, topicsByID: e.byID.M, colliding: e.colliding.M, configs: e.configs.finish(),
		brokers: i.brokers, features: i.features, names: i.names,
	}
	if e.brokers != nil {
		img.brokers = e.brokers
	}
	if e.features != nil {
		img.features = e.features
	}
	if img.names == nil || len(e.created) > 0 || len(e.deleted) > 0 {
		img.names = &topicNames{}
	}
	img.TopicsIndex = i.TopicsIndex
	if len(e.created)+len(e.deleted) > 0 || img.partitions != i.partitions {
		img.TopicsIndex = index
	}
	return img, e.delta(img), nil
}

func (e *imageEdit) apply(r Record) error {
	switch r := r.(type) {
	case ClusterRecord:
		if e.clusterID != "" && e.clusterID != r.ClusterID {
			return fmt.Errorf("the record would change the cluster ID from %s to %s", e.clusterID, r.ClusterID)
		}
		e.clusterID = r.ClusterID
	case TopicRecord:
		return e.addTopic(r)
	case PartitionRecord:
		return e.setPartition(r)
	case RemoveTopicRecord:
		return e.removeTopic(r.ID)
	case ConfigRecord:
		e.setConfig(r)
		if r.Key == RemoteStorageEnable && r.Resource.Type == ResourceTopic {
			return e.applyTieringConfig(r.Resource.Name)
		}
	case RemoteLogRecord:
		return e.applyRemoteLog(r)
	case ProducerIDsRecord:
		if r.Next < e.nextProducerID {
			return fmt.Errorf("the next producer ID would decrease from %d to %d", e.nextProducerID, r.Next)
		}
		e.nextProducerID = r.Next
	case BrokerRecord:
		e.ownBrokers()
		b := r.BrokerInfo
		e.brokers[b.ID] = &b
		e.changedBrokers = append(e.changedBrokers, b.ID)
	case RemoveBrokerRecord:
		e.ownBrokers()
		if e.brokers[r.BrokerID] == nil {
			return fmt.Errorf("cannot unregister broker %d: it is not registered", r.BrokerID)
		}
		delete(e.brokers, r.BrokerID)
		e.changedBrokers = append(e.changedBrokers, r.BrokerID)
	case FeatureRecord:
		if e.features == nil {
			e.features = maps.Clone(e.old.features)
			if e.features == nil {
				e.features = map[string]int16{}
			}
		}
		if r.Level == 0 {
			delete(e.features, r.Name)
		} else {
			e.features[r.Name] = r.Level
		}
	default:
		return fmt.Errorf("unknown metadata record type %T", r)
	}
	return nil
}

// ownBrokers copies the map of brokers, so that this edit may change it.
func (e *imageEdit) ownBrokers() {
	if e.brokers != nil {
		return
	}
	e.brokers = maps.Clone(e.old.brokers)
	if e.brokers == nil {
		e.brokers = map[int32]*BrokerInfo{}
	}
}

func (e *imageEdit) addTopic(r TopicRecord) error {
	if _, exists := e.byName.Get(ShardOfString(r.Name), r.Name); exists {
		return fmt.Errorf("topic %s already exists", r.Name)
	}
	if _, exists := e.byID.Get(shardOfID(r.ID), r.ID); exists || r.ID == (TopicID{}) {
		return fmt.Errorf("topic ID %x of topic %s is zero or already in use", r.ID, r.Name)
	}
	e.putTopic(&TopicInfo{Name: r.Name, ID: r.ID})
	e.created = append(e.created, r.ID)
	if key, ok := collisionKey(r.Name); ok {
		names, _ := e.colliding.Get(ShardOfString(key), key)
		e.colliding.Set(ShardOfString(key), key, append(slices.Clip(names), r.Name))
	}
	return nil
}

// putTopic stores a topic that this edit has created or copied, and may therefore change.
func (e *imageEdit) putTopic(t *TopicInfo) {
	if e.fresh == nil {
		e.fresh = map[TopicID]*TopicInfo{}
	}
	e.fresh[t.ID] = t
	e.byName.Set(ShardOfString(t.Name), t.Name, t)
	e.byID.Set(shardOfID(t.ID), t.ID, t)
}

// ownTopic returns a copy of the topic that this edit may change.
func (e *imageEdit) ownTopic(id TopicID) (*TopicInfo, error) {
	if t := e.fresh[id]; t != nil {
		return t, nil
	}
	t, ok := e.byID.Get(shardOfID(id), id)
	if !ok {
		return nil, fmt.Errorf("unknown topic ID %x", id)
	}
	t = &TopicInfo{Name: t.Name, ID: t.ID, Partitions: slices.Clone(t.Partitions)}
	e.putTopic(t)
	return t, nil
}

func (e *imageEdit) setPartition(r PartitionRecord) error {
	t, err := e.ownTopic(r.TopicID)
	if err != nil {
		return err
	}
	p := r.PartitionInfo
	switch n := int(r.Partition); {
	case n < 0 || n > len(t.Partitions):
		return fmt.Errorf("cannot add partition %d to topic %s, which has %d partitions", r.Partition, t.Name, len(t.Partitions))
	case n == len(t.Partitions):
		p.Remote = nil
		if e.tiered(t.Name) {
			p.Remote = &RemoteLog{Enabled: true}
			e.remote.add(p.Remote, 1)
		}
		t.Partitions = append(t.Partitions, &p)
		e.partitions++
	default:
		if old := t.Partitions[n]; p.LeaderEpoch < old.LeaderEpoch {
			return fmt.Errorf("leader epoch of %s-%d would decrease from %d to %d", t.Name, r.Partition, old.LeaderEpoch,
				p.LeaderEpoch)
		}
		e.recordUncleanElection(t.Partitions[n], r)
		p.Remote = t.Partitions[n].Remote
		t.Partitions[n] = &p
	}
	e.changed = append(e.changed, changedPartition{r.TopicID, r.Partition})
	return nil
}

func (e *imageEdit) removeTopic(id TopicID) error {
	t, ok := e.byID.Get(shardOfID(id), id)
	if !ok {
		return fmt.Errorf("unknown topic ID %x", id)
	}
	e.byName.Remove(ShardOfString(t.Name), t.Name)
	e.byID.Remove(shardOfID(id), id)
	e.partitions -= len(t.Partitions)
	for _, p := range t.Partitions {
		e.remote.add(p.Remote, -1)
	}
	e.recordTieredDeletion(t)
	delete(e.fresh, id)
	e.configs.remove(uncleanEpochsOf(id))
	e.configs.remove(lossesOf(id))
	e.configs.remove(wantedReplicasOf(id))
	e.configs.remove(ConfigResource{Type: ResourceTopic, Name: t.Name})
	if key, ok := collisionKey(t.Name); ok {
		names, _ := e.colliding.Get(ShardOfString(key), key)
		names = slices.DeleteFunc(slices.Clone(names), func(n string) bool { return n == t.Name })
		if len(names) == 0 {
			e.colliding.Remove(ShardOfString(key), key)
		} else {
			e.colliding.Set(ShardOfString(key), key, names)
		}
	}
	if old := e.old.TopicByID(id); old != nil {
		e.deleted = append(e.deleted, old)
	}
	return nil
}

func (e *imageEdit) setConfig(r ConfigRecord) {
	_, set := e.configs.texts(r.Resource)[r.Key]
	if !set && r.Value == nil {
		return
	}
	if r.Resource.is(resourceACL) && set != (r.Value != nil) {
		if set {
			e.acls--
		} else {
			e.acls++
		}
	}
	e.configs.set(r)
}

func (e *imageEdit) delta(img *Image) Delta {
	d := Delta{DeletedTopics: e.deleted, Features: e.features != nil}
	for _, id := range e.created {
		if t := img.TopicByID(id); t != nil {
			d.CreatedTopics = append(d.CreatedTopics, t)
		}
	}
	var seen map[changedPartition]bool
	if len(e.changed) > 1 {
		seen = make(map[changedPartition]bool, len(e.changed))
	}
	for _, c := range e.changed {
		t := img.TopicByID(c.id)
		if t == nil || seen[c] {
			continue
		}
		if seen != nil {
			seen[c] = true
		}
		change := PartitionChange{Topic: t, Partition: c.partition, New: t.Partitions[c.partition]}
		if old := e.old.TopicByID(c.id); old != nil && int(c.partition) < len(old.Partitions) {
			change.Old = old.Partitions[c.partition]
		}
		d.Partitions = append(d.Partitions, change)
	}
	for _, r := range e.configs.changed {
		if r.Type == ResourceTopic && img.Topic(r.Name) == nil {
			continue
		}
		d.Configs = append(d.Configs, r)
	}
	slices.Sort(e.changedBrokers)
	d.Brokers = slices.Compact(e.changedBrokers)
	return d
}

// Records returns the records that build this image from an empty one. The result is deterministic.
func (i *Image) Records() []Record {
	records := make([]Record, 0, 16+i.NumTopics()+i.NumPartitions())
	if i.ClusterID != "" {
		records = append(records, ClusterRecord{i.ClusterID})
	}
	for _, name := range slices.Sorted(maps.Keys(i.features)) {
		records = append(records, FeatureRecord{Name: name, Level: i.features[name]})
	}
	for _, b := range i.Brokers() {
		records = append(records, BrokerRecord{*b})
	}
	if i.NextProducerID != 0 {
		records = append(records, ProducerIDsRecord{i.NextProducerID})
	}
	for _, name := range i.TopicNames() {
		t := i.Topic(name)
		records = append(records, TopicRecord{Name: t.Name, ID: t.ID})
		for n, p := range t.Partitions {
			r := PartitionRecord{TopicID: t.ID, Partition: int32(n), PartitionInfo: *p}
			r.Remote = nil
			records = append(records, r)
		}
	}
	for _, r := range i.Resources() {
		settings := i.Configs(r)
		for _, key := range slices.Sorted(maps.Keys(settings)) {
			value := settings[key]
			records = append(records, ConfigRecord{Resource: r, Key: key, Value: &value})
		}
	}
	return i.appendRemoteLogRecords(records)
}

// FullDelta returns the delta from an empty image to this one.
func (i *Image) FullDelta() Delta {
	d := Delta{Features: len(i.features) > 0}
	d.Partitions = slices.Grow(d.Partitions, i.NumPartitions())
	for _, name := range i.TopicNames() {
		t := i.Topic(name)
		d.CreatedTopics = append(d.CreatedTopics, t)
		for n, p := range t.Partitions {
			d.Partitions = append(d.Partitions, PartitionChange{Topic: t, Partition: int32(n), New: p})
		}
	}
	d.Configs = i.Resources()
	for _, b := range i.Brokers() {
		d.Brokers = append(d.Brokers, b.ID)
	}
	return d
}

// Resources lists all resources with dynamic configs, in a fixed order.
func (i *Image) Resources() []ConfigResource {
	resources := slices.AppendSeq(make([]ConfigResource, 0, i.NumConfigResources()), i.configs.resources())
	slices.SortFunc(resources, func(a, b ConfigResource) int {
		return cmp.Or(cmp.Compare(a.Type, b.Type), cmp.Compare(a.Name, b.Name))
	})
	return resources
}

package metadata

import (
	"maps"
	"reflect"
	"slices"
)

// Since returns the delta from an older image to this one. It is used after loading a snapshot, when the records in
// between aren't available.
func (i *Image) Since(old *Image) Delta {
	if old.ClusterID == "" && old.NumTopics() == 0 && len(old.brokers) == 0 {
		return i.FullDelta()
	}
	d := Delta{Features: !maps.Equal(old.features, i.features)}
	for _, name := range old.TopicNames() {
		if t := old.Topic(name); i.TopicByID(t.ID) == nil {
			d.DeletedTopics = append(d.DeletedTopics, t)
		}
	}
	for _, name := range i.TopicNames() {
		t := i.Topic(name)
		before := old.TopicByID(t.ID)
		if before == t {
			continue
		}
		if before == nil {
			before = &TopicInfo{}
			d.CreatedTopics = append(d.CreatedTopics, t)
		}
		for n, p := range t.Partitions {
			c := PartitionChange{Topic: t, Partition: int32(n), New: p}
			if n < len(before.Partitions) {
				c.Old = before.Partitions[n]
			}
			if c.Old == nil || !reflect.DeepEqual(c.Old, p) {
				d.Partitions = append(d.Partitions, c)
			}
		}
	}
	resources := map[ConfigResource]bool{}
	for _, r := range append(old.Resources(), i.Resources()...) {
		if !resources[r] && !maps.Equal(old.Configs(r), i.Configs(r)) && (r.Type != ResourceTopic || i.Topic(r.Name) != nil) {
			d.Configs = append(d.Configs, r)
		}
		resources[r] = true
	}
	ids := slices.Collect(maps.Keys(i.brokers))
	ids = slices.AppendSeq(ids, maps.Keys(old.brokers))
	slices.Sort(ids)
	for _, id := range slices.Compact(ids) {
		if !reflect.DeepEqual(old.brokers[id], i.brokers[id]) {
			d.Brokers = append(d.Brokers, id)
		}
	}
	return d
}

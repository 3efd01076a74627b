package tier

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/base/text"
	"github.com/kbroker/kbroker/internal/config"
)

// forecast tells which records an action would expose to this cluster's retention and earlier deletions. After a
// rollback or a restore, those may be outdated. Its methods are pure, and return the reasons to require --drop-expired.
type forecast struct {
	*findings
	static    *config.Static
	nodeID    int32
	nowMillis int64
	// leaders has the state of the partitions that this broker leads.
	leaders map[partitionID]*snapshot
}

// ofReattachment applies to the findings after the objects were reattached.
func (c forecast) ofReattachment() []string {
	if !c.awaitsResumption() {
		return nil
	}
	return append(c.expiring(everyLog), describeDeleted(c.unconfirmedGarbage(), c.topicName)...)
}

func (c forecast) ofDiscard() []string {
	if !c.awaitsResumption() && len(c.disputed)+len(c.conflicting) == 0 {
		return nil
	}
	problems := c.expiring(everyLog)
	for _, id := range c.topics() {
		if d := c.descriptions[id]; d != nil && !knowsClaim(c.img, d.Claim) {
			problems = append(problems, c.shortened(c.img.RemoteStoreID(), d)...)
		}
	}
	return problems
}

// ofTakeOver is given the descriptions that other clusters have of this cluster's topics, by store ID, and the
// objects whose records this cluster has deleted, in the directories that it doesn't own yet.
func (c forecast) ofTakeOver(others map[string][]*description, released []metadata.RemoteKey) []string {
	var garbage []metadata.RemoteKey
	affects := func(r *metadata.RemoteLog) bool {
		return slices.ContainsFunc(r.From(0), func(s metadata.RemoteSegment) bool { return !owns(c.img, s) })
	}
	if len(c.marks) > 0 { // they have suspended all deletions
		affects, garbage = everyLog, c.unconfirmedGarbage()
	}
	garbage = append(garbage, released...)
	affected := map[metadata.TopicID]bool{}
	for _, k := range garbage {
		affected[k.Topic] = true
	}
	for t := range c.img.Topics() {
		for _, p := range t.Partitions {
			affected[t.ID] = affected[t.ID] || affects(p.Remote)
		}
	}
	problems := c.expiring(affects)
	names := map[metadata.TopicID]string{} // this cluster has forgotten those of deleted topics
	for _, dir := range slices.Sorted(maps.Keys(others)) {
		for _, d := range others[dir] {
			if affected[d.id] && d.Tiered {
				names[d.id] = d.Name
				problems = append(problems, c.shortened(dir, d)...)
			}
		}
	}
	nameOf := func(id metadata.TopicID) string { return cmp.Or(names[id], c.topicName(id)) }
	return append(problems, describeDeleted(garbage, nameOf)...)
}

func everyLog(*metadata.RemoteLog) bool { return true }

// expiring lists the records that retention would delete at once. The store may never have learned of a longer
// retention.
func (c forecast) expiring(affects func(*metadata.RemoteLog) bool) (problems []string) {
	for _, name := range c.img.TopicNames() {
		t := c.img.Topic(name)
		if !t.Partitions[0].Remote.Active() {
			continue
		}
		cfg := metadata.LogConfig(c.img.Layers(c.static, c.nodeID, name))
		var ranges []string
		for n, info := range t.Partitions {
			s := &snapshot{config: cfg, remote: info.Remote}
			if led := c.leaders[partitionID{topic: t.ID, partition: int32(n)}]; led != nil {
				s.local = led.local
				s.highWatermark = led.highWatermark
			}
			if start, _ := s.retainedStart(c.nowMillis); start > info.Remote.Start && affects(info.Remote) {
				ranges = append(ranges, fmt.Sprintf("%d to %d of partition %d", info.Remote.Start, start-1, n))
			}
		}
		if len(ranges) > 0 {
			problems = append(problems, fmt.Sprintf("%s: retention.ms=%d and retention.bytes=%d, which may be outdated, "+
				"would delete offsets %s. Raise them and run the command again, or pass --drop-expired", name,
				cfg.RetentionMillis, cfg.RetentionBytes, text.Some(ranges, 4)))
		}
	}
	return problems
}

// shortened lists the configs with which a description in the directory dir retains more than this cluster.
func (c forecast) shortened(dir string, d *description) (problems []string) {
	t := c.img.TopicByID(d.id)
	if t == nil {
		return nil
	}
	layers := c.img.Layers(c.static, c.nodeID, t.Name)
	for _, name := range retentionConfigs() {
		if value, ok := d.Retention[name]; ok && retainsMore(name, value, layers) {
			problems = append(problems, fmt.Sprintf("%s: its description in the directory %s has %s=%s, which retains more "+
				"than this cluster's %[3]s=%[5]s. Set that value and run the command again, or pass --drop-expired", t.Name,
				dir, name, value, effective(layers, name)))
		}
	}
	return problems
}

// unconfirmedGarbage returns the objects whose records this cluster has deleted, unless the other history has too.
func (c forecast) unconfirmedGarbage() []metadata.RemoteKey {
	superseded := setOf(c.superseded) // describeFindings lists these
	return slices.DeleteFunc(slices.Clone(c.garbage), func(k metadata.RemoteKey) bool {
		d, p := c.descriptions[k.Topic], partitionOf(c.img, k)
		deletedByBoth := d != nil && d.showsDeletionOf(k)
		failedUpload := p != nil && p.Remote.Active() && k.Segment.End > p.Remote.Start
		return superseded[k] || deletedByBoth || failedUpload
	})
}

// showsDeletionOf reports whether the described cluster has deleted an object's records.
func (d *description) showsDeletionOf(k metadata.RemoteKey) bool {
	if !d.Tiered {
		return true
	}
	return int(k.Partition) < len(d.Partitions) && k.Segment.End <= d.Partitions[k.Partition].Start
}

// describeDeleted lists objects whose offsets or topic this cluster has deleted.
func describeDeleted(garbage []metadata.RemoteKey, nameOf func(metadata.TopicID) string) (problems []string) {
	eachPartition(garbage, func(k metadata.RemoteKey, objects string) {
		problems = append(problems, fmt.Sprintf("%s-%d: a deletion in this cluster covers %s, which may have records that "+
			"it never had, or that an outdated retention has expired. Pass --drop-expired to delete them. %s",
			nameOf(k.Topic), k.Partition, objects, restoreAdvice))
	})
	return problems
}

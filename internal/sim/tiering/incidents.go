package tiering

import (
	"fmt"
	"maps"
	"strings"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/tier"
)

// maxTruncated is the number of metadata changes that a truncation discards at most.
const maxTruncated = 40

// truncateMetadata restarts a standalone broker with its logs and an earlier state of its metadata.
func (c *cluster) truncateMetadata() {
	s, b := c.sim, c.brokers[0]
	if len(c.earlier) == 0 || c.unresolved {
		return
	}
	n := len(c.earlier) - 1 - s.Rand.IntN(min(len(c.earlier), maxTruncated))
	before, after := c.image, c.earlier[n]
	if after.RemoteStoreID() == "" { // the broker would start a new directory, and leave the old one to a restore
		return
	}
	s.note("%s loses its metadata after index %d", c.name, after.Index)
	s.stats.Truncations++
	b.halt()
	c.image, c.earlier, c.unresolved, s.copy = after, c.earlier[:n], true, nil
	for _, name := range before.TopicNames() {
		info := before.Partition(name, 0)
		if after.Topic(name) != nil {
			// The log has the later leader epochs.
			c.change(name, func(p *metadata.PartitionInfo) { p.LeaderEpoch = info.LeaderEpoch })
			continue
		}
		// The log becomes a stray directory, so only the copied records can return.
		maps.DeleteFunc(c.topics[before.Topic(name).ID].values, func(offset int64, _ string) bool {
			return offset >= info.Remote.End
		})
	}
	c.recoverBrokers()
}

// allIntact reports whether all replicas of a topic are running and in sync, and have all its uncopied records.
func (c *cluster) allIntact(name string) bool {
	info := c.info(name)
	for _, b := range c.brokers {
		if h := b.process.replica(name); h == nil || len(h.damaged) > 0 || h.start > info.Remote.Next() {
			return false
		}
	}
	return len(info.ISR) == len(c.brokers) && info.Remote.Active() && !c.unresolved
}

// loseSegment removes an uncopied segment from one replica, and makes that replica the leader.
func (c *cluster) loseSegment() {
	s, name, b := c.sim, c.anyTopic(), pick(c.sim, c.brokers)
	if name == "" || !c.allIntact(name) {
		return
	}
	l := b.process.replica(name).OpenedLog()
	segments := must(l.SegmentsFrom(c.info(name).Remote.Next()))
	if len(segments) < 3 {
		return
	}
	lost := segments[1]
	s.note("%v loses offsets %d to %d of %s", b, lost.Base, lost.End-1, name)
	s.stats.LostSegments++
	check(l.SyncClosed())
	b.kill()
	for _, e := range must(b.disk.ReadDir(logDir(name))) {
		ofSegment := strings.HasPrefix(e.Name(), fmt.Sprintf("%020d.", lost.Base))
		isManifest := strings.HasPrefix(e.Name(), "segment-manifest")
		if ofSegment || (isManifest && s.HideDamage) {
			check(b.disk.Remove(logDir(name) + "/" + e.Name()))
		}
	}
	c.recoverBrokers()
	if len(c.info(name).ISR) == len(c.brokers) {
		c.makeLeader(name, b.id)
	}
}

// shortenReplica leaves a follower with less of the log than the leader, and enables tiering afresh. The follower may
// then become the leader.
func (c *cluster) shortenReplica() {
	s, name, b := c.sim, c.anyTopic(), pick(c.sim, c.brokers)
	if name == "" || !c.allIntact(name) || b.id == c.info(name).Leader {
		return
	}
	c.toggleTiering(name)
	h := b.process.replica(name)
	_, _, err := h.OpenedLog().DropOldest(nowMillis(), h.HighWatermark(), 2+s.Rand.IntN(3)) // as its retention would
	check(err)
	h.remember(h.OpenedLog())
	s.note("%v starts %s at offset %d", b, name, h.start)
	c.replicate(name)
	c.toggleTiering(name)
	if s.Chance(0.5) {
		c.brokers[c.info(name).Leader-1].step(tier.TaskRound)
	}
	if len(c.info(name).ISR) == len(c.brokers) {
		c.makeLeader(name, b.id)
	}
}

package tiering

import (
	"maps"
	"slices"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/tier"
	"github.com/kbroker/kbroker/cluster/tier/object"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
)

const maxObjectBytes = 1 << 20

func addValues(values map[int64]string, batches []byte) {
	for len(batches) > 0 {
		h := must(batch.ParseHeader(batches))
		check(batch.EachRecord(batches[:h.Size()], maxObjectBytes, func(_ int, r batch.Record) error {
			values[h.BaseOffset+int64(r.OffsetDelta)] = string(r.Value)
			return nil
		}))
		batches = batches[h.Size():]
	}
}

// batches returns the batches that an object really has. It returns false if the object is missing or corrupt.
func (st *store) batches(key string, s metadata.RemoteSegment) ([]byte, bool) {
	data, err := st.objects.Get(st.s.ctx, key, maxObjectBytes)
	if err != nil {
		return nil, false
	}
	s.ObjectBytes = int64(len(data))
	footer, err := object.ReadFooter(st.s.ctx, &st.objects, key, s)
	if err != nil {
		return nil, false
	}
	return data[:footer.Bytes], true
}

// read is like batches, but returns the records by offset.
func (st *store) read(key string, s metadata.RemoteSegment) (map[int64]string, bool) {
	batches, ok := st.batches(key, s)
	values := map[int64]string{}
	addValues(values, batches)
	return values, ok
}

func (st *store) segments(storeID string) (keys []string) {
	if storeID == "" {
		return nil
	}
	for _, o := range must(st.objects.List(st.s.ctx, storeID)) {
		if isSegment(o.Name) {
			keys = append(keys, storeID+"/"+o.Name)
		}
	}
	return keys
}

func (c *cluster) key(id metadata.TopicID, s metadata.RemoteSegment) string {
	return s.Key(c.image.RemoteStoreID(), id, 0)
}

func (c *cluster) remote(id metadata.TopicID) *metadata.RemoteLog {
	if t := c.image.TopicByID(id); t != nil {
		return t.Partitions[0].Remote
	}
	return nil
}

func (c *cluster) lists(key string) bool {
	k, ok := metadata.ParseRemoteKey(c.image.RemoteStoreID(), key)
	return ok && slices.ContainsFunc(c.remote(k.Topic).From(0), func(s metadata.RemoteSegment) bool {
		return c.key(k.Topic, s) == key
	})
}

// remoteValue returns the record that the cluster's listed objects have at an offset, or "". expired is set if its
// object was deleted on another history's decision, before this one started.
func (c *cluster) remoteValue(id metadata.TopicID, offset int64) (value string, expired bool) {
	from := c.remote(id).From(offset)
	if len(from) == 0 {
		return "", false
	}
	key := c.key(id, from[0])
	values, _ := c.sim.store.read(key, from[0])
	return values[offset], c.sim.store.deleted[key]
}

func (c *cluster) checkCommit(id metadata.TopicID, segments []metadata.RemoteSegment) {
	for _, s := range segments {
		key := c.key(id, s)
		if _, ok := c.sim.store.read(key, s); !ok {
			c.sim.violate("Confirmed", "%s commits %s, which is missing or corrupt", c.name, key)
		}
		c.sim.store.committed[key] = true
		c.sim.stats.Commits++
	}
}

// expectAttached adds the reattached records to what the users expect. They must not replace any.
func (c *cluster) expectAttached(op metadata.AttachRemoteLogs) {
	if c.topics[op.TopicID] == nil {
		c.topics[op.TopicID] = &topic{values: map[int64]string{}}
	}
	t := c.topics[op.TopicID]
	for _, l := range op.Logs {
		c.checkCommit(op.TopicID, l.Segments)
		t.start = max(t.start, l.Start)
		for _, s := range l.Segments {
			values, _ := c.sim.store.read(c.key(op.TopicID, s), s)
			for _, offset := range slices.Sorted(maps.Keys(values)) {
				if old := t.values[offset]; old != "" && old != values[offset] {
					c.sim.violate("Records", "%s replaces %s at offset %d of %s", c.name, old, offset, op.Name)
				}
				t.values[offset] = values[offset]
			}
		}
	}
}

// checkDeletion checks the rule for the deletion of an object.
func (c *cluster) checkDeletion(key string) {
	s := c.sim
	k, _ := metadata.ParseRemoteKey(c.image.RemoteStoreID(), key)
	values, exists := s.store.read(key, k.Segment)
	if !exists || !s.store.committed[key] {
		return
	}
	s.stats.ObjectsDeleted++
	s.store.deleted[key] = true

	t := c.topics[k.Topic]
	obsolete := t != nil && (t.deleted || k.Segment.Version < t.version)
	decided := c.discarded[key] || obsolete
	for _, offset := range slices.Sorted(maps.Keys(values)) {
		held, _ := c.remoteValue(k.Topic, offset)
		retained := t == nil || offset >= t.start
		losesValue := !decided && held != values[offset]
		if retained && (c.lists(key) || losesValue) {
			s.violate("Evidence", "%s deletes %s, which has offset %d", c.name, key, offset)
			return
		}
	}
	for _, other := range s.running {
		if other != c && other.undisturbed && other.lists(key) && other.brokers[0].process.manager.Verified() {
			s.violate("Shared", "%s deletes %s, which %s lists", c.name, key, other.name)
		}
	}
}

// checkLocalDeletions checks the rule for the records that this broker has deleted since the last call.
func (p *process) checkLocalDeletions() {
	if p == nil || p.dead {
		return
	}
	c := p.broker.cluster
	for _, h := range p.hosted {
		t, l := c.topics[h.TopicID()], h.OpenedLog()
		for offset := max(h.start, t.start); offset < min(h.end, l.LogStartOffset()); offset++ {
			lacked := slices.ContainsFunc(h.damaged, func(r storage.OffsetRange) bool {
				return r.Start <= offset && offset < r.End
			})
			p.sim.stats.LocalDeletions++
			if held, expired := c.remoteValue(h.TopicID(), offset); held != t.values[offset] && !lacked && !expired {
				p.sim.violate("LocalCopy", "%v deletes offset %d of %v, which no listed object has", p.broker, offset, h.Name())
				break
			}
		}
		h.remember(l)
	}
}

func (c *cluster) checkRecords() {
	byNumber := func(a, b metadata.TopicID) int { return int(a[0]) - int(b[0]) }
	for _, id := range slices.SortedFunc(maps.Keys(c.topics), byNumber) {
		t := c.topics[id]
		for _, offset := range slices.Sorted(maps.Keys(t.values)) {
			if t.deleted || offset < t.start {
				continue
			}
			if got, expired := c.value(id, offset); got != t.values[offset] && !expired {
				c.sim.violate("Records", "%s has %q at offset %d of topic %d, not %s", c.name, got, offset, id[0], t.values[offset])
				break
			}
		}
	}
}

// value returns the record that a consumer gets at an offset, or "".
func (c *cluster) value(id metadata.TopicID, offset int64) (value string, expired bool) {
	t := c.image.TopicByID(id)
	if t == nil {
		return "", false
	}
	leader := c.leader(t.Name)
	if start, _, _ := leader.Offsets(); offset < start {
		return "", false
	}
	if offset < leader.LocalLogStartOffset() {
		return c.remoteValue(id, offset)
	}
	values := map[int64]string{}
	if records, err := leader.OpenedLog().Read(offset, offset+1, 1, true); err == nil {
		addValues(values, must(metadata.AppendRecords(nil, records)))
	}
	return values[offset], false
}

func (c *cluster) checkSettled() {
	for _, b := range c.brokers {
		if err := b.process.manager.Status().Err; err != nil {
			c.sim.violate("Settles", "%v reports: %v", b, err)
		}
	}
	for _, key := range c.sim.store.segments(c.image.RemoteStoreID()) {
		if !c.lists(key) {
			c.sim.violate("Settles", "%s is left over", key)
		}
	}
}

// checkRestore compares what a restore would find in the store with the metadata.
func (c *cluster) checkRestore() {
	s, storeID := c.sim, c.image.RemoteStoreID()
	if storeID == "" {
		return
	}
	found, err := tier.Recover(s.ctx, &s.store.objects, storeID, nil)
	if err != nil || len(found.Losses) > 0 {
		s.violate("Restore", "%v, %+v", err, found)
		return
	}
	for _, t := range found.Topics {
		if !c.remote(t.ID).Active() && len(t.Logs[0].Segments) > 0 {
			s.violate("Restore", "%s returns", t.Name)
		}
	}
	for _, name := range c.image.TopicNames() {
		t := c.image.Topic(name)
		want := slices.DeleteFunc(slices.Clone(c.remote(t.ID).From(0)), func(seg metadata.RemoteSegment) bool {
			_, stored := s.store.read(c.key(t.ID, seg), seg)
			return !stored
		})
		var got tier.RecoveredLog
		if i := slices.IndexFunc(found.Topics, func(r *tier.RecoveredTopic) bool { return r.ID == t.ID }); i >= 0 {
			got = found.Topics[i].Logs[0]
		}
		s.stats.RestoredSegments += len(got.Segments)
		same := slices.EqualFunc(got.Segments, want, func(a, b metadata.RemoteSegment) bool {
			return c.key(t.ID, a) == c.key(t.ID, b) && a.Bytes == b.Bytes && a.MaxTimestamp == b.MaxTimestamp
		})
		complete := len(want) == len(c.remote(t.ID).From(0))
		wrongLosses := complete != (len(got.Losses) == 0)
		wrongStart := complete && len(want) > 0 && got.Start != c.remote(t.ID).Start
		if !same || wrongLosses || wrongStart {
			s.violate("Restore", "%s is restored as %+v, but has %+v", name, got, c.remote(t.ID))
		}
	}
}

package tiering

import (
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/cluster/tier"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/vfs"
)

const maxTopics = 3

// cluster is one history of a cluster: its metadata, its brokers, and what its users expect.
type cluster struct {
	sim     *simulation
	name    string
	static  *config.Static
	brokers []*broker
	image   *metadata.Image
	// earlier are the images to which the metadata log can be truncated.
	earlier []*metadata.Image
	// topics has every topic of this history, including the deleted ones.
	topics map[metadata.TopicID]*topic
	// discarded are the objects whose deletion an operator has allowed.
	discarded map[string]bool
	// unresolved is set from a rollback or the start of a clone until the operator has acted.
	unresolved bool
	// undisturbed is set while no broker has been killed since a clone of this cluster started.
	undisturbed bool
}

// topic is what the users of a cluster expect of a topic.
type topic struct {
	// values are the acknowledged records, by offset.
	values map[int64]string
	// start is the offset below which the deletion of records was decided.
	start int64
	// version is the version of the remote log below which disabling has deleted the objects.
	version int64
	deleted bool
}

func newCluster(s *simulation, brokers int) *cluster {
	c := &cluster{sim: s, name: "c0", image: &metadata.Image{}, topics: map[metadata.TopicID]*topic{},
		discarded: map[string]bool{}, static: must(config.NewStatic(
			config.Setting{Name: "remote.log.manager.task.interval.ms", Value: strconv.FormatInt(interval.Milliseconds(), 10)},
			config.Setting{Name: "log.segment.delete.delay.ms", Value: "0"}))}
	c.commit(metadata.ClusterRecord{ClusterID: "sim"})
	for id := range int32(brokers) {
		c.brokers = append(c.brokers, &broker{id: id + 1, cluster: c, disk: vfs.NewMem(vfs.MemOptions{})})
	}
	c.recoverBrokers()
	return c
}

// clone returns a stopped copy of the cluster.
func (c *cluster) clone() *cluster {
	c.sim.clusters++
	other := &cluster{sim: c.sim, name: fmt.Sprint("c", c.sim.clusters), static: c.static, image: c.image,
		topics: map[metadata.TopicID]*topic{}, discarded: maps.Clone(c.discarded)}
	for id, t := range c.topics {
		copied := *t
		copied.values = maps.Clone(t.values)
		other.topics[id] = &copied
	}
	for _, b := range c.brokers {
		other.brokers = append(other.brokers, &broker{id: b.id, cluster: other, disk: b.disk.Clone()})
	}
	return other
}

func (c *cluster) stop() {
	c.sim.note("%s stops for good", c.name)
	for _, b := range c.brokers {
		b.halt()
	}
}

func (c *cluster) commit(records ...metadata.Record) {
	img, delta, err := c.image.Apply(c.image.Index+1, records)
	check(err)
	c.earlier, c.image = append(c.earlier, c.image), img
	for _, b := range c.brokers {
		if b.process != nil {
			b.process.apply(delta, img)
		}
	}
}

// decide is the controller.
func (c *cluster) decide(op metadata.Operation) error {
	d, err := op.Decide(c.image, metadata.Env{NowMillis: nowMillis(), NodeID: 1, Static: c.static})
	if err != nil || len(d.Records) == 0 {
		return err
	}
	switch op := op.(type) {
	case metadata.AppendRemoteSegments:
		c.checkCommit(op.TopicID, op.Segments)
	case metadata.AdvanceRemoteLogStart:
		c.topics[op.TopicID].start = max(c.topics[op.TopicID].start, op.Start)
		// If a truncation lost this decision, the later objects would follow a gap, and only a restore could read them.
		if op.Start > c.remote(op.TopicID).End {
			defer func() { c.earlier = nil }()
		}
	case metadata.AttachRemoteLogs:
		c.expectAttached(op)
	case metadata.HandOverTieredPartition:
		c.sim.stats.HandOvers++
	}
	c.commit(d.Records...)
	return nil
}

func (c *cluster) info(name string) *metadata.PartitionInfo { return c.image.Partition(name, 0) }

// leader returns the leader's replica of a topic, or nil if its broker is down.
func (c *cluster) leader(name string) *hosted {
	return c.brokers[c.info(name).Leader-1].process.replica(name)
}

// change commits a change of a topic's partition, in a new leader epoch.
func (c *cluster) change(name string, edit func(*metadata.PartitionInfo)) {
	info := *c.info(name)
	edit(&info)
	info.LeaderEpoch++
	info.PartitionEpoch++
	c.commit(metadata.PartitionRecord{TopicID: c.image.Topic(name).ID, PartitionInfo: info})
}

func (c *cluster) setConfig(name, key, value string) metadata.Record {
	return metadata.ConfigRecord{Resource: metadata.ConfigResource{Type: metadata.ResourceTopic, Name: name}, Key: key,
		Value: &value}
}

func (c *cluster) createTopic() {
	c.sim.topics++
	name, id := fmt.Sprint("t", c.sim.topics), metadata.TopicID{byte(c.sim.topics), 1}
	var info metadata.PartitionInfo
	for _, b := range c.brokers {
		info.Replicas = append(info.Replicas, b.id)
		if b.process != nil {
			info.ISR = append(info.ISR, b.id)
		}
	}
	if len(info.ISR) == 0 {
		return
	}
	info.Leader = info.ISR[0]
	c.sim.note("%s creates %s", c.name, name)
	c.topics[id] = &topic{values: map[int64]string{}}
	c.commit(metadata.TopicRecord{Name: name, ID: id}, c.setConfig(name, metadata.RemoteStorageEnable, "true"),
		c.setConfig(name, "retention.ms", "-1"), c.setConfig(name, "local.retention.bytes", "1"),
		metadata.PartitionRecord{TopicID: id, PartitionInfo: info})
}

// anyTopic returns the name of a random topic, or "".
func (c *cluster) anyTopic() string {
	if c.image.NumTopics() == 0 {
		return ""
	}
	return pick(c.sim, c.image.TopicNames())
}

func (c *cluster) expected(name string) *topic { return c.topics[c.image.Topic(name).ID] }

// administer creates or deletes a topic, deletes records, or disables or enables tiering.
func (c *cluster) administer() {
	s, name := c.sim, c.anyTopic()
	switch n := s.Rand.IntN(10); {
	case name == "", n < 3 && c.image.NumTopics() < maxTopics:
		c.createTopic()
	case n == 3:
		s.note("%s deletes %s", c.name, name)
		c.expected(name).deleted = true
		c.commit(metadata.RemoveTopicRecord{ID: c.image.Topic(name).ID})
		c.earlier = nil // the topic's logs are gone too
	case n == 4 && !c.unresolved, !c.info(name).Remote.Active():
		c.toggleTiering(name)
	case c.leader(name) != nil:
		before := s.Rand.Int64N(c.leader(name).HighWatermark()/2 + 1)
		s.note("%s deletes the records of %s below %d", c.name, name, before)
		process := c.brokers[c.info(name).Leader-1].process
		_, _ = c.leader(name).DeleteRecords(before) // the leader or the controller may fail
		process.checkLocalDeletions()
	}
}

func (c *cluster) toggleTiering(name string) {
	enable, leader := !c.info(name).Remote.Active(), c.leader(name)
	if leader == nil {
		return
	}
	// Disabling deletes the objects, which may be the last copy of what the leader lacks.
	if damaged := leader.OpenedLog().Integrity().Damaged(); !enable && len(damaged) > 0 &&
		damaged[0].Start < c.info(name).Remote.End {
		return
	}
	c.sim.note("%s sets the tiering of %s to %v", c.name, name, enable)
	c.commit(c.setConfig(name, metadata.RemoteStorageEnable, strconv.FormatBool(enable)))
	t := c.expected(name)
	t.start, t.version = max(t.start, leader.LocalLogStartOffset()), c.info(name).Remote.Version
	c.earlier = nil
}

func (c *cluster) produce() {
	if name := c.anyTopic(); name != "" {
		c.produceTo(name, 0.5)
	}
}

func (c *cluster) produceEverywhere() {
	for _, name := range c.image.TopicNames() {
		c.produceTo(name, 1)
	}
}

// produceTo appends a record to all in-sync replicas. Each then rolls its segment with the given probability.
func (c *cluster) produceTo(name string, rolls float64) {
	s, leader := c.sim, c.leader(name)
	if leader == nil {
		return
	}
	s.values++
	value := fmt.Sprint("v", s.values)
	b := must(batch.Parse(batch.NewBuilder().Append(nowMillis(), nil, []byte(value)).Build()))
	info, err := leader.Append(replica.AppendRequest{Batch: b, Acks: 1})
	if err != nil {
		return
	}
	s.note("%s has %s at offset %d of %s", c.name, value, info.FirstOffset, name)
	c.expected(name).values[info.FirstOffset] = value
	c.replicate(name)
	for _, b := range c.brokers {
		if h := b.process.replica(name); h != nil && s.Chance(rolls) {
			must(h.OpenedLog().RollActive(nowMillis(), 0))
		}
	}
}

// replicate lets all running followers fetch, and makes those that have caught up the ISR.
func (c *cluster) replicate(name string) {
	leader := c.leader(name)
	if leader == nil || leader.Serving() != nil {
		return
	}
	if !c.info(name).Remote.Active() { // without tiering, a log starts where its leader's does
		c.expected(name).start = max(c.expected(name).start, leader.LocalLogStartOffset())
	}
	c.sim.atomically(func() {
		for range 3 { // for the ISR, the high watermark and the followers' copy of it
			var isr []int32
			for _, b := range c.brokers {
				if h := b.process.replica(name); h == leader || (h != nil && b.process.fetch(h, leader)) {
					isr = append(isr, b.id)
				}
			}
			if !slices.Equal(isr, c.info(name).ISR) {
				c.change(name, func(p *metadata.PartitionInfo) { p.ISR = isr })
			}
		}
	})
	c.brokers[c.info(name).Leader-1].process.checkLocalDeletions()
}

func (c *cluster) elect() {
	if name := c.anyTopic(); name != "" {
		c.makeLeader(name, pick(c.sim, c.info(name).ISR))
	}
}

func (c *cluster) makeLeader(name string, id int32) {
	c.sim.note("%s elects %d for %s", c.name, id, name)
	c.change(name, func(p *metadata.PartitionInfo) { p.Leader = id })
	c.replicate(name)
}

// repairReplicas does what the scrubber does: it replaces lost segments with the records of the other replicas, or of
// the object store.
func (c *cluster) repairReplicas() {
	for _, name := range c.image.TopicNames() {
		for _, b := range c.brokers {
			h := b.process.replica(name)
			repairFrom := func(source any, fetch func(storage.OffsetRange) (storage.IntactRecords, error)) {
				if l := h.OpenedLog(); l.Integrity().NeedsRepair() {
					err := l.Repair(storage.RepairRequest{NowMillis: nowMillis(), InSync: true, Fetch: fetch})
					c.sim.note("%v repairs %s from %v: %v", b, name, source, err)
				}
			}
			for _, other := range c.brokers {
				if peer := other.process.replica(name).OpenedLog(); other != b {
					repairFrom(other, func(r storage.OffsetRange) (storage.IntactRecords, error) {
						return peer.ReadIntact(r, maxObjectBytes)
					})
				}
			}
			repairFrom("the store", func(r storage.OffsetRange) (storage.IntactRecords, error) {
				return c.remoteRecords(h.TopicID(), r), nil
			})
		}
	}
}

// remoteRecords returns the wanted batches that the first listed object with any of them has.
func (c *cluster) remoteRecords(id metadata.TopicID, wanted storage.OffsetRange) (found storage.IntactRecords) {
	from := c.remote(id).From(wanted.Start)
	if len(from) == 0 || from[0].Base >= wanted.End {
		return found
	}
	batches, ok := c.sim.store.batches(c.key(id, from[0]), from[0])
	if !ok {
		return found
	}
	found.Covers = storage.OffsetRange{Start: max(wanted.Start, from[0].Base), End: min(wanted.End, from[0].End)}
	for len(batches) > 0 {
		h := must(batch.ParseHeader(batches))
		if found.Covers.Start <= h.BaseOffset && h.BaseOffset < found.Covers.End {
			found.Records = append(found.Records, batches[:h.Size()]...)
		}
		batches = batches[h.Size():]
	}
	return found
}

// fence removes a dead broker from the ISRs, unless it is the last member.
func (c *cluster) fence(b *broker) {
	c.commit(metadata.BrokerRecord{BrokerInfo: metadata.BrokerInfo{ID: b.id, Fenced: true}})
	for _, name := range c.image.TopicNames() {
		if isr := c.info(name).ISR; len(isr) > 1 && slices.Contains(isr, b.id) {
			c.change(name, func(p *metadata.PartitionInfo) {
				p.ISR = slices.DeleteFunc(slices.Clone(isr), func(id int32) bool { return id == b.id })
				if p.Leader == b.id {
					p.Leader = p.ISR[0]
				}
			})
		}
	}
}

// recoverBrokers starts the brokers that are down.
func (c *cluster) recoverBrokers() {
	for _, b := range c.brokers {
		if b.process != nil {
			continue
		}
		c.commit(metadata.BrokerRecord{BrokerInfo: metadata.BrokerInfo{ID: b.id}})
		for _, name := range c.image.TopicNames() {
			if c.info(name).Leader == b.id {
				c.change(name, func(*metadata.PartitionInfo) {})
			}
		}
		b.start()
	}
	for _, name := range c.image.TopicNames() {
		c.replicate(name)
	}
}

// runTasks runs each task once on every broker.
func (c *cluster) runTasks() {
	for task := range tier.NumTasks {
		for _, b := range c.brokers {
			b.step(task)
		}
	}
}

// resolve does what the manual tells an operator to do if kbroker status fails.
func (c *cluster) resolve() {
	s := c.sim
	c.recoverBrokers()
	all := func(action tier.Action) (problems int) {
		for _, b := range c.brokers {
			b.step(tier.TaskTakeOver)
			report, err := b.process.manager.Resolve(s.ctx, action)
			s.note("%v: %s: %q, %v", b, action, report, err)
			problems += len(report.Problems)
			b.process.checkLocalDeletions()
			c.recoverBrokers()
		}
		return problems
	}
	if all(tier.Check) > 0 {
		s.stats.Reattachments++
		all(tier.ReattachAndExpire)
	}
	if all(tier.Check) > 0 {
		s.stats.Discards++
		for _, key := range s.store.segments(c.image.RemoteStoreID()) {
			c.discarded[key] = true
		}
		all(tier.DiscardAndExpire)
		all(tier.AcceptLoss)
	}
	c.unresolved, c.earlier = false, nil
}

package cluster

import (
	"context"
	"errors"
	"slices"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/quorum"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/dirs"
)

// maxConcurrentOpens is the number of logs that are opened concurrently. It may exceed the number of processors, since
// much of the time is spent waiting for the disk.
const maxConcurrentOpens = 8

// hosts reports whether a node has a replica of a partition.
func hosts(info *metadata.PartitionInfo, nodeID int32) bool {
	return slices.Contains(info.Replicas, nodeID)
}

// createInitialPartitions creates the partitions that an image assigns to this node at startup. Their logs are opened
// later.
func (n *Node) createInitialPartitions(img *metadata.Image) {
	n.latest.Store(img)
	n.applying.Store(img)
	if !n.cfg.KeepStrays {
		n.moveStrays(img)
	}
	d := img.FullDelta()
	n.cordon(img)
	n.reconcilePartitions(d, img, false)
	n.updateAwaitingDir(d, img)
	n.image.Store(img)
	n.imageChanged.Broadcast()
	n.subscribeMu.Lock()
	defer n.subscribeMu.Unlock()
	n.imageLoaded = true
	for _, fn := range n.subscribers {
		fn(d, img)
	}
}

// applyChange reconciles this node's partitions with the new image. It must not be called concurrently.
func (n *Node) applyChange(d metadata.Delta, img *metadata.Image) {
	n.applying.Store(img)
	for _, t := range d.DeletedTopics {
		n.removeTopic(t)
	}
	added := n.reconcilePartitions(d, img, true)
	for _, tp := range n.updateAwaitingDir(d, img) {
		if p, err := n.Partition(tp.Topic, tp.Partition); err == nil {
			added = append(added, p)
		}
	}
	n.openNew(added)
	if len(d.Brokers) > 0 {
		n.isr.BrokersChanged()
	}
	n.configure(d, img)
	n.image.Store(img)
	n.imageChanged.Broadcast()
	n.subscribeMu.Lock()
	defer n.subscribeMu.Unlock()
	for _, fn := range n.subscribers {
		fn(d, img)
	}
}

// removeTopic stops the partitions of a deleted topic and deletes their logs. When it returns, the topic name can be
// reused.
func (n *Node) removeTopic(t *metadata.TopicInfo) {
	hosted := metadata.EditShards(*n.hosted.Load())
	h := metadata.ShardOfString(t.Name)
	old, ok := hosted.Get(h, t.Name)
	if !ok {
		return
	}
	hosted.Remove(h, t.Name)
	n.hosted.Store(&hosted.M)
	for _, p := range old.partitions {
		if p == nil {
			continue
		}
		p.Stop(replica.ErrUnknownTopicOrPartition)
		n.remove(p.Name())
	}
}

// reconcilePartitions creates, updates and removes this node's partitions according to the delta. It returns the added
// partitions, whose logs are not open yet. isNew is false at startup, when the delta describes existing partitions.
func (n *Node) reconcilePartitions(d metadata.Delta, img *metadata.Image, isNew bool) (added []*replica.Partition) {
	if len(d.Partitions) == 0 {
		return nil
	}
	hosted := metadata.EditShards(*n.hosted.Load())
	var fresh map[string]*hostedTopic
	var gone []*replica.Partition
	var minISR int
	var of string
	for _, c := range d.Partitions {
		name := c.Topic.Name
		if of != name {
			of, minISR = name, metadata.MinInSyncReplicasOf(n.layers(img, name))
		}
		old, _ := hosted.Get(metadata.ShardOfString(name), name)
		var p *replica.Partition
		if old != nil && int(c.Partition) < len(old.partitions) {
			p = old.partitions[c.Partition]
		}
		switch isReplica := hosts(c.New, n.cfg.NodeID); {
		case p != nil && !isReplica:
			gone = append(gone, p)
		case p != nil:
			p.Update(c.New, minISR)
			continue
		case !isReplica:
			continue
		}
		t := fresh[name]
		if t == nil {
			t = &hostedTopic{id: c.Topic.ID, stats: &replica.TopicStats{}}
			if old != nil {
				t.stats, t.partitions = old.stats, slices.Clone(old.partitions)
			}
			if fresh == nil {
				fresh = map[string]*hostedTopic{}
			}
			fresh[name] = t
			hosted.Set(metadata.ShardOfString(name), name, t)
		}
		if missing := int(c.Partition) + 1 - len(t.partitions); missing > 0 {
			t.partitions = append(t.partitions, make([]*replica.Partition, missing)...)
		}
		if p != nil {
			t.partitions[c.Partition] = nil
			continue
		}
		p = replica.NewPartition(n.host, storage.TopicPartition{Topic: name, Partition: c.Partition}, t.id, c.New, minISR,
			t.stats)
		p.IsNew = isNew
		t.partitions[c.Partition] = p
		added = append(added, p)
	}
	n.hosted.Store(&hosted.M)
	for _, p := range gone {
		n.removeMoved(p, img)
	}
	return added
}

// mayBeLastCopy reports whether a replica that has moved while its broker was away may have records that no other has.
// The leader couldn't check the objects of its tiered records, and an election may have passed it over.
func mayBeLastCopy(img *metadata.Image, topic metadata.TopicID, partition int32, remote *metadata.RemoteLog) bool {
	return !remote.Empty() || img.UncleanEpoch(topic, partition) >= 0 ||
		img.UncomparedEpochs(topic, partition) != metadata.UncomparedEpochs{}
}

// removeMoved removes a replica that has moved to other brokers.
func (n *Node) removeMoved(p *replica.Partition, img *metadata.Image) {
	self := img.Broker(n.cfg.NodeID)
	away := self == nil || !self.Active()
	keep := away && mayBeLastCopy(img, p.TopicID(), p.Name().Partition, p.RemoteLog())
	p.Stop(replica.ErrNotLeader)
	if !keep {
		n.remove(p.Name())
		return
	}
	n.log.Warn("keeping a moved replica in a stray directory, because it may have the last copy of records",
		"partition", p.Name().String())
	if err := n.cfg.Manager.KeepAsStray(p.Name()); err != nil {
		n.log.Error("cannot rename a stray partition directory", "partition", p.Name().String(), "error", err)
	}
}

// remove deletes the log of a replica, which must be stopped.
func (n *Node) remove(tp storage.TopicPartition) {
	if err := n.cfg.Manager.Delete(tp); err != nil {
		n.log.Error("cannot remove the log of a deleted partition", "partition", tp.String(), "error", err)
	}
}

// openNew opens the logs of new partitions. If a log cannot be opened, the partition is offline and its methods return
// the error.
func (n *Node) openNew(added []*replica.Partition) {
	if len(added) == 1 {
		_, _ = added[0].Log() // openFailed logs the error
		return
	}
	var g errgroup.Group
	g.SetLimit(maxConcurrentOpens)
	for _, p := range added {
		g.Go(func() error {
			_, _ = p.Log()
			return nil
		})
	}
	_ = g.Wait()
}

// openAll opens all logs that are still closed after startup. Opening a log needs a deep stack, so each goroutine opens
// many.
func (n *Node) openAll(ctx context.Context) {
	next := make(chan *replica.Partition)
	var workers sync.WaitGroup
	wanted := max(n.cfg.Static.Int("num.recovery.threads.per.data.dir"), maxConcurrentOpens/2)
	for range min(wanted, n.latest.Load().NumPartitions()+1) {
		workers.Go(func() {
			for p := range next {
				if ctx.Err() == nil {
					_, _ = p.Log()
				}
			}
		})
	}
	n.Partitions(func(p *replica.Partition) bool {
		next <- p
		return ctx.Err() == nil
	})
	close(next)
	workers.Wait()
}

// openLog implements replica.Host.Open.
func (n *Node) openLog(p *replica.Partition) (*storage.Log, error) {
	img := n.latest.Load()
	info := img.Partition(p.Name().Topic, p.Name().Partition)
	if n.awaitsDir(p.Name(), info) {
		return nil, replica.ErrDirMissing
	}
	layers := n.layers(img, p.Name().Topic)
	c := logConfig(img, p.Name().Topic, layers)
	l, err := n.cfg.Manager.OpenAs(p.Name(), p.TopicID(), c, dirs.Opening{New: p.IsNew, Canceled: p.Stopped,
		OnlyReplica: info != nil && len(info.Replicas) == 1})
	if err == nil {
		l.SetProducerExpiry(metadata.ProducerExpiryMillis(layers))
		l.Losses().Set(img.LogLosses(p.TopicID(), p.Name().Partition))
	}
	return l, err
}

// logConfig returns the log config of a topic. A mirror topic (one that a cluster link copies from another cluster) has
// no retention of its own: it follows the source topic's log start offset.
func logConfig(img *metadata.Image, topic string, layers config.Layers) storage.LogConfig {
	c := metadata.LogConfig(layers)
	if state, _ := img.MirrorState(topic); state.IsMirror() {
		c.RetentionMillis, c.RetentionBytes, c.Tiering = -1, -1, storage.TieringConfig{}
	}
	return c
}

func (n *Node) layers(img *metadata.Image, topic string) config.Layers {
	return img.Layers(n.cfg.Static, n.cfg.NodeID, topic)
}

// configure applies changed configs to the hosted partitions (rule LOG-15 in docs/contributing/kafka-rules.md).
func (n *Node) configure(d metadata.Delta, img *metadata.Image) {
	if !d.ChangesBrokerSettings(n.cfg.NodeID) {
		mayCompact := false
		for _, r := range d.Configs {
			name := r.Name
			if lossy := img.TopicOfLosses(r); lossy != nil {
				name = lossy.Name
			} else if _, followed := metadata.MirrorTopicOf(r); r.Type != metadata.ResourceTopic && !followed {
				continue
			}
			if t, ok := n.hosted.Load().Get(metadata.ShardOfString(name), name); ok {
				n.configureTopic(img, name, t)
				mayCompact = mayCompact || slices.ContainsFunc(t.partitions, hasRecordsToCompact)
			}
		}
		if mayCompact { // the cleaner then looks at all logs
			n.cleaner.settingsChanged()
		}
		return
	}
	n.cordon(img)
	for name, t := range n.hosted.Load().All() {
		n.configureTopic(img, name, t)
	}
	n.cleaner.settingsChanged()
}

func hasRecordsToCompact(p *replica.Partition) bool {
	return p != nil && p.Cleanable() != nil && p.OpenedLog().Size() > 0
}

func (n *Node) configureTopic(img *metadata.Image, name string, t *hostedTopic) {
	l := n.layers(img, name)
	settings, minISR := replica.LogSettings{Log: logConfig(img, name, l),
		ProducerExpiryMillis: metadata.ProducerExpiryMillis(l)}, metadata.MinInSyncReplicasOf(l)
	for i, p := range t.partitions {
		info := img.Partition(name, int32(i))
		if p == nil || info == nil {
			continue
		}
		settings.Losses = img.LogLosses(t.id, int32(i))
		p.Configure(new(settings))
		p.Update(info, minISR)
	}
}

// openFailed implements replica.Host.OnOpenFailure.
func (n *Node) openFailed(p *replica.Partition, err error) {
	if errors.Is(err, dirs.ErrDirOffline) {
		return // the failure was already logged once for the whole directory
	}
	n.log.Error("cannot open log; the partition is offline until the broker is restarted", "partition", p.Name().String(),
		"error", err)
}

// stopPartitions stops all partitions.
func (n *Node) stopPartitions() {
	n.Partitions(func(p *replica.Partition) bool {
		p.Stop(replica.ErrShuttingDown)
		return true
	})
}

// moveStrays renames the directories of partitions that the metadata does not assign to this node. Such directories
// exist if a crash interrupted their deletion, or if their metadata was lost. The node never opens or deletes them. It
// logs their old and new names. Replicas that have safely moved to other brokers are deleted instead.
func (n *Node) moveStrays(img *metadata.Image) {
	n.cfg.Manager.RenameOrphanedFutures(func(tp storage.TopicPartition, id storage.TopicID) bool {
		t, info := img.Topic(tp.Topic), img.Partition(tp.Topic, tp.Partition)
		return info != nil && hosts(info, n.cfg.NodeID) && (id == t.ID || id == storage.TopicID{})
	})
	var moved []storage.TopicPartition
	for _, stored := range n.cfg.Manager.Existing() {
		if stored.TP.Topic == quorum.MetadataTopic {
			continue
		}
		t := img.Topic(stored.TP.Topic)
		info := img.Partition(stored.TP.Topic, stored.TP.Partition)
		if info != nil && hosts(info, n.cfg.NodeID) && (stored.TopicID == t.ID || stored.TopicID == metadata.TopicID{}) {
			continue
		}
		if n.cfg.Transport != nil && hasSafelyMoved(img, stored) {
			moved = append(moved, stored.TP)
			continue
		}
		if err := n.cfg.Manager.RenameToStray(stored.TP, stored.Dir); err != nil {
			n.log.Error("cannot rename a stray partition directory", "partition", stored.TP.String(), "dir",
				stored.Dir, "error", err)
		}
	}
	for _, tp := range moved { // last, because a stray in another data directory may have had the same name
		n.log.Info("deleting a replica that has moved to other brokers", "partition", tp.String())
		n.remove(tp)
	}
}

// hasSafelyMoved reports whether a log that isn't assigned to this node belongs to a partition whose replicas are all
// in sync, and have lost nothing. An only replica doesn't show that, because its unclean elections aren't recorded.
func hasSafelyMoved(img *metadata.Image, stored dirs.StoredLog) bool {
	id, partition := stored.TopicID, stored.TP.Partition
	info := img.Partition(stored.TP.Topic, partition)
	return info != nil && img.Topic(stored.TP.Topic).ID == id && info.Leader >= 0 && len(info.Replicas) > 1 &&
		len(info.ISR) == len(info.Replicas) && len(img.LogLosses(id, partition)) == 0 &&
		!mayBeLastCopy(img, id, partition, info.Remote)
}

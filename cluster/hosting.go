package cluster

import (
	"context"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/kbroker/kbroker/cluster/hosting"
	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/config"
)

// This file connects hosting.Replicas to the node's goroutines and subscribers.

func (n *Node) newReplicas() *hosting.Replicas {
	return hosting.New(hosting.Config{
		Host: n.host, Manager: n.cfg.Manager, MetadataDir: n.cfg.MetadataDir, Static: n.cfg.Static, Logger: n.log,
		InCluster: n.cfg.Transport != nil, KeepStrays: n.cfg.KeepStrays, Latest: n.latest.Load, OpenLogs: openNew,
	})
}

// createInitialPartitions creates the partitions that an image assigns to this node at startup. Their logs are opened
// later.
func (n *Node) createInitialPartitions(img *metadata.Image) {
	n.latest.Store(img)
	d := img.FullDelta()
	n.replicas.Load(d, img)
	n.publish(d, img)
}

// applyChange reconciles this node's partitions with the new image. It must not be called concurrently.
func (n *Node) applyChange(d metadata.Delta, img *metadata.Image) {
	if mayCompact := n.replicas.Apply(d, img); mayCompact {
		n.cleaner.wake()
	}
	if len(d.Brokers) > 0 {
		n.isr.BrokersChanged()
	}
	n.publish(d, img)
}

// publish makes an image that the partitions reflect the result of Node.Image, and calls the subscribers.
func (n *Node) publish(d metadata.Delta, img *metadata.Image) {
	n.image.Store(img)
	n.imageChanged.Broadcast()

	n.subscribeMu.Lock()
	defer n.subscribeMu.Unlock()
	n.imageLoaded = true
	for _, fn := range n.subscribers {
		fn(d, img)
	}
}

// openNew opens the logs of new partitions. If a log cannot be opened, the partition is offline and its methods return
// the error.
func openNew(added []*replica.Partition) {
	if len(added) == 1 {
		_, _ = added[0].Log() // package hosting logs the error
		return
	}
	var g errgroup.Group
	g.SetLimit(hosting.MaxConcurrentOpens)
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
	wanted := max(n.cfg.Static.Int("num.recovery.threads.per.data.dir"), hosting.MaxConcurrentOpens)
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
	n.disk.requestCheck() // only open logs are measured
}

func (n *Node) layers(img *metadata.Image, topic string) config.Layers {
	return img.Layers(n.cfg.Static, n.cfg.NodeID, topic)
}

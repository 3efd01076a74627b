package cluster

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/cluster/tier"
	"github.com/kbroker/kbroker/internal/base/wake"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/storage"
)

// announceRetry is the backoff after the controller has rejected AnnounceTiering, which older versions don't support.
const announceRetry = time.Second

// setUpTiering creates the tiered storage manager if this node is a broker with an object store.
func (n *Node) setUpTiering() {
	if n.cfg.TieredStore == nil || n.controllerOnly {
		return
	}
	n.tier = tier.New(tier.Config{Node: n, Store: n.cfg.TieredStore, Static: n.cfg.Static, Clock: n.cfg.Clock, Log: n.log,
		Reader: n.host.Remote, Standalone: n.cfg.Transport == nil,
		Dispute: func(ctx context.Context, p *replica.Partition, offsets storage.OffsetRange) error {
			return n.scrubber.Dispute(ctx, p, p.OpenedLog(), offsets)
		}})
	n.host.Tier = n.tier
	n.host.OnRoleChange = func(p *replica.Partition) {
		n.isr.Track(p)
		n.tier.RoleChanged(p)
	}
	n.Subscribe(n.tier.Changed)
	n.Settings().OnChange(func(l config.Layers) {
		n.tier.SetCopyRate(l.Long(config.Broker, "remote.log.manager.copy.max.bytes.per.second"))
	})
}

// SetSchemaSource sets the schema registry of which tiered storage keeps a copy. It must be called before Run.
func (n *Node) SetSchemaSource(source tier.SchemaSource) {
	if n.tier != nil {
		n.tier.SetSchemaSource(source)
	}
}

// startTiering starts the background tasks of tiered storage.
func (n *Node) startTiering(ctx context.Context) {
	if n.tier == nil {
		return
	}
	starting := n.cfg.Clock.Hold()
	n.background.Go(func() { n.tier.Run(ctx, starting.Release) })
	if n.cfg.Transport != nil {
		n.background.Go(func() { n.announceTiering(ctx) })
	}
}

// announceTiering keeps this process registered as supporting tiered storage, until ctx is done.
func (n *Node) announceTiering(ctx context.Context) {
	op := metadata.AnnounceTiering{NodeID: n.cfg.NodeID}
	op.Incarnation, _ = n.Image().Incarnation(op.NodeID) // the node has just registered, so the lookup succeeds
	for {
		err := n.AwaitImage(ctx, func(img *metadata.Image) bool {
			registered, ok := img.Incarnation(op.NodeID)
			return ok && registered == op.Incarnation && !img.SupportsTiering(op.NodeID, op.Incarnation)
		})
		if err != nil {
			return
		}
		if _, err := n.Do(ctx, op); err != nil && !wake.Sleep(ctx, announceRetry) {
			return
		}
	}
}

// checkTieredStore returns an error if there are tiered topics and this broker has no object store. A node that is
// started only to import directories serves no requests, so it needs no store.
func (n *Node) checkTieredStore() error {
	img := n.Image()
	if n.tier != nil || n.controllerOnly || n.cfg.KeepStrays || img.NumTieredPartitions() == 0 {
		return nil
	}
	temporary := n.cfg.Transport == nil && img.TieringState(metadata.TieringOptional) != ""
	if temporary && img.RemoteStoreID() == "" { // all records are local
		return nil
	}
	for _, name := range img.TopicNames() {
		if img.Topic(name).Partitions[0].Remote.Active() {
			return fmt.Errorf("topic %s has remote.storage.enable=true, but this broker has no tiered storage; start it "+
				"with the --tiered-storage location that the cluster has used so far", name)
		}
	}
	return nil
}

// TierStatus returns the state of tiered storage, or false if this node has no object store.
func (n *Node) TierStatus() (tier.Status, bool) {
	if n.tier == nil {
		return tier.Status{}, false
	}
	return n.tier.Status(), true
}

// ResolveTier applies an operator's decision about the contents of the object store.
func (n *Node) ResolveTier(ctx context.Context, action tier.Action) (tier.Report, error) {
	if n.tier == nil {
		return tier.Report{}, errors.New("this node has no tiered storage. Pass the --http address of a broker that " +
			"runs with --tiered-storage")
	}
	return n.tier.Resolve(ctx, action)
}

package broker

import (
	"context"
	"path/filepath"
	"time"

	"github.com/kbroker/kbroker/cluster"
	"github.com/kbroker/kbroker/handlers"
	"github.com/kbroker/kbroker/internal/broker/security"
)

// newHandlers creates the coordinators and the request handlers.
func (b *state) newHandlers() {
	reqCtx, stop := context.WithCancel(context.Background())
	b.stopReqs = stop
	b.newCoordinators(b.membership.dialer())
	b.newShareStates()
	b.newSharePartitions()
	b.newLinks(reqCtx)
	h := &handlers.Handlers{
		NodeID: b.cfg.NodeID, Metadata: b.node, Partitions: partitions{b.node}, Replicas: b.node, Groups: b.groups,
		ConsumerGroups: b.groups, ShareGroups: b.groups, StreamsGroups: b.groups,
		ShareStates: &b.shareStates, ShareCoordinator: b.shareStates.served(),
		SharePartitions: b.sharePartitions.service,
		ProducerIDs:     b.node,
		Transactions:    b.transactions, Admission: b.admission, Markers: b.local,
		Endpoints: b.endpoints, Static: b.cfg.Static, Log: b.loggers.Logger("handlers"), Loggers: b.loggers, Now: time.Now,
		WallMillis:    b.options.Clock.NowMillis,
		ClampReplicas: b.cfg.ClampReplicas, LogDirs: b.logDirs, Quorum: b.node.Quorum, DescribeQuorum: b.node.DescribeQuorum,
		Context: reqCtx, Links: b.links, StaticUsers: b.cfg.Users(),
		Authorizer: security.NewAuthorizer(b.cfg.Static, b.node),
	}
	h.Ingest = b.ingest()
	h.DiskLimit = b.node.DiskLimit()
	if b.membership != nil {
		h.CatchUp = b.node.CatchUp
	}
	if tokens := security.NewTokens(b.cfg.Static, b.node, b.log); tokens != nil {
		b.tokens = tokens.Index
		h.Tokens = tokens.Index
		b.running.Go(func() error { return tokens.RemoveExpired(reqCtx) })
	}
	if b.carryover != nil {
		b.resumeClients(h)
	}
	h.Init()
	b.handlers = h
}

// partitions adapts the node to the handlers' interface.
type partitions struct{ node *cluster.Node }

func (p partitions) Partition(topic string, partition int32) (handlers.Partition, error) {
	found, err := p.node.Partition(topic, partition)
	if err != nil {
		return nil, err
	}
	return found, nil
}

func (b *state) logDirs() []handlers.LogDir {
	var dirs []handlers.LogDir
	moves := b.manager.Moves()
	for _, d := range b.manager.Dirs() {
		dir := handlers.LogDir{Path: filepath.FromSlash(d.Path), TotalBytes: -1, FreeBytes: -1, Err: d.Err,
			Cordoned: d.Cordoned}
		if d.Err == nil {
			dir.TotalBytes, dir.FreeBytes = b.fs.Usage(d.Path)
		}
		for _, mv := range moves {
			if mv.To() == d.Path {
				size, lag := mv.Future()
				tp := mv.Partition()
				dir.Futures = append(dir.Futures, handlers.FutureReplica{Topic: tp.Topic, Partition: tp.Partition, Size: size,
					Lag: lag})
			}
		}
		dirs = append(dirs, dir)
	}
	return dirs
}

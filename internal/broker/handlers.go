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
func (s *state) newHandlers() {
	reqCtx, stop := context.WithCancel(context.Background())
	s.stopReqs = stop
	s.newCoordinators(s.membership.dialer())
	s.newShareStates()
	s.newSharePartitions()
	s.newLinks(reqCtx)
	h := &handlers.Handlers{
		NodeID: s.broker.cfg.NodeID, Metadata: s.node, Partitions: partitions{s.node}, Replicas: s.node, Groups: s.groups,
		ConsumerGroups: s.groups, ShareGroups: s.groups, StreamsGroups: s.groups,
		ShareStates: &s.shareStates, ShareCoordinator: s.shareStates.served(),
		SharePartitions: s.sharePartitions.service,
		ProducerIDs:     s.node,
		Transactions:    s.transactions, Admission: s.admission, Markers: s.local,
		Endpoints: s.broker.endpoints, Static: s.broker.cfg.Static, Log: s.broker.loggers.Logger("handlers"),
		Loggers: s.broker.loggers, Now: time.Now,
		WallMillis:    s.broker.options.Clock.NowMillis,
		ClampReplicas: s.broker.cfg.ClampReplicas, LogDirs: s.logDirs, Quorum: s.node.Quorum,
		DescribeQuorum: s.node.DescribeQuorum,
		Context:        reqCtx, Links: s.links, StaticUsers: s.broker.cfg.Users(),
		Authorizer: security.NewAuthorizer(s.broker.cfg.Static, s.node),
	}
	h.Ingest = s.broker.ingest()
	h.DiskLimit = s.node.DiskLimit()
	if s.membership != nil {
		h.CatchUp = s.node.CatchUp
	}
	if tokens := security.NewTokens(s.broker.cfg.Static, s.node, s.broker.log); tokens != nil {
		s.tokens = tokens.Index
		h.Tokens = tokens.Index
		s.running.Go(func() error { return tokens.RemoveExpired(reqCtx) })
	}
	if s.carryover != nil {
		s.resumeClients(h)
	}
	h.Init()
	s.handlers = h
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

func (s *state) logDirs() []handlers.LogDir {
	var dirs []handlers.LogDir
	moves := s.manager.Moves()
	for _, d := range s.manager.Dirs() {
		dir := handlers.LogDir{Path: filepath.FromSlash(d.Path), TotalBytes: -1, FreeBytes: -1, Err: d.Err,
			Cordoned: d.Cordoned}
		if d.Err == nil {
			dir.TotalBytes, dir.FreeBytes = s.fs.Usage(d.Path)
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

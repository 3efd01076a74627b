package broker

import (
	"context"
	"path/filepath"
	"time"

	"github.com/kbroker/kbroker/cluster"
	"github.com/kbroker/kbroker/handlers"
	"github.com/kbroker/kbroker/internal/broker/security"
	"github.com/kbroker/kbroker/internal/registry"
)

// newHandlers creates the coordinators and the request handlers. The coordinators load their shards later, in serve.
func (s *state) newHandlers() {
	b := s.broker
	requestCtx, stop := context.WithCancel(context.Background())
	s.stopReqs = stop

	s.newCoordinators(s.membership.dialer())
	s.newShareStates()
	s.newSharePartitions()
	s.newLinks(requestCtx)

	h := &handlers.Handlers{
		NodeID:        b.cfg.NodeID,
		Static:        b.cfg.Static,
		ClampReplicas: b.cfg.ClampReplicas,
		Endpoints:     b.endpoints,
		Context:       requestCtx,
		Log:           b.loggers.Logger("handlers"),
		Loggers:       b.loggers,
		Now:           time.Now,
		WallMillis:    b.options.Clock.NowMillis,

		Metadata:       s.node,
		Partitions:     partitions{s.node},
		Replicas:       s.node,
		ProducerIDs:    s.node,
		Quorum:         s.node.Quorum,
		DescribeQuorum: s.node.DescribeQuorum,
		LogDirs:        s.logDirs,
		Links:          s.links,

		Groups:           s.groups,
		ConsumerGroups:   s.groups,
		ShareGroups:      s.groups,
		StreamsGroups:    s.groups,
		ShareStates:      &s.shareStates,
		ShareCoordinator: s.shareStates.served(),
		SharePartitions:  s.sharePartitions.service,
		Transactions:     s.transactions,
		Admission:        s.admission,
		Markers:          s.local,

		StaticUsers: b.cfg.Users(),
		Authorizer:  security.NewAuthorizer(b.cfg.Static, s.node),
		Denials:     b.denials,
		Clients:     &b.clients,
	}
	h.Ingest = b.ingest()
	h.DiskLimit = s.node.DiskLimit()
	h.DeleteRecordsLevel = b.routineLevel() // Kafka Streams purges each repartition topic twice a minute

	if b.cfg.Registry.On {
		h.SchemasTopic = registry.NewTopic(b.cfg.Registry.Topic)
	}
	if s.membership != nil {
		h.CatchUp = s.node.CatchUp
	}
	if tokens := security.NewTokens(b.cfg.Static, s.node, b.log); tokens != nil {
		s.tokens = tokens.Index
		h.Tokens = tokens.Index
		s.running.Go(func() error { return tokens.RemoveExpired(requestCtx) })
	}
	s.resumeClients(h)

	h.Init()
	s.handlers = h
	s.reportIncidents()
}

// reportIncidents passes on to the failure report what isn't visible in Kafka responses.
func (s *state) reportIncidents() {
	b := s.broker
	if !b.isControlled() {
		return
	}
	s.handlers.AutoCreated = b.control.NoteAutoCreated
	s.groups.OnDeparture(b.control.Incidents().NoteDeparture)
	if b.registry.routes != nil {
		b.registry.routes.OnRejectedSchema(b.control.Incidents().NoteRejectedSchema)
	}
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

package broker

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/cluster/interbroker"
	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/handlers"
	"github.com/kbroker/kbroker/internal/base/groups"
	"github.com/kbroker/kbroker/internal/broker/listen"
	"github.com/kbroker/kbroker/internal/clusterlink"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/coord"
	"github.com/kbroker/kbroker/internal/httpapi"
	"github.com/kbroker/kbroker/internal/kafkaclient"
	"github.com/kbroker/kbroker/internal/registry"
	"github.com/kbroker/kbroker/internal/registry/catalog"
	"github.com/kbroker/kbroker/internal/testutil/memnet"
	"github.com/kbroker/kbroker/internal/txncoord"
	"github.com/kbroker/kbroker/wire"
)

const (
	// shadowLink is the name of the link that --follow creates.
	shadowLink = "shadow"
	// linkRequestTimeout is how long a broker of this cluster may take to respond to a request from a cluster link.
	linkRequestTimeout = 10 * time.Second
	// linkConnections is the number of connections from cluster links to each broker. There are several so that an offset
	// commit doesn't delay a ListOffsets request.
	linkConnections = 4
	// linksAddress is the address that cluster links use to send requests to their own broker. It exists only in a private
	// in-memory network.
	linksAddress = "127.0.0.1:9092"
)

// newLinks creates the cluster link service. The service opens no connections until a link exists.
func (s *state) newLinks(ctx context.Context) {
	own := sync.OnceValues(func() (*memnet.Network, error) { return s.serveOwnLinks(ctx) })
	brokers := interbroker.New(interbroker.Config{ClientID: groups.LinkClientID, Timeout: linkRequestTimeout,
		Connections: linkConnections,
		Dial: func(ctx context.Context, node int32) (net.Conn, error) {
			if node != s.broker.cfg.NodeID && s.dial != nil {
				return s.dial(ctx, node)
			}
			network, err := own()
			if err != nil {
				return nil, err
			}
			return network.DialContext(ctx, "tcp", linksAddress)
		}})
	s.clients = append(s.clients, brokers)
	s.links = clusterlink.New(clusterlink.Deps{Node: s.node, Static: s.broker.cfg.Static,
		Log:         s.broker.loggers.Logger("cluster"),
		Coordinator: s.coordinatorOf, Adopt: s.adoptProducer,
		SchemasTopic: s.broker.cfg.Registry.Topic, Schemas: linkSchemas{s.broker},
		AllowedTokenURLs: config.SplitList(string(s.broker.cfg.JavaOptions().Properties[kafkaclient.AllowedURLsProperty])),
		Request: func(ctx context.Context, broker int32, r kmsg.Request) (kmsg.Response, error) {
			type outcome struct {
				resp kmsg.Response
				err  error
			}
			done := make(chan outcome, 1)
			brokers.Request(broker, r, func(resp kmsg.Response, err error) { done <- outcome{resp, err} })
			select {
			case o := <-done:
				return o.resp, o.err
			case <-ctx.Done():
				return nil, ctx.Err()
			}
		}})
}

// linkSchemas gives cluster links access to the schema registry.
type linkSchemas struct{ broker *Broker }

func (s linkSchemas) Read(ctx context.Context, read func(*catalog.Catalog) error) error {
	return s.broker.registry.service.Query(ctx, read)
}

func (s linkSchemas) Write(ctx context.Context, records []catalog.Record) error {
	_, err := s.broker.registry.service.Change(ctx, catalog.Change{Kind: catalog.Replay, Records: records},
		registry.Unrestricted)
	return err
}

// serveOwnLinks accepts in-process connections from this broker's cluster links and treats them as inter-broker
// connections, until ctx is canceled.
func (s *state) serveOwnLinks(ctx context.Context) (*memnet.Network, error) {
	limits, err := s.broker.wireLimits(ctx, config.Layers{Static: s.broker.cfg.Static})
	if err != nil {
		return nil, err
	}
	network := new(memnet.Network)
	l, err := network.Listen(linksAddress)
	if err != nil {
		return nil, err
	}
	server := wire.New(wire.Config{APIs: handlers.WireAPIs(), Handle: s.handlers.Handle, Limits: limits,
		Logger: s.broker.loggers.Logger("wire")})
	s.running.Go(func() error {
		return server.Serve(ctx, []wire.Listener{{Name: listen.InternalName, Net: l, Internal: true}})
	})
	return network, nil
}

// coordinatorOf implements clusterlink.Deps.Coordinator.
func (s *state) coordinatorOf(ctx context.Context, topic, key string) (int32, error) {
	if err := s.handlers.EnsureInternalTopic(ctx, topic); err != nil {
		return -1, err
	}
	t := s.node.Image().Topic(topic)
	if t == nil {
		return -1, kerr.CoordinatorNotAvailable
	}
	return t.Partitions[coord.PartitionFor(key, int32(len(t.Partitions)))].Leader, nil
}

// adoptProducer implements clusterlink.Deps.Adopt.
func (b *state) adoptProducer(ctx context.Context, id string, producerID int64, epoch int16,
	timeoutMillis int32) int16 {
	done := make(chan int16, 1)
	b.transactions.Adopt(txncoord.Owner{TransactionalID: id, Producer: txncoord.Producer{ID: producerID, Epoch: epoch},
		LastEpoch: -1, TimeoutMillis: timeoutMillis}, func(code int16) { done <- code })
	select {
	case code := <-done:
		return code
	case <-ctx.Done():
		return kerr.RequestTimedOut.Code
	}
}

// startLinks runs the stored links, and creates the link for --follow.
func (s *state) startLinks(ctx context.Context) error {
	s.running.Go(func() error { return s.links.Run(s.handlers.Context) })
	f := s.broker.cfg.Follow
	if len(f.From) == 0 {
		return nil
	}
	start := clusterlink.Start{From: f.From, Topics: f.Topics, Exclude: f.Exclude, Since: f.Since, Writable: f.Writable,
		NoGroups: true, NoACLs: true}
	var err error
	if f.File != "" {
		if start.Properties, err = kafkaclient.ReadProperties(f.File); err != nil {
			return fmt.Errorf("--follow-config: %w", err)
		}
	}
	var apiErr *metadata.APIError
	if err = s.links.Keep(ctx, shadowLink, start); errors.As(err, &apiErr) {
		return errors.New("--follow: " + apiErr.Message)
	}
	return err
}

// linkService returns nil until the state exists.
func (b *Broker) linkService() *clusterlink.Service {
	if live := b.live(); live != nil {
		return live.links
	}
	return nil
}

// linksHandler returns the HTTP API of links, or nil if it is disabled.
func (b *Broker) linksHandler() http.Handler {
	if !b.cfg.Follow.Control {
		return nil
	}
	return onFirstRequest(func() http.Handler { return clusterlink.Handler(b.linkService) })
}

func (b *Broker) linkMetrics() *httpapi.Links {
	return &httpapi.Links{Topics: func() (all []httpapi.FollowedTopic) {
		if s := b.linkService(); s != nil {
			for _, m := range s.Measures() {
				all = append(all, httpapi.FollowedTopic(m))
			}
		}
		return all
	}}
}

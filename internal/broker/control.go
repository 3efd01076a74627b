package broker

import (
	"context"

	"github.com/kbroker/kbroker/cluster"
	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/groupcoord"
	"github.com/kbroker/kbroker/internal/control"
	"github.com/kbroker/kbroker/internal/registry"
	"github.com/kbroker/kbroker/internal/registry/serde"
	"github.com/kbroker/kbroker/internal/share"
	"github.com/kbroker/kbroker/internal/share/sharecoord"
	"github.com/kbroker/kbroker/internal/txncoord"
)

// Control returns the control API for tests.
func (b *Broker) Control() *control.Control { return b.control }

// controlledBrokers returns the brokers that the control API manages: only this broker, once it has started.
func (b *Broker) controlledBrokers() []control.Broker {
	if live := b.live(); live != nil {
		return []control.Broker{controlledState{live}}
	}
	return nil
}

// controlledState adapts the broker's state to the interface that package control uses.
type controlledState struct{ *state }

func (s controlledState) Addrs() []string                  { return s.broker.Addrs() }
func (s controlledState) Registry() *registry.Registry     { return s.broker.Registry() }
func (s controlledState) SchemasTopic() string             { return s.broker.cfg.Registry.Topic }
func (s controlledState) Node() *cluster.Node              { return s.node }
func (s controlledState) Groups() *groupcoord.Service      { return s.groups }
func (s controlledState) ShareStates() *sharecoord.Service { return s.shareStates.coordinator }
func (s controlledState) SharePartitions() *share.Service  { return s.sharePartitions.service }
func (s controlledState) Transactions() *txncoord.Service  { return s.transactions }
func (s controlledState) Schemas() serde.Source            { return s.broker.schemas() }

func (s controlledState) MakeOffsetsTopic(ctx context.Context) error {
	return s.handlers.EnsureInternalTopic(ctx, groupcoord.OffsetsTopic)
}

func (s controlledState) BeforeCommit(ctx context.Context, group, topic string) error {
	return s.links.BeforeCommit(ctx, group, topic)
}

func (s controlledState) OffsetsCommitted(group string, topics []string) {
	s.links.OffsetsCommitted(group, topics)
}

// recordRequests passes client requests to the control API's request log, warnings and scenarios, if the API is
// enabled over HTTP or used in Go. It is called at startup and again after each reset or restore.
func (b *Broker) recordRequests(node *cluster.Node) {
	// A broker that restricts clients has the API off by default, but only so that HTTP doesn't bypass the restrictions.
	usedOnlyInGo := b.isControlled() && b.cfg.NoHTTPUsers
	if !b.cfg.Control && !usedOnlyInGo {
		return
	}
	b.control.Intercept(b.server, node)
	j := b.control.Journal()
	node.Subscribe(func(d metadata.Delta, _ *metadata.Image) {
		for _, t := range d.DeletedTopics {
			j.KeepName(t.ID, t.Name)
		}
	})
}

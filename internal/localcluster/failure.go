package localcluster

import (
	"context"

	"github.com/kbroker/kbroker/internal/broker"
)

// Failed returns a channel that is closed when a running broker fails. Stopping or killing a broker is no failure.
func (c *Cluster) Failed() <-chan struct{} { return c.failed.Done() }

// Failure returns the first failure, or nil.
func (c *Cluster) Failure() error { return context.Cause(c.failed) }

// watch reports a failure of the member's broker to the cluster. It returns when the broker has failed or stopped.
func (m *member) watch(b *broker.Broker) {
	<-b.Failed()
	// A broker that is stopped or killed closes that channel too, but is marked as stopping first.
	if m.cluster.Broker(m.id) == b {
		m.cluster.fail(m.named(b.Failure()))
	}
}

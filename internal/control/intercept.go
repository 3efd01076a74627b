package control

import (
	"github.com/kbroker/kbroker/cluster"
	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/control/traffic"
	"github.com/kbroker/kbroker/wire"
)

// Intercept passes a broker's client requests through the request log, the warnings and the scenarios. The first two
// see a response as the client receives it. Intercept must be called again when a reset has replaced the node.
func (c *Control) Intercept(server *wire.Server, node *cluster.Node) {
	c.intercepting.Store(true)
	topics := func(name string, id [16]byte) traffic.Topic {
		if name == "" {
			return trafficTopic(node.Image().TopicByID(id))
		}
		return trafficTopic(node.Image().Topic(name))
	}
	record := c.cfg.Journal.Record(node.NodeID())
	examine := c.warnings.Interceptor(node.NodeID(), topics)
	perturb := c.scenarios.Interceptor(topics)
	all := only(c.cfg.Journal.Wants, record, only(c.warnings.Wants, examine, perturb))
	server.Intercept(wire.ClientSide, all, func(key int16) bool {
		return c.cfg.Journal.Wants(key) || c.warnings.Wants(key) || c.scenarios.Wants(key)
	})
}

// only returns an interceptor that calls outer for the APIs that it wants, and then inner for all.
func only(wants func(key int16) bool, outer, inner wire.Interceptor) wire.Interceptor {
	return func(r *wire.Request, handle func(*wire.Request)) {
		if !wants(r.Key) {
			inner(r, handle)
			return
		}
		outer(r, func(r *wire.Request) { inner(r, handle) })
	}
}

func trafficTopic(t *metadata.TopicInfo) traffic.Topic {
	if t == nil {
		return traffic.Topic{}
	}
	return traffic.Topic{Name: t.Name, ID: t.ID, Partitions: int32(len(t.Partitions))}
}

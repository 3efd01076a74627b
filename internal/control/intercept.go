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

	record := c.cfg.Journal.Observer(node.NodeID())
	examine := c.warnings.Observer(node.NodeID(), topics)
	server.SetObserver(wire.Observer{
		Request: func(r *wire.Request) {
			record(r)
			examine(r)
		},
		Error: c.cfg.Journal.ErrorObserver(func(id [16]byte) string { return topics("", id).Name }),
	})
	server.Intercept(wire.ClientSide, c.scenarios.Interceptor(topics), c.scenarios.Wants)
}

func trafficTopic(t *metadata.TopicInfo) traffic.Topic {
	if t == nil {
		return traffic.Topic{}
	}
	return traffic.Topic{Name: t.Name, ID: t.ID, Partitions: int32(len(t.Partitions))}
}

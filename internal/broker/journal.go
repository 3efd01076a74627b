package broker

import (
	"github.com/kbroker/kbroker/cluster"
	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/wire"
)

// recordRequests adds client requests to the control API's request log, if the API is enabled. It is called at startup
// and again after each reset or restore.
func (b *Broker) recordRequests(node *cluster.Node) {
	if !b.cfg.Control {
		return
	}
	j := b.control.Journal()
	b.server.Intercept(wire.ClientSide, j.Record(b.cfg.NodeID), j.Wants)
	node.Subscribe(func(d metadata.Delta, _ *metadata.Image) {
		for _, t := range d.DeletedTopics {
			j.KeepName(t.ID, t.Name)
		}
	})
}

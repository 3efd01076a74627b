package broker

import (
	"github.com/kbroker/kbroker/cluster"
	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/wire"
)

// record puts the requests of clients into the journal of Control, if there is one. It is called for each new state.
func (b *Broker) record(node *cluster.Node) {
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

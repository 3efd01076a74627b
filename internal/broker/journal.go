package broker

import (
	"github.com/kbroker/kbroker/cluster"
	"github.com/kbroker/kbroker/cluster/metadata"
)

// recordRequests passes client requests to the control API's request log, warnings and scenarios, if the API is
// enabled. It is called at startup and again after each reset or restore.
func (b *Broker) recordRequests(node *cluster.Node) {
	if !b.cfg.Control {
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

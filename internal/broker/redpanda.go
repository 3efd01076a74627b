package broker

import "github.com/kbroker/kbroker/internal/redpanda/admin"

// redpandaAdmin returns the handlers of Redpanda's Admin API.
func (b *Broker) redpandaAdmin() *admin.API {
	return &admin.API{Static: b.cfg.Static, Ready: func() (node admin.Node, id, controller int32) {
		s := b.live()
		if s == nil || !b.serving() {
			return nil, -1, -1
		}
		return s.node, s.cfg.NodeID, s.node.Quorum().LeaderID
	}}
}

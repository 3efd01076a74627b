package cluster

import "context"

// RecoveryID is metadata.Image.RecoveryID, but also covers a rollback that the metadata doesn't know of yet. The first
// call may wait briefly for tiered storage.
func (n *Node) RecoveryID(ctx context.Context, topic string) string {
	var suspicion string
	if n.tier != nil {
		suspicion = n.tier.SuspectedRollback(ctx)
	}
	return n.Image().RecoveryID(topic) + suspicion
}

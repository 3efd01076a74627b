package cluster

import (
	"context"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/replica"
)

// AwaitImage waits until ok returns true for the latest applied metadata. It calls ok again after each change. It
// returns ctx's error if ctx is done first, or ErrShuttingDown if the node has stopped.
func (n *Node) AwaitImage(ctx context.Context, ok func(*metadata.Image) bool) error {
	for {
		changed := n.imageChanged.Wait()
		if ok(n.Image()) {
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return ctx.Err()
		case <-n.stopped:
			return replica.ErrShuttingDown
		}
	}
}

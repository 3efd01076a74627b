package cluster

import (
	"context"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
)

// A lease is the controller's promise not to fence a broker for missed heartbeats until a certain time. It doesn't
// guarantee that the broker still leads its partitions. The controller moves leadership before the lease expires if it
// is asked to, or if another node reports (perhaps wrongly) that the leader's process has exited. The new leader takes
// over as soon as that change is committed, and the old leader may be the last to learn of it. If the old leader has
// also left the ISR, the new leader commits records without waiting for it. Records that the old leader still appends
// are never committed, but its responses may be stale.
//
// A handler whose response must reflect the latest state therefore first calls AwaitLatestMetadata, which gets the
// commit index from the quorum (a Raft ReadIndex request). Concurrent callers share one request.

// AwaitLatestMetadata calls done(nil) once this node has all metadata that was committed at the time of the call. If
// that metadata still shows this broker as a partition's leader, no other broker had taken over at the time of the
// call. If no controller responds in time, done is called with ErrNoController. A standalone node always has the latest
// metadata.
func (n *Node) AwaitLatestMetadata(done func(error)) {
	if n.cfg.Transport == nil {
		done(nil)
		return
	}
	n.latestReads.AwaitLatestMetadata(done)
}

// CatchUp returns nil once this node has applied all changes that were committed when CatchUp was called.
func (n *Node) CatchUp(ctx context.Context) error {
	result := make(chan error, 1)
	n.AwaitLatestMetadata(func(err error) { result <- err })
	select {
	case err := <-result:
		if err != nil {
			return err
		}
	case <-ctx.Done():
		return ctx.Err()
	}
	index := n.latest.Load().Index
	return n.AwaitImage(ctx, func(img *metadata.Image) bool { return img.Index >= index })
}

// configsAreCurrent reports whether this node has applied every config change that was committed before the call.
// Nothing may be deleted because of a config until then: a broker that was paused or cut off may have missed a longer
// retention, and the other replicas adopt its log start offset once it leads.
func (n *Node) configsAreCurrent(ctx context.Context) bool {
	if n.cfg.Transport == nil {
		return true
	}
	ctx, cancel := context.WithTimeout(ctx, configCheckTimeout)
	defer cancel()
	return n.mayLead() && n.CatchUp(ctx) == nil
}

// configCheckTimeout limits the wait of configsAreCurrent, whose callers have other work too.
const configCheckTimeout = 3 * time.Second

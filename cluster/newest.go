package cluster

import (
	"context"

	"github.com/kbroker/kbroker/cluster/metadata"
)

// A lease does not exclude another leader. A leadership that is moved deliberately, or after a reported exit, passes to
// another broker as soon as that is committed. The old leader may be the last to learn of it. It may also be out of the
// ISR, so that nothing waits for it. Records that it still appends are never committed, but its responses may be out of
// date. So a response that must reflect the latest state first waits for AwaitNewest, which gets the commit index from
// the quorum. One request serves all callers that have arrived in the meantime.

// AwaitNewest calls done(nil) once this node has everything that was committed at the time of the call. A broker that
// still leads according to that had not been replaced by then. done gets ErrNoController if no controller responds in
// time. A standalone node always has the latest metadata.
func (n *Node) AwaitNewest(done func(error)) {
	if n.cfg.Transport == nil {
		done(nil)
		return
	}
	n.newestReads.AwaitNewest(done)
}

// CatchUp returns nil once this node has applied all changes that were committed when CatchUp was called.
func (n *Node) CatchUp(ctx context.Context) error {
	newest := make(chan error, 1)
	n.AwaitNewest(func(err error) { newest <- err })
	select {
	case err := <-newest:
		if err != nil {
			return err
		}
	case <-ctx.Done():
		return ctx.Err()
	}
	index := n.newest.Load().Index
	return n.AwaitImage(ctx, func(img *metadata.Image) bool { return img.Index >= index })
}

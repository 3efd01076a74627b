package cluster

import (
	"context"
	"fmt"

	"github.com/kbroker/kbroker/cluster/metadata"
)

// producerIDs allocates producer IDs from one block at a time. The rest of the block is discarded when the process
// exits.
type producerIDs struct {
	// turn guards next and left. It is a channel rather than a mutex, so that a context can cancel the wait for it.
	turn       chan struct{}
	next, left int64
}

func newProducerIDs() *producerIDs {
	p := &producerIDs{turn: make(chan struct{}, 1)}
	p.turn <- struct{}{}
	return p
}

// NextProducerID returns a producer ID that no broker of this cluster has returned before (rule IDEM-02 in
// docs/contributing/kafka-rules.md).
func (n *Node) NextProducerID(ctx context.Context) (int64, error) {
	p := n.producerIDs
	select {
	case <-p.turn:
	case <-ctx.Done():
		return -1, ctx.Err()
	}
	defer func() { p.turn <- struct{}{} }()
	if p.left == 0 {
		result, err := n.Do(ctx, metadata.AllocateProducerIDs{})
		if err != nil {
			return -1, fmt.Errorf("cannot allocate producer IDs: %w", err)
		}
		// The allocation is fsynced in the metadata log, but a newly created metadata directory may not be durable yet.
		n.cfg.Manager.AwaitStartupSyncs()
		p.next, p.left = result.(int64), metadata.ProducerIDBlock
	}
	id := p.next
	p.next++
	p.left--
	return id, nil
}

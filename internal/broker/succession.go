package broker

import (
	"context"
	"errors"
	"sync/atomic"

	"github.com/kbroker/kbroker/cluster"
	"github.com/kbroker/kbroker/cluster/metadata"
)

// succession is what a state has of those that it replaces.
type succession struct {
	past     *past // what clients remember; nil: nothing
	replaces bool  // the broker had another state before
	resumes  bool  // begins with data, so no topics are seeded
	// restoredAtStart says that the broker's first state begins with a snapshot.
	restoredAtStart bool
	// incarnation identifies the broker in the metadata that the state begins with, so that it goes on leading. Zero: it
	// registers anew, or is alone.
	incarnation metadata.TopicID
	// retired says that the state is being ended, and another one takes its place.
	retired atomic.Bool
	takenUp takenUp // nil without a past
}

// succeed takes over what earlier states have left.
func (b *state) succeed() { b.past = b.remembered() }

// failsBroker reports whether the cause for which the state's parts have ended is an error of the broker. What goes
// wrong while a state is retired isn't: the next one recovers the logs, or doesn't need them.
func (b *state) failsBroker(cause error) bool {
	return !errors.Is(cause, context.Canceled) && !b.retired.Load() // Canceled: all have ended without an error
}

// goOn makes a state go on with the data of one that has ended.
func (b *state) goOn(old *state) {
	b.memory, b.metadataFS, b.resumes = old.memory, old.metadataFS, true
	b.begins(old.node.Image())
}

// begins notes the metadata with which the state begins.
func (b *state) begins(img *metadata.Image) {
	if info := img.Broker(b.cfg.NodeID); info != nil {
		b.incarnation = info.Incarnation
	}
}

// nodeSuccession is succession for the state's node. Brokers of one process start at the same moment, or soon hear of
// their leader.
func (b *state) nodeSuccession() cluster.Succession {
	return cluster.Succession{Former: b.past.forMetadata(), Incarnation: b.incarnation,
		Together: b.options.Cluster != nil}
}

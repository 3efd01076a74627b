package cluster

import "github.com/kbroker/kbroker/cluster/metadata"

// Succession is what a node inherits when it replaces an earlier one in the same process while clients keep running.
// The zero value means that there is no earlier node.
type Succession struct {
	// Former is the metadata that clients may still have cached from before a reset, or nil.
	Former *metadata.Former
	// Incarnation identifies the broker's process. If the broker is registered with it, it keeps its leaderships. If it is
	// zero, a new ID is generated, so other brokers take over from the earlier process.
	Incarnation metadata.TopicID
	// SimultaneousStart is set if all nodes of the cluster start at the same moment. A voter then campaigns without
	// waiting for an existing leader.
	SimultaneousStart bool
}

package cluster

import "github.com/kbroker/kbroker/cluster/metadata"

// Succession is the state that a node inherits when it replaces an earlier node in the same process while clients keep
// running. That happens, for example, when a test resets its broker. The zero value means that there is no earlier
// node.
type Succession struct {
	// Former is the metadata that clients may still have cached from before a reset, or nil.
	Former *metadata.Former
	// Incarnation is the broker's incarnation ID. If the broker is already registered with this ID, it remains the leader
	// of its partitions. If the field is zero, a new ID is generated, and leadership moves to other brokers as after a
	// restart.
	Incarnation metadata.IncarnationID
	// SimultaneousStart is set if all nodes of the cluster start at the same moment. A voter then starts an election
	// without first waiting to hear from an existing leader.
	SimultaneousStart bool
}

// Package cluster implements a node of the cluster: it drives the controller, applies the metadata, and hosts this
// broker's partitions. As in KRaft, an image is an immutable snapshot of the metadata. An operation is a request to the
// controller to change the metadata, such as CreateTopics.
//
//	Node        the API for other packages: Do submits an operation, Image returns the latest metadata,
//	            Partition returns a hosted partition, and Subscribe reports every change in order
//	startup.go  the order in which a node starts, standalone or in a cluster
//	loop        the event loop: the only goroutine that uses the quorum.Member
//	applyQueue  applies committed changes on this node, in order, and then lets Do return
//	cleaner     compacts logs; cleanQueue decides in which order
//	diskBudget  keeps the total size of the logs below --disk-budget, as package diskbudget decides
//	mover.go    moves partitions between data directories
//
// Subpackages: metadata (the replicated state), quorum (Raft and the controller), hosting (which replicas this broker
// has), replica (one partition), peers (the inter-broker port), gossip (discovery), formation (bootstrapping or joining
// a cluster).
//
// # Invariants
//
//   - An image is published only after this node has created the partitions that the image assigns to it. If a
//     partition's log can't be opened, the partition's methods return the reason.
//   - The controller processes operations one at a time, each against an image that includes all earlier ones. Metadata
//     records that cannot be applied are never committed.
//   - Leader epochs never decrease. Leader epochs that may have been written to a log, and allocated producer IDs, are
//     never reused, regardless of the durability mode.
//
// An operation that is submitted on another node is forwarded to the active controller as JSON (ops_wire.go).
package cluster

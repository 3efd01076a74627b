// Package cluster implements a node of the cluster: it drives the controller, applies the metadata, and hosts this
// broker's partitions.
//
//	Node          the API for other packages: Do requests a change from the controller, Image returns the latest
//	              metadata, Partition a hosted partition, and Subscribe reports every change in order
//	loop          the event loop: the only goroutine that uses the quorum.Member
//	applyQueue    applies committed changes on this node, in order, and then completes their proposals
//	cleaner       compacts logs; cleanQueue decides in which order
//	diskBudget    keeps all logs below --disk-budget; mover moves partitions between data directories
//
// Subpackages: metadata (the replicated state), quorum (Raft and the controller), replica (one partition), peers (the
// inter-broker port), gossip (discovery), formation (which cluster this node is part of).
//
// # Invariants
//
//   - An image is published only when this node can use it: its partitions are open, or their methods return the reason
//     why they aren't.
//   - Operations are decided one at a time, each on an image that includes all earlier ones. Records that cannot be
//     applied are never committed.
//   - Leader epochs never decrease. Leader epochs that may have been written to a log, and allocated producer IDs, are
//     never reused, regardless of the durability mode.
//
// An operation requested on a node other than the controller is forwarded as JSON (ops_wire.go).
package cluster

// Package cluster is a node of the cluster: it drives the controller, applies the metadata, and hosts this broker's
// partitions.
//
//	Node          the API for other packages: Do requests a change from the controller, Image returns the latest
//	              metadata, Partition a hosted partition, and Subscribe reports every change in order
//	loop          drives the quorum.Member, which one goroutine owns
//	applyQueue    applies committed changes on this node, in order, and then completes their proposals
//	cleaner       compacts logs; cleanQueue is its core
//	diskBudget    keeps all logs below --disk-budget; mover moves partitions between data directories
//
// Subpackages: metadata (what is agreed on), quorum (how), replica (a partition), peers (the inter-broker port), gossip
// (discovery), formation (which cluster this node is part of).
//
// # Invariants
//
//   - An image never lists what this node cannot use yet: partitions are open, or their calls return why not.
//   - Operations are decided one at a time, each on an image that includes all earlier ones. What cannot be applied is
//     never committed.
//   - Leader epochs never fall. An epoch that a log may have seen, and a producer ID that was allocated, are never
//     reused, whatever the durability.
//
// An operation requested on a node other than the controller is forwarded as JSON (ops_wire.go).
package cluster

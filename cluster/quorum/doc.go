// Package quorum implements the controller: it replicates the metadata log with the other voters and supervises the
// brokers. Its types are state machines without goroutines, and only MetadataLog does I/O. Nodes (package cluster) and
// simulations drive a Member. docs/running/failure-detection.md describes the timeouts for operators.
//
//	Member        one node in the quorum; it drives the next three types
//	controller    etcd's Raft and the latest metadata.Image: takes proposals, returns messages, writes and images
//	MetadataLog   the log, the quorum state and snapshots on disk; its documentation defines the formats
//	supervisor    the active controller's view of the brokers: fencing, controlled shutdown, leader balance, voters
//	Lifecycle     a broker's view of the controller: registration, heartbeats, its lease, controlled shutdown
//
// # Storage
//
// In a cluster, votes and entries are fsynced before the node acknowledges them, regardless of the durability mode.
// That happens in the background (diskQueue), so heartbeats never wait for the disk. A standalone node fsyncs only what
// it needs to restart.
//
// # Failure detection
//
// Brokers send a heartbeat every broker.heartbeat.interval.ms; heartbeats are not committed. A broker is fenced
//
//   - immediately when the inter-broker port reports that its registered process has exited (ProcessExit). If the
//     report was false, the broker is unfenced after its next heartbeat. After three false reports in a minute, another
//     report only shortens its session;
//   - after a session timeout without a heartbeat. Time in which the controller itself was paused does not count, and
//     the timeout grows if running brokers are fenced repeatedly (sessionBackoff);
//   - when it reports a stalled disk.
//
// A heartbeat response grants a lease, during which the broker is not fenced for missing heartbeats. A broker without a
// lease rejects clients. Partitions that are moved deliberately, or after a reported exit, get a new leader regardless
// of the lease; docs/running/operations.md describes the consequences.
//
// # Controller elections
//
// When the controller's process exits, the voters clear their leader and campaign in turn (peerTracker). Each starts
// with a pre-vote, so a voter that still hears from the controller keeps following it. An unresponsive controller is
// replaced after Raft's election timeout, which adapts to slow disks (electionClock). Heartbeat responses list the
// brokers whose heartbeats are overdue, so that the next controller does not restart their sessions.
//
// # Voters
//
// The number of voters is odd and at most five, spread so that no rack holds a majority. Dedicated controllers are
// preferred as voters. If there are fewer than three, brokers vote too. voterWatch.choose lists all rules.
package quorum

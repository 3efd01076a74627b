// Package quorum is the controller: it decides the metadata's log together with the other voters, and looks after the
// brokers. Everything here is a core without goroutines, except that MetadataLog stores, and that a Member waits while
// a full disk has no room for that. Nodes (package cluster) and simulations drive a Member.
//
//	Member        a node's part in the quorum: it runs the following three
//	controller    etcd's Raft and the newest metadata.Image: proposals in; messages, entries to store and images out
//	MetadataLog   the log, the quorum's state and snapshots on disk; its documentation has the formats
//	supervisor    the active controller's view of the brokers: fences who is silent, drains who stops, balances leaders,
//	              chooses voters
//	Lifecycle     a broker's view of the controller: it registers, sends heartbeats, holds a lease, drains before a stop
//
// # Storing
//
// Among several nodes votes and entries are synced before the node answers for them, whatever the durability of the
// data: the others count on them. A node alone syncs only what a start can't do without.
//
// # Who is alive
//
// Brokers send a heartbeat every broker.heartbeat.interval.ms; heartbeats aren't committed. A silent broker is fenced
// after broker.session.timeout.ms, one whose process is gone at once, since the port between brokers notices that. Only
// time counts in which the controller itself was running. After a false alarm a broker is unfenced with its next
// heartbeat; after three within a minute such news only shortens its session.
//
// An answered heartbeat is a lease: as long as it holds nobody else leads what this broker leads. Without one the
// broker turns its clients away. Partitions that are given away on purpose, or because the process seemed to be gone,
// are led by others at once, lease or not; what that costs is said in docs/running/operations.md.
//
// # Elections of the controller
//
// When the controller's process is gone the voters forget it and stand for election one after the other, each after a
// pre-vote, so that who still hears the controller goes on following it. A silent controller is replaced after Raft's
// election timeout. Heartbeat answers name the brokers that the controller misses, so the next one goes on counting.
//
// # Voters
//
// Voters are an odd number, five at most, or one of two. A learner gets its vote when it has caught up and the number
// stays odd. A voter that is silent for 30 s gives its place to a learner, one whose broker was unregistered is
// removed. There is one change at a time, and none that leaves fewer live voters than a majority.
//
// Controllers that are no brokers vote first. Where there are fewer than three of them, brokers vote, too, so that the
// end of one node doesn't stop the cluster.
package quorum

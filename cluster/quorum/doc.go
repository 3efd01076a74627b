// Package quorum implements the controller: it replicates the metadata log with the other voters and supervises the
// brokers. Its types are state machines without goroutines, and only MetadataLog does I/O. The entry point is Member.
// Its owner, which is a node (package cluster) or a simulation, passes it messages and clock ticks. A learner is a
// member that replicates the log without voting; Kafka calls it an observer. docs/running/failure-detection.md
// describes the timeouts for operators.
//
//	Member        one node in the quorum; it drives the next three types
//	controller    etcd's Raft and the latest metadata.Image: takes proposals, returns messages, writes and images
//	MetadataLog   the log, the quorum state and snapshots on disk; its documentation defines the formats
//	supervisor    the active controller's view of the brokers: fencing, controlled shutdown, leader balance, voters
//	Lifecycle     a broker's view of the controller: registration, heartbeats, its lease, controlled shutdown
//
// # Source files
//
//	the member     member.go, member_cluster.go, proposal.go, read_index.go, quorum.go
//	Raft           controller.go, decisions.go, raft_logger.go
//	elections      election_clock.go, fast_election.go, pre_vote.go, early_votes.go
//	storage        metadata_log.go, metadata_space.go, disk_queue.go, snapshots.go, checkpoint_files.go,
//	               unavailable.go
//	stopped nodes  image_read.go, seed_image.go, stored_quorum.go
//	joining        join.go, member_join.go, lineage.go, second_cluster.go
//	brokers        supervisor.go, observations.go, broker_session.go, heartbeat.go, lifecycle.go,
//	               controlled_shutdown.go, leader_balance.go
//	failures       process_exit.go, stalled_disks.go, session_backoff.go, recent_times.go
//	voters         voter*.go, vote_handover*.go
//	lost metadata  lost_*.go, metadata_corruption.go, synced_end.go, forked_history.go, only_voter.go
//	log messages   change_log.go, offline_log.go
//
// # Storage
//
// In a cluster, votes and entries are fsynced before the node acknowledges them, regardless of the durability mode.
// That happens in the background (diskQueue), so heartbeats never wait for the disk. A standalone node fsyncs its
// entries only if the durability mode or the operation requires it.
//
// # Failure detection
//
// Brokers send a heartbeat every broker.heartbeat.interval.ms; heartbeats are not written to the metadata log. A broker
// is fenced
//
//   - immediately when the network layer reports that the broker's registered process has exited (ProcessExit). If the
//     report was false, the broker is unfenced after its next heartbeat. After three false reports in a minute, another
//     report only shortens the broker's session;
//   - after a session timeout without a heartbeat. Time in which the controller itself was paused does not count, and
//     the timeout grows if running brokers are fenced repeatedly (sessionBackoff);
//   - when it reports a stalled disk.
//
// A heartbeat response grants a lease, during which the broker is not fenced for missing heartbeats. A broker without a
// lease does not serve clients as a partition leader. The lease does not delay a planned leader change, or one that
// follows a reported process exit; docs/running/recovery.md describes the consequences.
//
// # Controller elections
//
// When the controller's process exits, the other voters forget it as their leader and start elections one after another
// (peerTracker). Each starts with a pre-vote, so a voter that still hears from the controller keeps following it. An
// unresponsive controller is replaced after Raft's election timeout, which adapts to slow disks (electionClock).
// Heartbeat responses list the brokers whose heartbeats are overdue, so that the next controller does not give those
// brokers a full new session timeout.
//
// # Voters
//
// The number of voters is odd and at most five. If possible, they are chosen so that no rack holds a majority.
// Dedicated controllers are preferred as voters. If there are fewer than three dedicated controllers, brokers vote too.
// voterWatch.choose lists all rules. In a cluster for development, the votes also follow brokers that stop cleanly, so
// that the last running broker can serve (voteHandover).
//
// # Limits of detecting lost metadata
//
// A majority can be outdated as a whole. Suppose that node 1 goes down, that node 2 is later rolled back, and that both
// start while node 3 is unreachable. They notice the rollback only if node 1 saw node 2 restart and rejoin after the
// copy was taken. Otherwise they replace what only node 3 has. If Raft can't reconcile the two histories, the
// controller or the nodes that contradict it exit, and name the choices.
//
// A lost end of the metadata log has the same effect if the file synced-end is missing, corrupt or outdated too. If the
// last remaining entry also has a corrupt term, that log can win an election against any one voter.
package quorum

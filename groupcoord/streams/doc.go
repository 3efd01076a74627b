// Package streams implements the streams groups of KIP-1071: the instances of a Kafka Streams application send
// heartbeats, and the coordinator assigns tasks and determines which internal topics the application needs.
//
// # Topology and tasks
//
// The first member provides the application's topology: subtopologies with their source topics and the internal topics
// that they need. resolveTopology compares it with the existing topics to determine how many tasks each subtopology
// has, and which internal topics are missing. The group doesn't create the missing topics itself: Heartbeat returns
// them, and its caller has the controller create them. While topics are missing, members have no tasks, and the status
// in their responses gives the reason.
//
// # Epochs
//
// The group epoch is bumped by every change that may affect the assignment: members, topics and settings. A target
// assignment is computed for an epoch, at most once per streams.assignment.interval.ms. Each member then converges on
// its target assignment through its own heartbeats: it first revokes the tasks that aren't in its target, then moves to
// the target epoch, and finally receives the remaining tasks as other members release them. A task is therefore never
// active on two members (rule STRM-05 in kafka-rules.md).
//
// # State that is not persisted
//
// The log has everything that a new coordinator needs to resume. It omits task offsets, which members soon report
// again, and two values that matter only to the current members: the endpoint information epoch, and whether a member
// has requested a shutdown of the application.
package streams

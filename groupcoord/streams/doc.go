// Package streams implements the streams groups of KIP-1071: the instances of a Kafka Streams application send
// heartbeats, and the coordinator assigns tasks and determines which internal topics the application needs.
//
// # Topology and tasks
//
// The first member provides the application's topology: subtopologies with their source topics and the internal topics
// that they need. arrange derives from the existing topics how many tasks each subtopology has, and which internal
// topics are missing. The group doesn't create them: Heartbeat returns them, and its caller has the controller create
// them. While topics are missing, members have no tasks, and the status in their responses gives the reason.
//
// # Epochs
//
// The group epoch is bumped by every change that may affect the assignment: members, topics and settings. A target
// assignment is computed for an epoch, at most once per streams.assignment.interval.ms. Each member then converges on
// its target through its own heartbeats: first it revokes what isn't in its target, then its epoch becomes the
// target's, then it receives the remaining tasks as other members release them. So a task is never active on two
// members (STRM-05).
//
// # What isn't in the log
//
// The log has everything that a new coordinator needs to resume. It omits what members soon report again (their task
// offsets), and what matters only to the current members (the endpoint epoch, and a request to shut the application
// down).
package streams

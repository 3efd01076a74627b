// Package share implements the share groups of KIP-932: members send heartbeats, and the coordinator assigns
// partitions. A partition may be assigned to several members, so there is no revocation.
//
// # Epochs
//
// The group epoch is bumped by every change that may affect the assignment: members, subscriptions, topics, and
// partitions that become ready (see below). A target assignment is computed for an epoch, at most once per
// share.assignment.interval.ms. A member receives its target assignment with its next heartbeat.
//
// # Ready partitions
//
// The share coordinator stores a group's progress in each partition, and must initialize that state before a member may
// read the partition. A Group does no I/O: its methods return a request, which the caller sends to the share
// coordinator. The caller then passes the result to Initialized or Deleted. A partition is ready once its state is
// initialized. A record of type modern.ShareInitialized lists which partitions are initializing, ready or being
// deleted. After a crash at any point, a new coordinator repeats the request for the partitions that are still
// initializing.
//
// A partition that the topic had at the group's first subscription starts where share.auto.offset.reset says. One that
// was added later starts at offset 0. The record keeps the original number of partitions while any is initializing, so
// that a retry has the same start as the first attempt.
package share

// Package consumer implements the consumer groups of KIP-848: members send heartbeats, and the coordinator assigns
// partitions.
//
// # Epochs
//
// The group epoch is bumped by every change that may affect the assignment: members, subscriptions and topics. A target
// assignment is computed for an epoch, at most once per consumer.assignment.interval.ms. Each member then converges on
// its target assignment through its own heartbeats: it first revokes the partitions that aren't in its target, then
// moves to the target epoch, and finally receives the remaining partitions as other members release them. A partition
// therefore never has two owners (rule NGRP-10 in kafka-rules.md).
//
// # Records
//
// A heartbeat writes its changes in Kafka's order: the member's metadata, resolved regular expressions, the group
// epoch, the target assignments, the target epoch, and the member's current assignment. If the records need several
// batches and only the first ones are written, the group epoch is ahead of the target epoch, and the next heartbeat
// computes the assignment again.
//
// # Regular expressions
//
// Matching an expression against all topics is slow and must not block other requests, so a Group never does the
// matching itself. Instead of responding, Heartbeat returns the expressions that must be resolved. The caller resolves
// them with Match, without holding the shard's lock, and then calls Heartbeat again.
package consumer

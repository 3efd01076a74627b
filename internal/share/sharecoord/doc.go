// Package sharecoord is the share coordinator (KIP-932). It keeps how far share groups are with each partition, in the
// internal topic __share_group_state. Shard is its core: a coord.Machine that holds the share partitions of one
// partition of that topic. Service is the shell around it, for the shards that this broker leads. Router finds the
// coordinator of a share partition, on whichever broker it is.
//
// # Callers
//
// A share partition is what a share group has of a topic's partition: a start offset, below which everything is
// finished, and state batches, which hold the delivery states of records from there on. The partition's leader decides
// about records, and persists its decisions before it responds to consumers. A group's coordinator begins, resets,
// describes and deletes share partitions.
//
// Two epochs fence those who don't know yet that they were replaced. The leader epoch is that of the topic's partition:
// a new leader reads the state first, and from then on earlier leaders can neither read nor write. The state epoch
// rises when a group's offsets are reset.
//
// # Batches
//
// Operations that arrive while others are written share the next batch of records, and those for another broker the
// next request. Nothing waits for more to arrive.
//
// # The log
//
// Records have Kafka's format. A snapshot has the whole state of a share partition. Updates follow it, up to a number
// (share.coordinator.snapshot.update.records.per.snapshot), then the next snapshot. Updates only have what changed, and
// applying one twice or late does no harm: see combine.
//
// The topic isn't compacted. Records before the oldest live snapshot are deleted periodically. So that a share
// partition without changes doesn't hold that up, its snapshot is written again.
package sharecoord

// Package sharecoord is the share coordinator (KIP-932). It stores the progress of share groups in each partition, in
// the internal topic __share_group_state. Shard is its deterministic state machine: a coord.Machine that holds the
// share partitions of one partition of that topic. Service runs the shards that this broker leads. Router sends
// operations to the coordinator of a share partition, which may be on any broker.
//
// # Callers
//
// A share partition is a share group's state for one topic partition. It consists of a start offset, below which all
// records are complete, and state batches, which hold the delivery states of the later records. The partition leader
// manages the records' states, and persists changes before it responds to consumers. The group coordinator initializes,
// resets, describes and deletes share partitions.
//
// Two epochs fence stale writers. The leader epoch is that of the topic partition: a new leader first reads the state,
// after which earlier leaders can neither read nor write it. The state epoch increases when a group's offsets are
// reset.
//
// # Batching
//
// Operations that arrive during a write share the next record batch, and operations for the same remote broker share
// the next request. There is no linger time.
//
// # The log
//
// Records use Kafka's format. A snapshot contains the complete state of a share partition. It is followed by up to
// share.coordinator.snapshot.update.records.per.snapshot updates, and then by the next snapshot. An update contains
// only the changes, and is safe to apply twice or out of order; see the function combine.
//
// The topic isn't compacted. Instead, records before the oldest live snapshot are pruned periodically. The snapshots of
// idle share partitions are rewritten so that they don't block pruning.
package sharecoord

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
// Two epochs fence stale writers. The first is the leader epoch of the topic partition: once a new leader has read the
// state, earlier leaders can neither read nor write it. The second is the state epoch, which increases when a group's
// offsets are reset.
//
// # Batching
//
// Operations that arrive during a write are combined into the next record batch. Operations for the same remote broker
// are combined into the next request. There is no linger time.
//
// # The log
//
// Records use Kafka's format. A snapshot contains the complete state of a share partition. It is followed by up to
// share.coordinator.snapshot.update.records.per.snapshot updates, and then by the next snapshot. An update contains
// only the changes, and is safe to apply twice or out of order; see the function combine.
//
// The topic isn't compacted. Instead, the coordinator periodically deletes (prunes) all records before the oldest
// snapshot that is still needed. Idle share partitions get new snapshots, so that their old ones don't block pruning.
// In a busy log, both happen after a number of records, so that its size doesn't depend on the rate.
package sharecoord

// Package clusterlink mirrors topics from another Kafka cluster, with the same batches and offsets, and promotes them
// to ordinary topics on request. docs/running/following.md describes it for users.
//
// A link (metadata.Link) specifies a source cluster and selects topics. In this package, "here" and "local" refer to
// the destination cluster, and a mirror is the local copy of a topic or partition. All durable state is in the cluster
// metadata: the link's settings, and a metadata.LinkState, which changes only through its named transitions. The
// brokers divide the work of a link as follows:
//
//   - Each broker mirrors the partitions that it leads, with one fetcher per source broker (mirror*.go, fetcher.go).
//   - If the link has forwarding enabled, each broker also forwards produce requests for those partitions to the source
//     (forward*.go).
//   - The active broker with the lowest ID is the link's coordinator. It syncs topics, topic configs, group offsets,
//     ACLs, quotas and schemas (coordinator.go), and runs promotions (promotion.go).
//
// What a link does depends on its stage: paused, restored, fully promoted or ending. stages.go has the table, and
// waves.go records when a migration is complete.
//
// Two brokers may briefly both act as the coordinator. The coordinator's actions are therefore idempotent, and a
// topic's state is changed only if it still has the expected value.
//
// The decision logic uses no network and reads no clock. It is in mirror.go, promotion_rules.go, group_rules.go,
// mirroredSettings (settings.go) and planImport (schemas.go). Tests also run the whole Service against a simulated
// source.
//
// # Invariants
//
//   - A mirror is always a prefix of the source's log, either as it is now or as it was before the source truncated it.
//     If the source's leader epoch changes, or the local log changes outside this package, the local log is checked for
//     divergence from the source's log before the next fetch.
//   - A mirror partition's leader epoch is never lower than the epochs in its batches. A promotion raises it above
//     every leader epoch that the partition has had at the source.
//   - A committed offset that is copied from the source is capped at the mirror's end offset, and is stored without a
//     leader epoch. Only a copy is lowered: an offset of a group that hasn't moved and whose stored state is synced or
//     behind. In a promoted topic, the source must also still reach the promotion's end offsets. Only a copy in an
//     unpromoted topic is deleted along with the source's group.
//   - Unless AcceptLoss is set or the link was restored, a link isn't removed while selected records are only at the
//     source, or while that can't be checked.
//   - Unless Force or AcceptLoss is set, a promotion succeeds only if it has compared the two clusters and found no
//     differences. It lists any differences that it finds. Anything that could not be compared counts as a difference.
//   - A promotion first seals its topics, which freezes their end offsets, and then makes them writable. If it fails
//     before the topics are sealed, mirroring continues. Once they are sealed, it is never rolled back.
//   - A forwarded batch is acknowledged when the source acknowledges it. A promotion waits until no broker has a
//     forwarded batch in flight, so that every acknowledged batch is mirrored.
//   - A mirror topic is kept even if the topic disappears from the source.
package clusterlink

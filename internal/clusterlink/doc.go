// Package clusterlink mirrors topics from another Kafka cluster, with the same batches and offsets, and promotes them
// to ordinary topics on request. docs/running/following.md describes it for users.
//
// A link (metadata.Link) specifies a source cluster and selects topics. In this package, "here" and "local" refer to
// the destination cluster, and a mirror is the local copy of a topic or partition. All durable state is in the
// metadata: the link, the state of each topic, and notes, which are small key-value pairs through which brokers share
// the link's state (notes.go). Every broker runs every link, in these roles:
//
//	mirroring     the partitions that it leads, with one fetcher per source broker (mirror*.go, fetcher.go)
//	forwarding    writes to those partitions, if the link forwards (forward*.go)
//	coordinator   on the active broker with the lowest ID: topics, settings, group offsets, ACLs, quotas and schemas
//	              (coordinator.go), and promotions (promotion.go)
//
// Two brokers may briefly both act as the coordinator. Everything it does is therefore idempotent, and each change of a
// topic's state is conditional on the previous state.
//
// The decisions are made by cores without a clock or network: mirror.go, promotion_rules.go, group_rules.go,
// settings.go and the import plan in schemas.go. Tests also run the whole Service against a simulated source.
//
// # Invariants
//
//   - A mirror is a prefix of a log that the source has had. Whenever the source's leader epoch changes, or the local
//     log changes outside this package, the two are compared before the next fetch.
//   - A partition's leader epoch is never below that of its records. A promotion raises it above all of the source's.
//   - A copied group offset is never above the mirror's end, has no leader epoch, and never replaces a higher one.
//   - A promotion succeeds only if it has compared both clusters and found them equal. Otherwise it lists the
//     differences, and proceeds only with Force or AcceptLoss. Anything that could not be compared counts as a
//     difference.
//   - A promotion seals its topics, which fixes their end offsets, and then makes them writable. Before the seal it can
//     fail, in which case mirroring continues. After the seal it is never rolled back.
//   - A forwarded batch is acknowledged when the source acknowledges it. A promotion waits until no broker has a
//     forwarded batch in flight, so that every acknowledged batch is mirrored.
//   - No topic is deleted because the source stops listing it.
package clusterlink

// Package clusterlink copies topics from another Kafka while it runs, record for record at the same offsets, and makes
// them this cluster's own when it is told to. docs/running/following.md describes it for users.
//
// A link (metadata.Link) names a source and its topics. All that has to survive is in the metadata: the link, each
// topic's state, and notes that brokers leave for each other. Every broker runs each link, and does three jobs for it:
//
//	copying     the partitions that it leads: a fetcher for each broker of the source, which asks as a consumer does
//	steward     if it is the active broker with the lowest id: topics, settings, offsets of groups, ACLs and quotas
//	promoting   the steward again: waits for the source's end, seals topics, ends open transactions
//
// Two brokers may both think for a moment that they are the steward. So everything that it does can be done twice, and
// each change of a topic's state names the state that it comes from.
//
// # Invariants
//
//   - A copy is a prefix of a history that the source has had. Whenever the source's leader epoch changes, or the log
//     here does without this package, the two are compared before the next fetch.
//   - A partition's leader epoch is never below that of its records. A promotion raises it above all of the source's.
//   - A copied offset of a group is never above the copy's end, has no leader epoch, and never replaces a larger one.
//   - Before the seal a promotion can fail, and the topic is followed again. After it, it only goes forward.
//   - A forwarded batch is acknowledged only once the copy has it, so no promotion can leave it behind.
//   - Nothing here is deleted because the source doesn't list it: a lost right looks the same.
package clusterlink

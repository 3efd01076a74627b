// Package replica implements a partition replica on a node, as leader or follower. Package replication fetches records
// for the followers.
//
//	Partition     what clients and coordinators append to and read from; leads or follows according to the metadata
//	Host          what the partitions of a node share
//	leader        leader state machine: which replicas are in sync, the high watermark, which ISR change to request
//	follower      follower logic: where to truncate a log that has diverged from the leader's
//	ISRChanges    sends the ISR changes of many partitions to the controller in one request
//
// # Invariants
//
//   - Consumers read nothing above the high watermark, and with read_committed nothing above the last stable offset. A
//     read loads each of these offsets once.
//   - A leader's high watermark never decreases. It is the smallest log end offset of the maximal ISR: the committed
//     ISR and the replicas whose addition was requested. It does not advance while the ISR is smaller than
//     min.insync.replicas.
//   - Waiting for a commit requires the leader epoch of the append, because a later leader may replace the records.
//   - With fsync durability nothing is committed before it is synced. The first failure of a log fails all waiters.
//   - Watchers and waiters are called without locks.
//
// # Following
//
// A fetch from an offset acknowledges everything before it. So a follower fetches a partition again only once its
// records are appended (and synced, with fsync durability). The leader sends no more records for it until then. If the
// logs have diverged, the leader returns the end offset of the follower's last epoch, and the follower truncates there,
// never at its high watermark. If the logs have no records in common, the follower restarts from the leader's log start
// offset.
//
// # Tiered partitions
//
// The offsets that clients see span both tiers; followers fetch only from the local log. A follower restarts at the end
// of the remote log if its log is empty, or if the leader no longer has its next offset locally. An elected leader
// whose log contradicts the remote log does the same before it leads (BehindTier).
//
// # Leaving the ISR
//
// A follower leaves the ISR when it lags for replica.lag.time.max.ms. It leaves sooner if it is unreachable or its disk
// is full, provided that the remaining ISR has at least two replicas and satisfies min.insync.replicas. See
// follower_health.go.
//
// High watermarks are stored every replica.high.watermark.checkpoint.interval.ms, and before a truncation below them. A
// new leader that does not know the high watermark yet returns OFFSET_NOT_AVAILABLE (KIP-207).
package replica

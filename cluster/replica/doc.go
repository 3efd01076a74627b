// Package replica implements a partition replica on a node, as leader or follower. Package replication fetches records
// for the followers.
//
//	Partition   one replica; clients and coordinators append to it and read from it
//	Host        the dependencies that all partitions of a node share
//	leader      leader state machine: which replicas are in sync, the high watermark, which ISR change to request
//	follower    follower logic: where to truncate a log that has diverged from the leader's
//	Reporter    what the controller must know about logs that have no leader, are damaged, are in conflict or resign
//	ISRChanges  sends the ISR changes of many partitions to the controller in one request
//
// A Partition keeps the locks and the order of steps. Its parts own the state for one question each: opener (why the
// log isn't open), foundLog (what is confirmed since startup), highWatermark (what is committed), truncationGuard (what
// may be truncated), flusher (when to sync), findings (what to report), watchers (whom to wake), tierState and
// tieredReader.
//
// # Source files
//
//	the partition   api.go, host.go, partition.go, partition_state.go, partition_role.go, partition_lease.go, view.go,
//	                high_watermark.go, topic_stats.go
//	its log         opener.go, partition_open.go, found_log.go, shutdown_record.go, partition_sync.go, flusher.go,
//	                pending_io.go
//	producing       partition_append.go, partition_commit.go, commit_waiters.go
//	consuming       partition_read.go, partition_offsets.go, preferred_replica.go, watcher*.go, wakeups.go
//	the leader      leader.go, partition_replica.go, follower_lag.go, replication_quota.go
//	the ISR         partition_isr.go, isr_*.go, follower_health.go, contacts.go
//	the follower    follower.go, partition_follower.go, partition_truncation.go, truncation_guard.go,
//	                abandoned_epochs.go, resignation.go
//	deleting        partition_delete.go, partition_start.go, partition_maintenance.go, partition_roll.go,
//	                deletion_queue.go
//	compaction      absences.go, partition_outdated.go
//	damage          partition_damage.go, partition_intact.go, partition_replay.go, findings.go, reporter.go
//	tiered storage  partition_tier.go, partition_remote_read.go, tiered_reader.go, partition_last_copy.go
//	mirrors         partition_mirror.go, partition_rewind.go, partition_skip.go
//
// # How an acks=all produce completes
//
//  1. Partition.AppendBatches writes the batch to the leader's log, and wakes the followers' waiting fetches.
//  2. The caller passes the batch's last offset to Partition.AwaitCommitted, which registers a commit waiter.
//  3. Each follower receives the batch from Partition.ReadAsReplica, appends it in Partition.ApplyFetched, and fetches
//     again from its new log end offset. That next fetch is its acknowledgement.
//  4. With fsync durability, the leader syncs its own log in the background meanwhile (partition_sync.go).
//  5. Each of these events goes to the leader state machine, which raises the high watermark once the whole ISR has the
//     batch (leader.advance). Removing a lagging follower from the ISR can have the same effect.
//  6. The goroutine that raised it takes the waiters below it (Partition.publishHighWatermark), releases its locks, and
//     calls them (Partition.wake). The waiter's callback completes the request.
//
// Without followers and without fsync durability, step 1 already commits the batch, and nothing waits.
//
// # Invariants
//
//   - Consumers read nothing above the high watermark, and with read_committed nothing above the last stable offset. A
//     read loads each of these offsets once, so its result is consistent.
//   - A leader's high watermark never decreases. It advances only to offsets that every replica of the maximal ISR has
//     reached, and not while the ISR is smaller than min.insync.replicas. The type leader has the exact rule.
//   - A caller that waits for a record to be committed must pass the leader epoch of the append, because a later leader
//     may write a different record at that offset.
//   - With fsync durability, nothing is committed before it is synced. If a log fails, all callers that are waiting for
//     a commit get the error.
//   - The callbacks of waiting readers (watchers) and of callers that wait for a commit (waiters) run without locks.
//
// # Followers
//
// A fetch from an offset acknowledges everything before it. So a follower fetches a partition again only once it has
// appended the previous records (and synced them, with fsync durability). Until then, the leader sends no more records
// for that partition. If the logs have diverged, the leader returns the end offset of the follower's last epoch, and
// the follower truncates there. If they have no records in common, it restarts from the leader's log start offset.
// Partition.ApplyDiverging says what a follower may remove.
//
// # Damaged storage
//
// A broker's storage may have lost records during a restart, so the broker serves nobody until it has registered,
// which takes it out of all ISRs. If a partition then has no leader, the Reporter tells the controller where the log
// ends, and whether that matches the ShutdownRecord. As a second safeguard, a follower reports a conflict if its
// leader lacks committed records (see Partition.ApplyDiverging).
//
// These safeguards have limits:
//
//   - After a crash, records above the checkpointed high watermark count as uncommitted, unless there was an unclean
//     election.
//   - An old copy of a log can end with records that were never committed. That copy can win an election against the
//     only other in-sync one, if the partition got no new records and the replica hadn't caught up again in between.
//   - A partition's only copy may count as intact although it was rolled back, or has lost its directory, its topic ID
//     or the records after its last checkpoint.
//
// # Tiered partitions
//
// Clients can read offsets from both the remote and the local log; followers fetch only from the leader's local log. A
// follower resets its log to the end of the remote log if its log is empty, or if the leader no longer has the
// follower's next offset locally. An elected leader whose log conflicts with the remote log does the same before it
// serves requests (see Partition.BehindTier).
//
// # Leaving the ISR
//
// A follower leaves the ISR when it lags for replica.lag.time.max.ms. It leaves sooner if it is unreachable or its disk
// is full, provided that the remaining ISR has at least two replicas and satisfies min.insync.replicas. See
// follower_health.go.
//
// # High watermark checkpoints
//
// High watermarks are written to disk every replica.high.watermark.checkpoint.interval.ms, and before a log is
// truncated below its checkpointed high watermark. A new leader that does not know the high watermark yet returns
// OFFSET_NOT_AVAILABLE (KIP-207).
package replica

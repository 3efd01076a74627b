// Package brokers simulates a cluster from one seed: three to six brokers, or a Topology with racks and up to seven
// brokers or dedicated controllers. The brokers' real state machines run with simulated clients, network, disks and
// clocks. Package history checks what the clients saw; this package checks invariants inside the brokers.
//
// The seed also chooses one to five replicas, and min.insync.replicas from 1 up to that number. Config.Damage needs two
// copies of each committed record, and Config.Incident needs partitions that stay writable without one rack.
//
// # What is real and what isn't
//
// These components are real:
//   - the metadata quorum with its log, the controller's supervisor, and how brokers register and send heartbeats
//     (quorum.Member)
//   - all operations on the metadata
//   - which replicas a broker creates, configures and removes for its metadata (hosting.Replicas)
//   - partitions, as leaders and followers, over dirs.Manager and vfs.Mem (replica.Partition)
//   - what brokers report about their logs (replica.Reporter), and how a log is compacted
//   - the scrubber, which verifies, compares and repairs logs, and records losses (scrub.Scrubber)
//   - the followers' fetch requests (fetcher.Fetcher)
//   - how a cluster link fetches, compares, truncates and copies a mirror (clusterlink.SteppedMirror)
//   - the coordinators of transactions and groups, which follow the leaders of their replicated topics (txncoord,
//     groupcoord, coord.Follow)
//   - the requests that brokers send each other for transactions (txncoord.Admission, ClusterMarkers, LostMarkers)
//   - the handlers and wire, which serve clients, followers and other brokers' coordinators (package server)
//
// Gossip and the formation of clusters aren't simulated, and this package replaces the node's goroutines and I/O. The
// clients are those of package clients. In some runs they write transactions; in others, a group copies records in
// transactions. With Config.Groups a group only reads, and its members use the classic and the consumer protocol, or
// with Config.Streams that of Kafka Streams. Consumers also read from followers: from any, or in a Topology from those
// in their racks.
//
// # Faults
//
//   - Nodes are killed, between two events or in a disk operation. They lose power, if the run uses fsync durability.
//   - They pause, are isolated, lose one direction of the link to another node, have full disks, or shut down
//     gracefully.
//   - Disks are slow or hang, links have low bandwidth, and whole racks fail.
//   - Clocks differ in speed and jump.
//   - Messages are late, lost, or arrive twice. Requests still arrive after their client has closed the connection.
//   - A node is reported dead although it isn't.
//   - With Config.LateMetadata, one broker's metadata is delayed while it stops or is reported dead.
//   - With Config.Damage, one broker at a time comes back with other storage than it had (see DamageKind). It must be
//     repaired without an operator.
//   - With Config.CleanUp, a script removes segments on all brokers, and with them the markers of transactions. Their
//     loss must be recorded, and reads skip it.
//   - With Config.Compaction, each replica is compacted at its own pace, and cleanup.policy changes.
//   - With Config.Retention, records expire within seconds.
//   - With Config.Deletions, a topic is deleted and created again.
//   - With Config.UncleanElections, an operator gives up the only in-sync replica of a partition, and moves it.
//
// Meanwhile, partitions are reassigned and leaders elected. In some runs, an operator changes the cluster's members,
// when the metadata already have snapshots: brokers join, are replaced under the same id with an empty disk, are
// unregistered, or leave permanently. A broker that has joined must become ready.
//
// With Config.Incident a single scripted fault replaces all of these, and the run also checks how soon writes resume,
// or that no running broker is fenced or leaves an ISR. Slow truncations and long outages of the quorum occur only as
// incidents.
//
// # Swarm
//
// With Config.Swarm, the seed switches the faults and most of the features above on or off, and draws their weights and
// the sizes. All clients work until the faults end. An even seed draws no fault that can destroy acknowledged records,
// and fails if anything could excuse a loss (see checkLossless). These occur only in the swarm:
//   - DeleteRecords, writes with acks=1, and offsets in transactions with the consumer protocol
//   - producers that keep five batches in flight across leader changes, fall quiet, expire, return, time out and
//     restart
//   - compactions whose offset map fills up
//   - unclean elections of the log and the table, but not of the coordinators' topics (see permittedLoss)
//   - power failures without fsync durability, which count as damage to one broker
//   - a power failure of all nodes that takes a transaction's marker, and a preferred election right after it
//   - a minority that stays broken after the other faults have ended, and a replica that returns after its tombstones
//     and markers were removed
//   - a copy of the table that is interrupted until its leader has removed a tombstone or marker for its records
//   - a former leader of the table that returns once compaction hides where its log has diverged
//   - a crash of all brokers whose checkpointed high watermarks lie within a compacted transaction of the table
//   - a wrong leader epoch in a follower's last batch, which makes it report a conflict or resign
//   - kills and damage right after a deletion or a truncation, and ISR changes that arrive late or twice
//   - appends, reads and truncations within a compaction; those within a sync are tested in package storage
//   - a compacted mirror, in runs without damage. Its link is paused until the source has removed tombstones, the
//     source is rolled back or unreachable, and a follower is away meanwhile. The leader fails while it copies the
//     mirror again, or the topic is promoted. The source is a model without transactions, which loses only uncompacted
//     records. Of the rest of a link, only the operations on the metadata are real; package clusterlink simulates it.
//
// # Invariants
//
// Only the simulation can see these:
//   - Only one leader appends in an epoch, and only one node is the controller in a term.
//   - Once a follower knows its next leader, no response of an earlier leader changes its log end offset.
//   - A high watermark never decreases within one process, unless a follower has missed deletions and copies its log
//     again, or a truncation removes offsets that were compacted or deleted, or a batch with a falsified leader epoch.
//   - What was once below a high watermark never changes. When it is committed, every member of the ISR has it.
//   - With fsync durability, the leader and its in-sync followers have synced what it commits.
//   - The undamaged members of the ISR, the ELR and the last known ELR reach the committed end, if their current
//     process is registered. An unclean election resets that end.
//   - An undamaged replica that has all committed records keeps them. The undamaged winner of an unclean election keeps
//     what was below its high watermark. If an election overrules a damaged broker, a compacted follower that is longer
//     than the winner may fetch them again from its first gap.
//   - An unclean election was allowed, and passes over no running member of the ISR or the ELR. Nor does it pass over a
//     running replica that has the winner's records and more committed ones, unless that has yet to report its log.
//   - A follower removes no record below its high watermark while it can be elected. It removes one only after an
//     unclean election or for a corrupt epoch, and has a copy kept.
//   - A leader proposes only a follower that has fetched up to that end, and it joins only with the process that
//     fetched.
//   - An undamaged replica's leader epochs describe its last batch.
//   - A leader accepts no batch or marker from a fenced producer or coordinator. It accepts only the next sequence
//     number, unless a gap or a deletion may have hidden that producer's batches from it (with Config.Swarm).
//   - Undamaged replicas at the committed end agree on the open transactions, and on each producer's epoch and last
//     sequence, unless its last batch has expired or was deleted.
//   - Compaction removes no key's latest record, no marker whose records remain, and no marker or latest tombstone
//     before its horizon on that broker's clock.
//   - A batch is out of sequence only if its predecessor has expired, or was deleted or dropped by an unclean election,
//     if it is the retry of a committed batch in a compacted log, or on a replaced leader (with Config.Swarm).
//   - A leader that replaces a lost marker commits no aborted transaction, and after an unclean election aborts no
//     committed one before its timeout (with Config.Swarm).
//   - A damaged replica accepts the batches of the intact in-sync ones.
//   - While a minority stays broken, a partition progresses if it has an electable leader and min.insync.replicas
//     healthy replicas.
//   - Clients get no UNKNOWN_SERVER_ERROR from the controller.
//   - A client that nobody has replaced and that misses no timeout gets no fatal error (with Config.LateMetadata).
//   - After the last fault, the cluster recovers completely: each partition accepts records, consumers reach its end,
//     and a scrub finds nothing.
//   - Before the first storage fault, no broker logs an error or a warning of loss, reports damage or sets records
//     aside. The exceptions are a stray directory for a replica that moved or was deleted while its broker was down,
//     and copies of the records that a leader lacks if it was elected without a comparison (metadata.UncomparedEpochs).
//   - A replica deletes only records that have expired on a leader. A broker keeps no log of a deleted topic or a moved
//     replica, except in a stray directory, and never deletes the last copy of a committed record.
//   - No replica of a compacted partition keeps a deleted key. With Config.Swarm, a copy of the table is checked once
//     it has caught up.
//   - Once a mirror has caught up, every replica that may lead serves the source's keys and values. Only while it is
//     unverified may deleted keys remain, or keys that the source has rolled back be missing or outdated. After a
//     forced promotion, all replicas otherwise serve the same. The invariants about committed records don't apply to a
//     mirror, which removes them when its source does, and never while that is down.
//
// Faulty injects bugs. For each bug, the tests list a seed that detects it with three replicas. A bug in the node's
// goroutines or I/O, such as Faulty.BlockingTruncation, is injected into this package's replacement for them. That
// shows what the real state machines need from the node; the tests of packages cluster, peers and replication check
// that the node provides it. TestPlantedBugs changes the product's own code instead.
package brokers

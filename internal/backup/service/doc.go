// Package service is the broker side of backups: it finds a consistent point of the cluster, pauses compaction, and
// serves batches. Package backup is its client. The two are separate so that the broker's code doesn't have to import
// package backup and its dependencies.
//
// # The consistent point
//
// A backup consists of the metadata and, for each partition, the batches below an end offset. One broker collects the
// end offsets of the whole cluster in this order (pointSearch):
//
//  1. __transaction_state;
//  2. the internal topics with group offsets, so that no committed offset is beyond the end of its partition;
//  3. all other partitions;
//  4. __transaction_state again.
//
// If steps 1 and 4 return the same offsets, no transaction was committed or aborted in between. Every committed or
// aborted transaction then has all its records below the end offsets, and no other transaction has a marker below them.
// If the offsets differ, the broker asks the transaction coordinators to delay EndTxn requests, and tries again. The
// delay only makes success more likely: correctness depends on the comparison alone, so it is harmless if a coordinator
// moves to another broker or ignores the delay.
//
// # Reading
//
// Batches are read below the high watermark and validated by the broker that reads them. If the leader replica is
// corrupt, the other in-sync replicas are tried. Pausing compaction is best effort. Each response describes the state
// of the log's cleaner, and the client decides from that whether its copy is consistent.
//
// # Protocol
//
// Clients POST to /backup/cut (find a consistent point), /backup/read (read batches), /backup/pause (pause or resume
// compaction) and /backup/done (record a finished backup). Brokers call each other on the internal port. A request is
// JSON. A response is one line of JSON, followed by batches. Older brokers ignore unknown fields, and support only the
// cut and read routes.
package service

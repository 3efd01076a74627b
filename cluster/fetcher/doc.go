// Package fetcher is the state machine of a replica fetcher. A Fetcher decides which requests this node sends to one
// leader broker, for all partitions that it replicates from that broker, and how to handle the responses. It has no
// goroutine, lock, clock or I/O. Package replication drives it with a real connection, and the cluster simulation with
// simulated events.
//
// The driver repeats these steps:
//
//  1. Fetcher.Next returns a request to send.
//  2. Fetcher.HandleResponse turns its response into one Work for each partition that has something to do.
//  3. Work.Apply appends the records, or truncates the log. With fsync durability, the driver then syncs the log.
//  4. Fetcher.Report takes the log's new end offset. The next request fetches from there, which acknowledges the
//     records to the leader.
package fetcher

// Package fetcher is the state machine of a replica fetcher. A Fetcher decides which requests this node sends to one
// leader broker, for all partitions that it replicates from that broker, and how to handle the responses. It has no
// goroutine, lock, clock or I/O. Package replication drives it with a real connection, and the cluster simulation with
// simulated events.
package fetcher

// Package fetcher is the state machine of a replica fetcher. A Fetcher decides what this node requests from another
// broker, for all partitions that the other broker leads, and what to do with the responses. It has no goroutine, lock,
// clock or I/O: package replication gives it a connection, and the cluster simulation gives it events.
package fetcher

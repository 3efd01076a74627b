// Package replication replicates a node's follower partitions from their leaders on other brokers. It performs the I/O
// for package fetcher: it runs a goroutine and a connection for each leader, and syncs the followers' logs.
package replication

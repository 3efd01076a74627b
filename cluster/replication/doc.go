// Package replication replicates a node's follower partitions from their leaders on other brokers. It performs the I/O
// for package fetcher: it runs one goroutine and one connection per leader, and fsyncs the follower logs.
package replication

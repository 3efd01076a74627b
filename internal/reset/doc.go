// Package reset replaces the data of running brokers while their clients stay connected. It implements resets,
// snapshots and restores.
//
//	Cluster         pauses the brokers, stops their states and starts new ones, or rolls back
//	History         records what clients may have cached from earlier states; it outlives the brokers
//	ClientHandler   handles the requests of those clients, so that they continue without a restart
//	Stash           keeps the previous files on disk until the new state is committed
//	statefile       defines the snapshot file format
//
// A state is everything that clients can change: logs, metadata and coordinators. Package broker builds states. This
// package accesses them only through Broker and Swap.
package reset

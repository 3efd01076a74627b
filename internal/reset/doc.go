// Package reset replaces the data of running brokers while their clients stay connected. It implements resets,
// snapshots and restores.
//
//	Cluster         pauses the brokers, restarts them with other data, and rolls back if that fails
//	History         records what clients may have cached from before a reset; it outlives the brokers
//	roster          follows group members through their requests, to know those that no coordinator reports
//	staleReaders    lists the readers without a group that a reset has left at their old positions
//	ClientHandler   handles the requests of those clients, so that they continue without a restart
//	Stash           keeps the previous files on disk until the new data is committed
//	statefile       defines the snapshot file format
//
// A reset keeps a broker's client connections open, and restarts everything that clients can change: its logs, metadata
// and coordinators. These parts together are called an instance. Package broker implements an instance as the type
// broker.state. This package accesses instances only through the interfaces Broker and Swap.
package reset

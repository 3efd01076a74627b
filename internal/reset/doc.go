// Package reset replaces the data of running brokers while their clients stay connected: resets, snapshots and
// restores.
//
//	Cluster     pauses the brokers, ends their states and starts new ones, or rolls back
//	History     what clients may have cached from earlier states; it outlives the brokers
//	Returning   handles the requests of those clients, so that they continue without a restart
//	Stash       keeps the previous files on disk until the new state is committed
//	statefile   the snapshot file format
//
// A state is everything that clients can change: logs, metadata and coordinators. Package broker builds states; this
// package sees them only through Broker and Swap.
package reset

// Package tier moves the closed segments of tiered topics to an object store, and deletes them there (KIP-405). Package
// object has the objects' format and reads them.
//
//	Manager   the shell, one per broker: the periodic round, the upload workers and the sweeper
//	plan.go   the core: what to copy, where the log starts, which objects can be deleted
//
// # Invariants
//
//   - metadata.RemoteLog is the only record of what has been copied. A leader uploads first and then asks the
//     controller to append, which rejects a former leader, and any upload that began before the list last changed.
//   - Only decided, committed records are copied. So the remote log wins against any replica that contradicts it.
//   - An object's name is never used twice, and no conditional write is needed.
//   - A replica deletes a local segment only if the list covers it or the log start offset has passed it, and only
//     after it has found the cluster's marker in its own store.
//   - The log start offset moves in the metadata before any object is deleted.
//   - One broker sweeps, but any number could. An object is deleted only if the metadata don't list it and never can.
//
// # Objects
//
//	STORE/marker                                                   shows that a broker has the cluster's store
//	STORE/claims/TOKEN                                             detects a copy of the cluster; see claims.go
//	STORE/TOPIC-ID/PARTITION/BASE-END-EPOCH-VERSION-NONCE.segment  one metadata.RemoteSegment
//
// STORE is metadata.Image.RemoteStoreID, so several clusters can share a location.
//
// # Clocks
//
// Rounds and the delay before a deletion use the clock that tests can move, and an advance waits for the uploads that
// it causes. Deadlines, retries, the copy quota and listings use the system clock.
package tier

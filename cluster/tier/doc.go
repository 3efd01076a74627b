// Package tier copies the closed segments of tiered topics to an object store, and deletes them there when they expire
// (KIP-405). Package object defines the format of the objects and reads them.
//
// Each broker has one Manager. Once per remote.log.manager.task.interval.ms it runs a round, which applies retention
// and starts uploads. One broker of the cluster, called the sweeper, also deletes the objects that are no longer
// needed. The pure functions in plan.go decide what to copy, where the log starts and which objects can be deleted.
//
// # Invariants
//
//   - metadata.RemoteLog, the list of a partition's objects, is the only record of what has been copied. A leader
//     uploads objects first and then requests the controller to append them. The controller rejects the request if it
//     comes from a former leader, or if the upload started before the remote log last changed.
//   - Only records below the last stable offset are copied. The remote log therefore takes precedence over any replica
//     whose log conflicts with it.
//   - An object's name is never used twice, so no conditional write is needed.
//   - A replica deletes a local segment only if the remote log covers it or the log start offset has passed it. The
//     broker must also have found the object STORE/marker, which proves that it uses the cluster's object store.
//   - The log start offset advances in the metadata before any object is deleted.
//   - An object is deleted only if no remote log lists it and it can no longer be added to one. Several sweepers at
//     once would therefore be safe.
//
// # Objects
//
//	STORE/marker                                                   proves that a broker uses the cluster's store
//	STORE/claims/TOKEN                                             detects a cloned cluster; see claims.go
//	STORE/TOPIC-ID/PARTITION/BASE-END-EPOCH-VERSION-NONCE.segment  one metadata.RemoteSegment
//
// STORE is metadata.Image.RemoteStoreID, so several clusters can share a location.
//
// # Clocks
//
// Rounds and the delay before a deletion use the clock that tests can advance. A call that advances this clock blocks
// until the uploads that it triggers have finished. Timeouts, retries, the copy quota and listings use the system
// clock.
package tier

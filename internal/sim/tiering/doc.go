// Package tiering simulates tiered storage from one seed: a standalone broker or a cluster of three, the copies that an
// operator starts from them, and an object store that fails and lies.
//
// # What is real and what isn't
//
// tier.Manager, hosting.Replicas, replica.Partition, the data directories on vfs.Mem and the operations on the metadata
// are real. The simulation replaces the quorum, elections and the followers' fetch loops, and calls each Manager's
// tasks one at a time. Other events can happen at every request to the store or the controller. Run needs a
// testing/synctest bubble, which provides virtual time. A seed always gives the same run.
//
// # What happens
//
//   - Records are produced and deleted, segments roll, topics are created and deleted, tiering is disabled and enabled
//     again, leaders change, and brokers are killed.
//   - All data directories are copied. The copy starts later, instead of the original or beside it.
//   - A standalone broker's metadata log is truncated.
//   - A replica loses a segment that isn't copied yet, or has a shorter log than its leader when tiering is enabled.
//   - The store fails requests, loses responses and applies uploads late. For a while it is down, responds to every
//     request with a maintenance page, or reports success for uploads that it drops or truncates.
//   - An operator reattaches or discards the objects that the metadata can't explain.
//
// # Invariants
//
//   - Evidence: an object is deleted only if it was never committed, its cluster or operator decided so, or listed
//     objects hold the same records.
//   - Shared: no object is deleted while a running copy of the cluster lists it.
//   - Confirmed: a committed object is in the store, whole.
//   - LocalCopy: a replica deletes a record only if its deletion was decided, or a listed object holds it.
//   - Records: in the end, every acknowledged record that wasn't deleted can be read at its offset.
//   - Settles: in the end, no broker reports a failure, and the store has no unlisted objects.
//   - Restore: in the end, tier.Recover finds in the store what the metadata lists.
//
// Config can defeat a safeguard. The tests show that the simulation detects the resulting loss.
//
// # Whole brokers
//
// The tests in package tiering_test run three complete brokers and franz-go clients on real goroutines, in virtual
// time. They cover what the simulation replaces. A seed determines their faults, but doesn't replay them.
package tiering

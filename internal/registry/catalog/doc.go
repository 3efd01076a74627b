// Package catalog is the schema registry's state machine: subjects, versions, IDs, compatibility levels and modes. It
// starts no goroutines, reads no clock and does no I/O.
//
//	Apply     applies the next record of the topic _schemas, no matter which program wrote it
//	Decide    returns the records to write for a Change and the result for the client; it changes nothing
//	(most other methods are read-only queries)
//
// Apply must not run concurrently with any other method. All other methods may run concurrently.
//
// # Invariants
//
//   - An ID identifies one schema text, with its references, metadata and rules, for as long as a version uses it. If
//     another writer gives the ID to a different schema too, the ID is not served (shared_ids.go).
//   - A new ID is greater than every ID that its context has seen. After a recovery, it is far greater (reserved.go).
//   - Schema texts are returned exactly as stored. They are parsed only on demand, and compared in canonical form.
//
// # Records
//
// Keys and values are the JSON that Confluent's registry writes (records.go). Keys are compared after parsing, not byte
// by byte. A record that replaces or removes another reuses the exact bytes of the earlier record's key, so that log
// compaction treats both as the same key. A replacement also keeps the fields of the earlier value that kbroker doesn't
// know. Unreadable records and records of unknown types are skipped. The value null counts as a tombstone, because that
// is what the console tools make of one.
//
// One record is specific to kbroker. When the version with a context's highest ID is permanently deleted, compaction
// would remove every trace of that ID. kbroker therefore writes a DELETE_SUBJECT record for the reserved subject
// __highest_id. That record deletes nothing; it only preserves the ID in its highestId field. The same record in
// the global context reserves IDs in all contexts, and names the recovery for which it does so.
package catalog

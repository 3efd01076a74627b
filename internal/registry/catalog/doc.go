// Package catalog is the schema registry's state machine: subjects, versions, IDs, compatibility levels and modes. It
// has no goroutine, clock or I/O.
//
//	Apply     applies the next record of the topic _schemas, from any writer
//	Decide    returns the records that a Change needs and its result; it changes nothing
//	(other methods serve queries)
//
// Apply must not run concurrently with any other method. All other methods may run concurrently.
//
// # Invariants
//
//   - An ID identifies one text, with its references, metadata and rules, for as long as a version uses it. A record
//     that assigns a different text to an existing ID is skipped.
//   - A new ID is greater than every ID that its context has seen.
//   - Texts are served as stored. They are parsed only when a query needs it, and compared in canonical form.
//
// # Records
//
// Keys and values are the JSON that Confluent's registry writes (records.go). Keys are compared after parsing, not byte
// by byte. A record that replaces or removes another reuses the exact bytes of the earlier record's key, so that log
// compaction treats both as the same key. It also preserves unknown fields. Unreadable records and records of unknown
// types are skipped.
//
// One record is specific to kbroker. When the version with a context's highest ID is permanently deleted, compaction
// would remove every trace of that ID. A DELETE_SUBJECT record for the subject __highest_id, which deletes nothing,
// preserves the ID in its highestId field.
package catalog

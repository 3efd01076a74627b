// Package catalog is the core of the schema registry: subjects, their versions, ids, levels and modes. It has no
// goroutine, clock or I/O.
//
//	Apply     takes the next record of the topic _schemas, whoever wrote it
//	Decide    says which records a Change needs, and what to answer once they are committed; it changes nothing
//	others    answer questions
//
// Apply must not run at the same time as any other method. All others may run concurrently.
//
// # Invariants
//
//   - An id stands for one text, with its references, metadata and rules, as long as a version uses it. A record that
//     gives it another text is skipped.
//   - A new id is above every id that its context has seen.
//   - Texts are served as they are stored. They are parsed only when a question needs it, and compared in our own form.
//
// # Records
//
// Keys and values are the JSON that Confluent's registry writes (records.go). Keys are compared by meaning. A record
// that replaces or removes another one gets its key's bytes, so that compaction pairs them, and keeps the fields that
// are unknown here. Records of unknown types, and those that can't be read, are skipped.
//
// One record is our own. When the version with a context's highest id is removed for good, compaction would remove
// every trace of that id. So a DELETE_SUBJECT record for the subject __highest_id, which deletes nothing, keeps it in a
// field highestId.
package catalog

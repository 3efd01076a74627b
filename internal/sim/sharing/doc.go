// Package sharing simulates share groups in a cluster of three brokers from one seed. Groups read partitions while
// brokers are killed and leaders move, and this package checks what becomes of each record.
//
// # What is real and what isn't
//
// Real are:
//   - the share coordinators over coord.Runtime, and the way to them from other brokers (sharecoord)
//   - the sessions and partitions of share groups (share.Service)
//   - the handlers of ShareFetch, ShareAcknowledge and the share states, and wire (package server)
//
// This package has its own code for what lies around them: the logs, which keep what is committed and may lose the rest
// when a leader changes; elections and metadata, of which each broker learns late; the network; dead-letter topics.
// Package brokers simulates the first three.
//
// # Faults
//
//   - Brokers are killed and come back without memory.
//   - Leaders of data and of the coordinators' partitions move, and old ones learn of that late.
//   - Requests and answers between brokers are lost; a request may arrive after its sender has given up.
//   - Members don't acknowledge what they got, don't hear the answer, or lose their connection.
//
// # Invariants
//
//   - One holder: while a leader leads, no two members hold a record at the same time.
//   - Acknowledged: a record isn't delivered again after its member was told that it is done with it.
//   - Forgotten: after the last fault every record is finished, and somebody finished it, or had it as often as is
//     allowed.
//   - Start offset: it never goes back.
//   - Buried: of a group with a dead-letter topic, that has each record that nobody accepts.
//   - Woken: a fetch that waits is answered once there are records for it.
//
// Faulty breaks a rule on purpose. The tests name a seed that finds each mistake.
package sharing

// Package sharing simulates share groups in a cluster of three brokers from one seed. Groups read partitions while
// brokers are killed and leaders move, and this package checks the delivery of each record.
//
// # What is real and what isn't
//
// These components are real:
//   - the share coordinators over coord.Runtime, and the routing of requests to them (sharecoord)
//   - the sessions and partitions of share groups (share.Service)
//   - the handlers of ShareFetch, ShareAcknowledge and the share states, and wire (package server)
//
// This package simulates their surroundings: the logs, which keep what is committed and may lose the rest when a leader
// changes; elections and metadata, of which each broker learns late; the network; dead-letter topics. Package brokers
// simulates the first three.
//
// # Faults
//
//   - Brokers are killed and restart without their in-memory state.
//   - Leaders of data and of the coordinators' partitions move, and old ones learn of that late.
//   - Requests and responses between brokers are lost; a request may arrive after its sender has given up.
//   - Members fail to acknowledge records, miss the response, or lose their connection.
//
// # Invariants
//
//   - One holder: while a leader leads, no two members hold a record at the same time.
//   - Acknowledged: a record isn't delivered again after its final acknowledgement was confirmed.
//   - Forgotten: after the last fault every record is finished, either by a member or by reaching the delivery limit.
//   - Start offset: it never decreases.
//   - Buried: a group's dead-letter topic has every record that no member accepted.
//   - Woken: a parked fetch completes once there are records for it.
//
// Faulty injects bugs. For each bug, the tests list a seed that detects it.
package sharing

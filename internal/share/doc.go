// Package share delivers the records of a partition to share groups (KIP-932). Any member of a group may acquire any
// record, and acknowledges each record individually.
//
//	Partition   one group's state for one partition, like Kafka's SharePartition. No I/O, goroutines or clock
//	Sessions    a broker's share sessions, one for each group member
//	Service     the share partitions that this broker leads. Each is loaded from the share coordinator on first use,
//	            and its changes are persisted there before an acknowledgement succeeds
//
// # Record states
//
//	Available -> Acquired -> Acknowledged                    accepted
//	                      -> Available                       released, or its lock has expired
//	                      -> Archived                        rejected, a gap, or the delivery count limit is reached
//	                      -> Archiving -> Archived           the same, if the group has a dead-letter topic
//
// # Invariants
//
//   - The runs of a Partition cover its offsets from start to end without gaps. A run is a range of adjacent records
//     with the same state, so memory and time depend on the number of distinct states, not on the number of records.
//   - An acknowledgement changes a record's state only once the share coordinator has persisted the change. Until then,
//     the record can be neither acquired nor acknowledged again.
//   - The start offset advances only over complete records. For records that have reached the delivery count limit, it
//     advances only once the share coordinator has persisted their final state.
//   - Aborted records, and acquisitions of only empty batches (Batch.Empty), are archived without a delivery.
//   - As in Kafka, delivery counts are persisted on acknowledgement or lock expiration, not on delivery.
//
// A record is complete once it is Acknowledged or Archived. IDs such as SHARE-14 refer to the rules in
// docs/contributing/kafka-rules.md.
package share

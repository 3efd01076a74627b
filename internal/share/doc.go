// Package share hands out the records of a partition to share groups (KIP-932): any member of a group may get any
// record, and acknowledges each one individually.
//
//	Partition   the core: what one group has of one partition. No I/O, no goroutine, no clock
//	Sessions    the share sessions of a broker, one for each member of a group
//	Service     the shell: the partitions that this broker leads, loaded from the share coordinator at first use and
//	            written through it before an acknowledgement succeeds
//
// # What becomes of a record
//
//	Available -> Acquired -> Acknowledged                    accepted
//	                      -> Available                       released, or its lock has expired
//	                      -> Archived                        rejected, a gap, or delivered as often as is allowed
//	                      -> Archiving -> Archived           the same, while it is written to the dead-letter topic
//
// # Invariants
//
//   - The runs of a Partition cover its offsets from start to end without gaps. Neighbours that are alike are one run,
//     so memory and time depend on how differently records were treated, not on how many there are.
//   - An acknowledgement changes a record's state only once the share coordinator has stored it. Until then the record
//     is neither handed out nor acknowledged again.
//   - The start offset moves over finished records only, and not before the share coordinator has stored that they were
//     delivered as often as is allowed.
//   - Delivery counts are stored with the acknowledgement or the expiry, not with the delivery, as in Kafka.
package share

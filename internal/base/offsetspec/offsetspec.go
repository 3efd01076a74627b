// Package offsetspec names the special timestamps of ListOffsets, like Kafka's OffsetSpec. Each one requests a
// particular offset instead of a lookup by time.
package offsetspec

const (
	// Latest requests the offset after the last record that the caller may read.
	Latest = -1
	// Earliest requests the log start offset.
	Earliest = -2
	// MaxTimestamp requests the offset of the record with the largest timestamp. It needs ListOffsets version 7.
	MaxTimestamp = -3
	// EarliestLocal requests the first offset on the broker's disk. It needs version 8.
	EarliestLocal = -4
	// LatestTiered requests the last offset in tiered storage. It needs version 9.
	LatestTiered = -5
	// EarliestPendingUpload requests the first offset that isn't in tiered storage yet. It needs version 11.
	EarliestPendingUpload = -6
)

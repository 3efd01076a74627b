// Package unread decides what a consumer's unread offsets in a partition start with: a record, an open transaction, or
// nothing but transaction markers and aborted records. The package has no clock and does no I/O: callers fetch, and
// pass in what they have found.
package unread

import "time"

// LongTransaction is the age from which an open transaction is worth reporting. A busy producer nearly always has a
// younger one.
const LongTransaction = 5 * time.Second

const (
	// MaxBytes is how many bytes of batches without a visible record a Search looks past.
	MaxBytes = 16 << 20
	// The size of a Search's fetches doubles from minFetchBytes to maxFetchBytes.
	minFetchBytes = 16 << 10
	maxFetchBytes = 1 << 20
)

// Cause is the reason why a consumer has lag.
type Cause int

const (
	// Unknown means that the search hasn't found the cause, or has given up.
	Unknown Cause = iota
	// NoRecords means that the consumer has read everything.
	NoRecords
	// Record means that every consumer can read the next record.
	Record
	// OpenTransaction means that the partition's oldest open transaction withholds the next record from read_committed
	// consumers.
	OpenTransaction
)

// Log has a partition's last stable offset and its high watermark. They are equal if no transaction is open.
type Log struct{ LastStable, End int64 }

// Fetch is a request for the batches from an offset on.
type Fetch struct {
	Offset        int64
	MaxBytes      int32
	ReadCommitted bool
}

// Fetched is the outcome of a Fetch.
type Fetched struct {
	// Next is the offset of the first record that isn't known to be aborted, if HasRecord is set. Otherwise, it is the
	// offset after the fetched batches.
	Next      int64
	HasRecord bool
	// TimestampMillis is the timestamp of that record. It is negative if the record has none.
	TimestampMillis int64
	// Bytes is the size of the fetched batches.
	Bytes int
}

// Search looks for a consumer's next record. It stays valid while the log grows and its transactions end.
type Search struct {
	// reached is the offset before which the consumer has no record to read.
	reached int64
	// hasRecord is set if a record is at reached. If it was fetched from beyond the last stable offset, it is undecided:
	// it may still be aborted.
	hasRecord, undecided bool
	bytes                int
}

// From starts a search at the offset that a consumer reads next.
func From(offset int64) Search { return Search{reached: offset} }

// Reached returns the offset before which the consumer has no record to read.
func (s *Search) Reached() int64 { return s.reached }

// Cause returns what the search has shown so far.
func (s *Search) Cause(log Log) Cause {
	switch {
	case s.reached >= log.End:
		return NoRecords
	case s.reached >= log.LastStable:
		return OpenTransaction
	case s.hasRecord && !s.undecided:
		return Record
	}
	return Unknown
}

// Continue calls fetch until the cause is certain or MaxBytes are used up. It also returns if a fetch fails or makes no
// progress, and can then be called again.
func (s *Search) Continue(log Log, fetch func(Fetch) (Fetched, error)) error {
	for !s.isCertain(log) && s.bytes < MaxBytes {
		request := Fetch{Offset: s.reached, MaxBytes: int32(min(max(s.bytes, minFetchBytes), maxFetchBytes)),
			ReadCommitted: s.reached < log.LastStable}
		got, err := fetch(request)
		if err != nil {
			return err
		}
		if got.Next <= s.reached && !got.HasRecord {
			return nil
		}

		s.reached, s.hasRecord, s.undecided = got.Next, got.HasRecord, !request.ReadCommitted
		s.bytes += got.Bytes
	}
	if s.isCertain(log) {
		s.bytes = 0 // what is appended or aborted later gets its own MaxBytes
	}
	return nil
}

// isCertain reports whether no fetch can change the cause.
func (s *Search) isCertain(log Log) bool {
	// A read_uncommitted consumer may have passed the transaction's start, and have only markers left.
	if s.reached > log.LastStable && s.reached < log.End {
		return s.hasRecord
	}
	return s.Cause(log) != Unknown
}

package metadata

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
)

// This file has the part of LinkState that brokers exchange during a promotion, and about late records after it.

// DrainReport is a broker's confirmation that it has no forwarded writes in flight for a promotion's topics.
type DrainReport struct {
	// Offsets is the sum of the log end offsets of the partitions that the broker leads. DirectWriteMillis is when the
	// broker last mirrored a batch that was written directly to the source, rather than forwarded. In a note, it is on
	// the clock of the broker that requested the promotion.
	Offsets           int64 `json:"offsets"`
	DirectWriteMillis int64 `json:"directWriteMillis"`
}

// MovedProducer is the producer ID, epoch and transaction timeout of a transactional ID at the source.
type MovedProducer struct {
	ID            int64 `json:"id"`
	Epoch         int16 `json:"epoch"`
	TimeoutMillis int32 `json:"timeoutMillis"`
}

// RecoveredOffsets records how far a promoted topic's late records have been copied.
type RecoveredOffsets struct {
	// SealedMillis identifies the promotion, in case the topic is deleted and mirrored again.
	SealedMillis int64   `json:"sealedMillis"`
	Next         []int64 `json:"next"`

	// The following fields are new in format version 18. Older brokers drop them.

	// Producers are the producer IDs with which recoveries have written to the topic.
	Producers []int64 `json:"producers,omitempty"`
	// Ends are the promotion's end offsets, after which the records were appended.
	Ends []int64 `json:"ends,omitempty"`
}

var (
	drainTable = &table[DrainReport]{kind: resourceLinkNote, holds: isNote(drainedNote),
		encode: encodeJSON[DrainReport], decode: decodeJSON[DrainReport]}

	movedProducerTable = &table[MovedProducer]{kind: resourceLinkNote, holds: isNote(transactionNote),
		encode: encodeJSON[MovedProducer], decode: decodeJSON[MovedProducer]}

	recoveredTable = &table[RecoveredOffsets]{kind: resourceLinkNote, holds: isNote(recoveredNote),
		encode: encodeJSON[RecoveredOffsets], decode: decodeJSON[RecoveredOffsets]}

	recoveryLockTable = &table[int64]{kind: resourceLinkNote, holds: isNote(recoveryLockNote),
		encode: encodeInt64, decode: decodeInt64}
)

func drainedPrefix(broker int32) string { return drainedNote + numberKey(broker) + "/" }

// ReportsDrains reports whether a broker writes a DrainReport for each promotion. Older versions don't.
func (s LinkState) ReportsDrains(broker int32) bool {
	return s.note(BrokerNote(broker)) == confirmedWithDrain
}

// DrainReport returns a broker's report for a promotion.
func (s LinkState) DrainReport(broker int32, p Promotion) (DrainReport, bool) {
	return drainTable.ofLink(s, drainedPrefix(broker)+encodeInt64(p.BegunMillis))
}

// Drain replaces a broker's reports. They are keyed by Promotion.BegunMillis.
func (s LinkState) Drain(broker int32, reports map[int64]DrainReport) LinkChange {
	texts := map[string]string{}
	for begunMillis, r := range reports {
		texts[encodeInt64(begunMillis)] = drainTable.encode(r)
	}
	return s.replaceNotes(drainedPrefix(broker), texts)
}

// PendingProducers returns the transactional IDs that have yet to be imported. A value is nil if it can't be decoded.
func (s LinkState) PendingProducers() map[string]*MovedProducer {
	pending := map[string]*MovedProducer{}
	for id := range s.notes(transactionNote) {
		pending[id] = nil
		if p, ok := movedProducerTable.ofLink(s, transactionNote+id); ok {
			pending[id] = &p
		}
	}
	return pending
}

// OfferProducer adds a transactional ID to the PendingProducers.
func (s LinkState) OfferProducer(id string, p MovedProducer) LinkChange {
	return setNote(transactionNote+id, movedProducerTable.encode(p))
}

// CanImportProducers reports whether a topic has been sealed. Until then, the promotion may still fail, in which case
// the producers continue at the source.
func (s LinkState) CanImportProducers() bool { return len(s.TopicsIn(Sealed, Promoted)) > 0 }

// ImportProducers removes transactional IDs from the PendingProducers. It is wrong unless CanImportProducers.
func (s LinkState) ImportProducers(ids []string) LinkChange {
	if !s.CanImportProducers() {
		return s.wrongTransition("cannot import transactional IDs before a topic is sealed")
	}
	texts := map[string]string{}
	for _, id := range ids {
		texts[id] = ""
	}
	return setNotes(transactionNote, texts)
}

// LateRecords describes the records of a topic that were last seen only at the source, or is "".
func (s LinkState) LateRecords(topic string) string { return s.note(lateNote + topic) }

// LateTopics returns the LateRecords of each topic that has some.
func (s LinkState) LateTopics() map[string]string { return s.notes(lateNote) }

// SeeLateRecords sets a topic's LateRecords.
func (s LinkState) SeeLateRecords(topic, description string) LinkChange {
	return setNote(lateNote+topic, description)
}

// ClearLateRecords records that the source has no late records of a topic.
func (s LinkState) ClearLateRecords(topic string) LinkChange { return setNote(lateNote+topic, "") }

// WasRecovered reports whether a recovery has stored its progress in a topic.
func (s LinkState) WasRecovered(topic string) bool { return s.note(recoveredNote+topic) != "" }

// Recovered returns, for each of the source's partitions, the first offset that has not been copied to this cluster.
func (s LinkState) Recovered(topic string, partitions int) RecoveredOffsets {
	f, _ := s.img.MirrorTopic(topic)
	r, ok := recoveredTable.ofLink(s, recoveredNote+topic)
	if !ok || r.SealedMillis != f.SealedMillis {
		r = RecoveredOffsets{SealedMillis: f.SealedMillis, Next: f.Ends}
	}
	r.Next, r.Producers = slices.Clone(r.Next), slices.Clone(r.Producers)

	for n := range min(len(r.Ends), len(f.Ends), len(r.Next)) {
		if f.Ends[n] < r.Ends[n] { // a restore has ended the partition before its recovered records
			r.Next[n] = f.Ends[n]
		}
	}
	r.Ends = f.Ends
	r.Next = append(r.Next, make([]int64, max(partitions-len(r.Next), 0))...)
	return r
}

// AdvanceRecovery stores how far a topic's late records have been copied.
func (s LinkState) AdvanceRecovery(topic string, r RecoveredOffsets) LinkChange {
	return setNote(recoveredNote+topic, recoveredTable.encode(r))
}

// RecoveryLock allows only one recovery of a link at a time. Once another recovery has taken it over, its changes fail
// with INVALID_UPDATE_VERSION.
type RecoveryLock struct{ UntilMillis int64 }

// LockRecovery takes the lock. It is wrong while another recovery holds it.
func (s LinkState) LockRecovery(nowMillis int64, lock RecoveryLock) LinkChange {
	if untilMillis, _ := recoveryLockTable.ofLink(s, recoveryLockNote); untilMillis > nowMillis {
		return LinkChange{err: NewAPIError(kerr.PolicyViolation, "another recovery of link %s is running. Wait for it to "+
			"finish. If it was interrupted, its lock expires within a minute", s.link)}
	}
	return swapNote(recoveryLockNote, s.note(recoveryLockNote), lock.text())
}

// ExtendRecovery replaces the lock that the caller holds.
func (s LinkState) ExtendRecovery(held, next RecoveryLock) LinkChange {
	return swapNote(recoveryLockNote, held.text(), next.text())
}

// UnlockRecovery releases the lock that the caller holds.
func (s LinkState) UnlockRecovery(held RecoveryLock) LinkChange {
	return swapNote(recoveryLockNote, held.text(), "")
}

func (l RecoveryLock) text() string { return recoveryLockTable.encode(l.UntilMillis) }

package scrub

import (
	"errors"
	"slices"
	"strings"

	"github.com/kbroker/kbroker/storage"
)

// MaxListed limits the partitions in each list of a response, and maxListedRanges the offset ranges of each.
const (
	MaxListed       = 1000
	maxListedRanges = 16
)

// Damage describes a damaged replica.
type Damage struct {
	Partition string `json:"partition"`
	// Offsets are the first of the damaged ranges. It is empty if only the transaction index has to be rebuilt.
	Offsets []storage.OffsetRange `json:"offsets"`
	// Error is why the last repair failed. It is empty before the first attempt has ended.
	Error string `json:"error,omitempty"`
	// Disputed is true if the records are readable, but another replica has different ones.
	Disputed bool `json:"disputed,omitempty"`
	// Skipped is true if all of the offsets are recorded as lost, so that consumers skip them.
	Skipped bool `json:"skipped,omitempty"`
	// Remedy is what an operator can do. It is empty if the broker needs no help so far, or runs an older version.
	Remedy string `json:"remedy,omitempty"`
}

const fromBackupRemedy = "if you have a backup, run kbroker cluster scrub --from-backup LOCATION"

// LossRemedy returns the remedy for the unacknowledged losses of some partitions.
func LossRemedy(partitions ...string) string {
	return fromBackupRemedy + "; if you have the segment files, stop the broker and put them back; otherwise " +
		"acknowledge the loss with " + AcceptLossCommand + strings.Join(partitions, ",")
}

// remedy returns what an operator can do about damage whose repair has ended with the given error.
func remedy(d Damage, failure error) string {
	switch {
	case isDispute(failure):
		return "compare the replicas with kbroker log dump, then stop the broker with the wrong records, move that " +
			"partition's directory away, and start it"
	case errors.Is(failure, errDeferred), errors.Is(failure, storage.ErrNoSpace):
		tp, _ := storage.ParsePartitionDir(d.Partition)
		return "add disk space, or let the old records expire on all replicas with kbroker config set topic " + tp.Topic +
			" retention.bytes=BYTES"
	case errors.Is(failure, ErrNoCopy) && d.Skipped:
		return LossRemedy(d.Partition)
	case errors.Is(failure, ErrNoCopy):
		return fromBackupRemedy + "; otherwise let consumers skip these offsets with " + AcceptLossCommand + d.Partition
	case d.Skipped:
		return "consumers skip these offsets; bring that copy back, or remove its broker with kbroker cluster decommission"
	}
	return "bring that copy back, or let consumers skip these offsets until then with " + AcceptLossCommand + d.Partition
}

// Damaged lists the first MaxListed damaged replicas, sorted by name, and returns how many there are in all.
func (s *Scrubber) Damaged() (listed []Damage, total int) {
	for r, l := range s.openLogs {
		if dispute, _ := s.difference(l); dispute == nil && !l.Integrity().NeedsRepair() {
			continue
		}
		if total++; total <= MaxListed {
			listed = append(listed, s.damageOf(r, l))
		}
	}
	slices.SortFunc(listed, func(a, b Damage) int { return strings.Compare(a.Partition, b.Partition) })
	return listed, total
}

// Repairing returns the number of damaged replicas, without those whose repair has to wait for an operator.
func (s *Scrubber) Repairing() (n int) {
	for _, l := range s.openLogs {
		if !awaitsRepair(l) {
			continue
		}
		if err := s.failure(l); !errors.Is(err, ErrNoCopy) && !errors.Is(err, ErrUnsupported) &&
			!errors.Is(err, errDeferred) {
			n++
		}
	}
	return n
}

// awaitsRepair reports whether a log has damage other than recorded losses.
func awaitsRepair(l *storage.Log) bool { return l.Integrity().NeedsRepair() && !onlyLost(l) }

// onlyLost reports whether a log is damaged, and all of its damage is lost.
func onlyLost(l *storage.Log) bool {
	return len(l.Integrity().Damaged()) > 0 && len(l.Integrity().Unresolved()) == 0
}

func (s *Scrubber) damageOf(r Replica, l *storage.Log) Damage {
	ranges, failure := l.Integrity().Unresolved(), s.failure(l)
	d := Damage{Partition: r.Name().String(), Offsets: listedRanges(ranges)}
	switch dispute, _ := s.difference(l); {
	case dispute != nil && len(ranges) == 0:
		d.Offsets, d.Disputed = []storage.OffsetRange{dispute.Offsets}, true
		failure = dispute
	case onlyLost(l):
		d.Offsets, d.Skipped = listedRanges(l.Integrity().Damaged()), true
	}
	if failure != nil {
		d.Error, d.Remedy = failure.Error(), remedy(d, failure)
	}
	return d
}

func listedRanges(ranges []storage.OffsetRange) []storage.OffsetRange {
	return ranges[:min(len(ranges), maxListedRanges)]
}

// appendListed appends to a list that has at most MaxListed elements.
func appendListed[T any](list []T, element T) []T {
	if len(list) >= MaxListed {
		return list
	}
	return append(list, element)
}

package clusterlink

import (
	"errors"
	"fmt"
	"maps"
	"strings"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
)

// attempt is the coordinator's in-memory state of a promotion in progress. A new coordinator starts a new attempt.
type attempt struct {
	metadata.Promotion
	// ends are the end offsets that were last observed. They have not changed since unchangedSince.
	ends           map[partition]listed
	unchangedSince time.Time
	// writer names the partition whose end offset changed most recently, to show the operator where producers are still
	// writing.
	writer string
	// waitsFor is the reason why the latest step did not seal the topics.
	waitsFor string
}

// observe records end offsets, and reports whether they and their leader epochs are the same as before.
func (a *attempt) observe(now time.Time, ends map[partition]listed) (unchanged bool) {
	same := func(x, y listed) bool { return x.offset == y.offset && x.leaderEpoch == y.leaderEpoch }
	if a.ends != nil && maps.EqualFunc(a.ends, ends, same) {
		return true
	}
	for _, tp := range sortedPartitions(ends) {
		if before, known := a.ends[tp]; known && before.offset != ends[tp].offset {
			a.writer = tp.String()
		}
	}
	a.ends, a.unchangedSince = ends, now
	return false
}

// checkQuiet returns nil if the source's end offsets have not changed for the quiet period and no transaction is open
// there. stable holds the source's last stable offsets, which must have been read before ends.
func (a *attempt) checkQuiet(now time.Time, stable, ends map[partition]listed) error {
	if err := firstError(ends, "at the source"); err != nil {
		return err
	}
	if err := firstError(stable, "at the source"); err != nil {
		return err
	}
	unchanged := a.observe(now, ends)
	quiet := unchanged && now.Sub(a.unchangedSince) >= millis(a.QuietMillis)
	if !quiet && a.writer != "" {
		return fmt.Errorf("a producer is still writing to %s at the source", a.writer)
	}
	for _, tp := range sortedPartitions(ends) {
		if stable[tp].offset < ends[tp].offset {
			return fmt.Errorf("%v has an open transaction at the source, starting at offset %d", tp, stable[tp].offset)
		}
	}
	if !quiet {
		return fmt.Errorf("the quiet period (%v without writes to the source) has not elapsed yet", millis(a.QuietMillis))
	}
	return nil
}

// checkCaughtUp returns nil if each local end offset equals the source's.
func (a *attempt) checkCaughtUp(local map[partition]listed) error {
	if err := firstError(local, "in this cluster"); err != nil {
		return err
	}
	for _, tp := range sortedPartitions(a.ends) {
		own, end := local[tp], a.ends[tp].offset
		if own.offset != end {
			return fmt.Errorf("%v ends at offset %d in this cluster, but at offset %d in the source cluster", tp, own.offset,
				end)
		}
	}
	return nil
}

// checkNoDirectWrites returns nil if no producer has written directly to the source for DirectQuietMillis. Writes that
// the link forwarded don't count. The drain reports contain the time at which the last direct write was mirrored, even
// if that was before the promotion started. Forwarding therefore doesn't have to be paused for all of
// DirectQuietMillis.
func (a *attempt) checkNoDirectWrites(now time.Time, reports []metadata.DrainReport) error {
	unreported, since := int64(0), time.Time{}
	for _, end := range a.ends {
		unreported += end.offset
	}
	for _, r := range reports {
		unreported -= r.Offsets
		if at := time.UnixMilli(r.DirectWriteMillis); at.After(since) {
			since = at
		}
	}
	if unreported != 0 || len(reports) == 0 || since.After(a.unchangedSince) {
		since = a.unchangedSince
	}
	if now.Sub(since) < millis(a.DirectQuietMillis) {
		return fmt.Errorf("a producer has written directly to the source within the last %v", millis(a.DirectQuietMillis))
	}
	return nil
}

// missingOffsets describes the topic's offsets that exist at the source but are beyond the local end offsets. It
// returns "" if there are none.
func missingOffsets(topic string, local []int64, source map[partition]listed) string {
	var ranges []string
	total := int64(0)
	for n, end := range local {
		if s := source[partition{Topic: topic, Partition: int32(n)}]; s.err == nil && s.offset > end {
			total += s.offset - end
			ranges = append(ranges, fmt.Sprintf("partition %d: %d to %d", n, end, s.offset-1))
		}
	}
	if total == 0 {
		return ""
	}
	return fmt.Sprintf("%d offsets are only at the source (%s)", total, summary(ranges, ", "))
}

// forcedDifference describes how a topic may differ from the source after a forced promotion; "" if it doesn't differ.
func forcedDifference(t metadata.MovedTopic, source map[partition]listed) string {
	var parts []string
	if missing := missingOffsets(t.Name, t.Ends, source); missing != "" {
		parts = append(parts, missing)
	}
	for n, end := range t.Ends {
		s := source[partition{Topic: t.Name, Partition: int32(n)}]
		if s.err != nil {
			parts = append(parts, fmt.Sprintf("could not check whether the source has records after offsets %v: %s",
				t.Ends[:min(len(t.Ends), maxListed)], describe(s.err)))
			break
		}
		if s.offset < end {
			parts = append(parts, fmt.Sprintf("partition %d ends at offset %d in this cluster, but at offset %d in the source "+
				"cluster", n, end, s.offset))
		}
	}
	return summary(parts, "; ")
}

// producerState is a producer's transaction state in a mirrored partition.
type producerState struct {
	tp partition
	id int64
	// hasMarker is set if the partition has a transaction marker of this producer. openFrom is the first offset of the
	// producer's open transaction, or -1.
	hasMarker bool
	openFrom  int64
}

// splitTransactions describes the committed transactions that may be only partly mirrored: a producer's transaction has
// ended in one partition, while another partition has an open transaction of that producer or may be missing records.
func splitTransactions(producers []producerState, local, source map[partition]listed) (splits []string) {
	var incomplete []partition
	for _, tp := range sortedPartitions(local) {
		if source[tp].err != nil || source[tp].offset != local[tp].offset {
			incomplete = append(incomplete, tp)
		}
	}
	open := map[int64][]partition{}
	for _, p := range producers {
		if p.openFrom >= 0 {
			open[p.id] = append(open[p.id], p.tp)
		}
	}
	reported := map[int64]bool{}
	for _, p := range producers {
		if !p.hasMarker || reported[p.id] {
			continue
		}
		other, found := otherThan(p.tp, open[p.id])
		how := "is unfinished in %v and would be aborted there"
		if !found {
			other, found = otherThan(p.tp, incomplete)
			how = "may have records missing in %v"
		}
		if found {
			reported[p.id] = true
			splits = append(splits, fmt.Sprintf("a transaction of producer %d may be committed in %v but "+how, p.id, p.tp,
				other))
		}
	}
	return splits
}

func otherThan(tp partition, among []partition) (partition, bool) {
	for _, other := range among {
		if other != tp {
			return other, true
		}
	}
	return partition{}, false
}

// maxDifferences is the maximum number of differences that are listed in an error or in the status.
const maxDifferences = 50

// differencesError lists the differences that make a promotion fail. Waiting would not resolve them.
type differencesError []string

// firstDifference is the text with which the numbered list starts in the message of a differencesError.
const firstDifference = ": (1) "

func (e differencesError) Error() string {
	var numbered []string
	for i, difference := range e {
		numbered = append(numbered, fmt.Sprintf("(%d) %s", i+1, difference))
	}
	return "the result would differ from the source: " + strings.Join(firstOf(numbered, maxDifferences), "; ") +
		". Resolve these differences, or pass --accept-loss to promote anyway"
}

// rejectDifferences returns an error if there are differences that the operator has not accepted.
func rejectDifferences(p metadata.Promotion, differences []string) error {
	if len(differences) == 0 || p.AcceptLoss {
		return nil
	}
	return differencesError(differences)
}

// errNotPromoted means that the promotion failed and the topics are still mirrors.
var errNotPromoted = errors.New("nothing was promoted")

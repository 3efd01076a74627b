package clusterlink

import (
	"errors"
	"fmt"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
)

// A compacted mirror whose keys may differ from the source's is marked as unverified (metadata.MirrorTombstones). Only
// a new copy repairs it, during which the keys exist only at the source. The operator therefore chooses the time.

// unverifiedCauses describes the mark, which doesn't say why it was stored.
const unverifiedCauses = "keys may be missing or outdated because the source lost records that had replaced older " +
	"values, or deleted keys may remain because the copy took longer than delete.retention.ms"

var errMarkPending = errors.New("the source lost records, and the mirror waits for this cluster's controller to mark " +
	"it as unverified before it is truncated")

// markUnverified asks for the mark. It returns errMarkPending until the mark is stored, and so outlasts this leader.
func (m *mirror) markUnverified() (err error) {
	m.emptied = false // the latest copy doesn't withdraw this mark
	m.updateReport(func(r *report) {
		if r.tombstones != recopyRequested {
			r.tombstones = tombstonesMissed
		}
		if !r.markStored {
			err = errMarkPending
		}
	})
	return err
}

// recopyIfRequested empties an unverified mirror that the operator has resumed. It is called once the source has
// responded to a fetch, which shows whether it can supply the records again.
func (m *mirror) recopyIfRequested(now time.Time) error {
	fetchFailed := now.Before(m.retryAt) || m.outOfRange || m.verifiedEpoch != m.epoch
	if fetchFailed || m.emptied || m.currentReport().tombstones != recopyRequested {
		return nil
	}

	m.local.KeepMirrorCopy() // the source may still fail before the new copy is complete
	if err := m.reset(m.at.Start); err != nil {
		return err
	}
	m.updateReport(func(r *report) { r.lag = max(m.sourceEnd.EndOffset-m.at.End, 0) })
	return nil
}

// reconcileMark compares the report with the stored mark, and returns the mark that must be stored.
func (r *report) reconcileMark(stored metadata.MirrorTombstones) (next metadata.MirrorTombstones) {
	r.tombstones, next = reconcileTombstones(r.tombstones, stored)
	r.markStored = stored != "" && next != ""
	return next
}

// unverifiedTopics returns the topics of a link that have a marked partition.
func unverifiedTopics(state metadata.LinkState) map[string]bool {
	topics := map[string]bool{}
	for tp := range state.Tombstones() {
		topics[tp.Topic] = true
	}
	return topics
}

// unverifiedProblem describes an unverified mirror, and how to repair it.
func (l *link) unverifiedProblem() string {
	return fmt.Sprintf("%s. If the copy was too slow, increase that config at the source or the link's --rate. Run "+
		"'kbroker follow resume %s' to empty the mirror and copy it again", unverifiedCauses, l.Name)
}

// describeUnverified returns a line with the text for each of the topics that is unverified.
func (l *link) describeUnverified(topics []string, text string) (lines []string) {
	marked := unverifiedTopics(l.state())
	for _, name := range topics {
		if marked[name] {
			lines = append(lines, "topic "+name+" is unverified: "+text)
		}
	}
	return lines
}

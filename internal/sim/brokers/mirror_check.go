package brokers

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/base/mapkeys"
	"github.com/kbroker/kbroker/internal/sim/events"
)

// This file checks that once a mirror has caught up, every replica that may lead serves what the source has. The
// invariants of other partitions don't apply, because a mirror removes committed records when its source does.

// ownKeyPrefix starts the keys that are written after the promotion.
const ownKeyPrefix = "own-"

// mirrorPosition is how far a leader has committed the mirror.
type mirrorPosition struct {
	leader        *life
	epoch         int32
	highWatermark int64
}

// position returns the position of the latest leader, or the zero value.
func (m *mirroring) position() mirrorPosition {
	l := m.leader()
	if l == nil || l.replicas[mirrored].p.OffsetsKnown() != nil {
		return mirrorPosition{}
	}
	r := l.replicas[mirrored]
	return mirrorPosition{leader: l, epoch: r.epoch, highWatermark: r.p.HighWatermark()}
}

// followsSource reports whether the last committed record is one that the source has now.
func (m *mirroring) followsSource(at mirrorPosition) bool {
	if at.highWatermark == 0 || at.highWatermark > m.source.end() {
		return false
	}
	last := at.highWatermark - 1
	return at.leader.replicas[mirrored].log().EpochOf(last) == m.source.written[last].epoch
}

// hasCaughtUp reports whether the link's status shows no lag and no problem.
func (m *mirroring) hasCaughtUp() bool {
	at := m.position()
	return at.highWatermark == m.source.end() && m.followsSource(at) && !m.verdict.Unverified()
}

// check keeps comparing the replicas with the source, whenever a leader has committed records beyond the source's
// latest compaction and rollback. The replicas that may lead have then acknowledged those.
func (m *mirroring) check() {
	w, before, at := m.w, m.seen, m.position()
	w.After(300*events.Millisecond, "check the mirror", m.check)
	m.seen = at

	committed := at.leader == before.leader && at.epoch == before.epoch && at.highWatermark > before.highWatermark
	isRecent := at.highWatermark > max(m.source.compactedBelow, m.source.rolledBackTo)
	if !committed || !isRecent || !m.state().IsMirror() || !m.followsSource(at) {
		return
	}
	w.stats.MirrorChecks++
	m.checkElectable(m.source.table(at.highWatermark), at.highWatermark)
}

// checkElectable compares what each replica that may lead has below an offset with the source's keys and values.
func (m *mirroring) checkElectable(want map[string]string, end int64) {
	w, info := m.w, m.w.newestInfo(mirrored)
	for _, id := range slices.Concat(info.ISR, info.ELR) {
		l, r := w.nodes[id-1].life, w.replicaOn(id, mirrored)
		if r != nil && l.isUndamaged(r) {
			m.compare(l, want, m.tableOn(l, end), "the source")
		}
	}
}

// settle waits until the operator is done, and the mirror has caught up or is promoted. m may be nil.
func (m *mirroring) settle() bool {
	if m == nil {
		return true
	}
	w := m.w
	for deadline := w.Now + recoveryTimeout; w.Now < deadline; w.runUntil(w.Now + 500*events.Millisecond) {
		if m.pending == 0 && (m.state() == metadata.Promoted || m.hasCaughtUp()) {
			return true
		}
		m.verdict = m.verdict.Resumed()
	}
	w.Broken("Progress", "%v is %s at offset %d, and the source ends at %d", mirrored, m.state(),
		m.position().highWatermark, m.source.end())
	w.describe()
	return false
}

// checkFinal checks that all replicas serve the same, and what the source has unless the promotion was forced.
func (m *mirroring) checkFinal() {
	w := m.w
	leader := w.serving(mirrored)
	end := leader.replicas[mirrored].p.HighWatermark()
	served := m.tableOn(leader, end)
	for _, n := range w.present() {
		if n.life.replicas[mirrored] != nil {
			m.compare(n.life, served, m.tableOn(n.life, end), "its leader")
		}
	}

	if m.promotion != forcedPromotion {
		maps.DeleteFunc(served, func(key, _ string) bool { return strings.HasPrefix(key, ownKeyPrefix) })
		m.compare(leader, m.source.table(m.source.end()), served, "the source")
	}
}

// tableOn returns the keys and values of a broker's replica below an offset.
func (m *mirroring) tableOn(l *life, end int64) map[string]string {
	log := l.replicas[mirrored].log()
	stored, _ := readStored(log, log.LogStartOffset(), min(end, log.LogEndOffset())) // compare finds what it lacks
	var records []record
	for _, r := range stored {
		records = append(records, r.record)
	}
	return tableOf(records)
}

func tableOf(records []record) map[string]string {
	values := map[string]string{}
	for key, r := range latestValues(records) {
		values[key] = r.value
	}
	return values
}

func (m *mirroring) compare(l *life, want, got map[string]string, other string) {
	difference := mirrorDifference(want, got, m.verdict.Unverified(), m.source.earlierValues)
	if difference != "" && !l.Dead {
		m.w.Broken("Mirror", "node %d %s, unlike %s", l.n.id, difference, other)
	}
}

// mirrorDifference describes a wrong key of a replica, or returns "". While the mirror is unverified, deleted keys may
// remain, and a key that has lost a record at the source may have one of its earlierValues.
func mirrorDifference(want, got map[string]string, unverified bool, earlierValues map[string][]string) string {
	for _, key := range mapkeys.Sorted(want) {
		excused := unverified && slices.Contains(earlierValues[key], got[key])
		if got[key] != want[key] && !excused {
			return fmt.Sprintf("lacks the value %q of key %s", want[key], key)
		}
	}
	for _, key := range mapkeys.Sorted(got) {
		if want[key] == "" && !unverified {
			return "keeps the deleted key " + key
		}
	}
	return ""
}

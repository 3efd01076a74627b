package quorum

import (
	"slices"
	"strconv"

	"github.com/kbroker/kbroker/cluster/metadata"
)

// offlineCheckMillis is how often the controller looks for the causes of offline partitions.
const offlineCheckMillis = 5000

// offlineWatch selects the causes to log: once each, and only if they last from one check to the next.
type offlineWatch struct {
	checkAt      int64
	seen, logged []metadata.OfflineCause
}

// update takes the current causes, and returns those that are due to be logged.
func (w *offlineWatch) update(causes []metadata.OfflineCause) (due []metadata.OfflineCause) {
	var lasting []metadata.OfflineCause
	for _, c := range causes {
		if !slices.Contains(w.seen, c) {
			continue
		}
		lasting = append(lasting, c)
		if !slices.Contains(w.logged, c) {
			due = append(due, c)
		}
	}
	w.seen, w.logged = causes, lasting
	return due
}

// logOffline logs why partitions stay without a leader, if this node is the active controller.
func (m *Member) logOffline(now int64) {
	if m.sup == nil || now < m.sup.offline.checkAt {
		return
	}
	m.sup.offline.checkAt = now + offlineCheckMillis
	env := m.env
	env.Observed = &m.sup.observed
	for _, c := range m.sup.offline.update(metadata.ExplainOffline{}.Causes(m.core.Image(), env)) {
		m.cfg.Logger.Warn("partitions are offline", "partitions", c.Count,
			"first", c.Topic+"-"+strconv.Itoa(int(c.Partition)), "cause", c.Cause, "remedy", c.Remedy)
	}
}

package dirs

import (
	"slices"

	"github.com/kbroker/kbroker/storage"
)

// maxReportedPartitions is the maximum number of partitions that a warning lists.
const maxReportedPartitions = 10

// findMissingLogs records and logs the partitions that had records at the last clean shutdown and have no directory
// now. Directories that weren't shut down cleanly are skipped, because their checkpoints may still list partitions that
// were deleted deliberately.
func (m *Manager) findMissingLogs() {
	m.missingEnds = map[storage.TopicPartition]int64{}
	var names []string
	for _, d := range m.dirs {
		if !d.clean {
			continue
		}
		for tp, offset := range d.saved[highWatermarks] {
			if offset > 0 && !m.mayHaveDir(tp) {
				names = append(names, tp.String())
				m.missingEnds[tp] = offset
			}
		}
	}
	if len(names) > 0 {
		slices.Sort(names)
		m.cfg.Logger.Warn("partition directories with records have disappeared since the last shutdown; unless other "+
			"brokers have replicas, these partitions are re-created without their records",
			"count", len(names), "partitions", names[:min(len(names), maxReportedPartitions)])
	}
}

// lostEnd returns the offset up to which a log without a directory is damaged, so that the loss shows and its files can
// be put back. That applies to a cluster's only replica. A standalone broker restarts the log at 0, as Kafka does, and
// a tiered log restarts behind its remote segments. The caller holds mu.
func (m *Manager) lostEnd(tp storage.TopicPartition, cfg *storage.LogConfig, how Opening) int64 {
	if !m.cfg.Replicated || !how.OnlyReplica || how.New || cfg.Tiering.Enabled {
		return 0
	}
	return m.missingEnds[tp]
}

func (m *Manager) mayHaveDir(tp storage.TopicPartition) bool {
	return slices.ContainsFunc(m.dirs, func(d *dataDir) bool {
		_, stored := d.stored[tp]
		return stored || m.offline(d) != nil
	})
}

package dirs

import (
	"slices"

	"github.com/kbroker/kbroker/storage"
)

// maxReportedPartitions is the maximum number of partitions that a warning lists.
const maxReportedPartitions = 10

// warnAboutMissingLogs logs a warning for partitions that had records at the last clean shutdown and have no directory
// now. As in Kafka, they are re-created empty, and their records can only be restored from other replicas. Directories
// that weren't shut down cleanly are skipped, because their checkpoints may still list partitions that were deleted
// deliberately.
func (m *Manager) warnAboutMissingLogs() {
	var names []string
	for _, d := range m.dirs {
		if !d.clean {
			continue
		}
		for tp, offset := range d.saved[highWatermarks] {
			if offset > 0 && !m.mayHaveDir(tp) {
				names = append(names, tp.String())
			}
		}
	}
	if len(names) > 0 {
		slices.Sort(names)
		m.cfg.Logger.Warn("partition directories with records have disappeared since the last shutdown; unless other "+
			"brokers have replicas, these partitions are re-created empty at offset 0",
			"count", len(names), "partitions", names[:min(len(names), maxReportedPartitions)])
	}
}

func (m *Manager) mayHaveDir(tp storage.TopicPartition) bool {
	return slices.ContainsFunc(m.dirs, func(d *dataDir) bool {
		_, stored := d.stored[tp]
		return stored || m.offline(d) != nil
	})
}

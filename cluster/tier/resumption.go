package tier

import (
	"context"
	"fmt"
	"slices"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/base/text"
)

// resumeDeletions removes the foreign claims if the action has left nothing to decide.
func (m *Manager) resumeDeletions(ctx context.Context, action Action, f *findings, report *Report) error {
	if action == Reattach && len(f.foreignClaims) > 0 {
		report.Problems = slices.Concat(report.Problems, m.describeExpiring(f), describeDeleted(f))
	}
	reattached := (action == Reattach || action == ReattachAndExpire) && len(f.superseded) == 0
	if len(f.disputed)+len(f.conflicting)+len(report.Problems) > 0 || action != Discard && !reattached {
		return nil
	}
	return m.removeForeignClaims(ctx, f, report)
}

// describeExpiring lists the records that retention would delete as soon as deletions resume. The store may never have
// learned of a longer retention that the rollback has undone.
func (m *Manager) describeExpiring(f *findings) (problems []string) {
	for _, name := range f.img.TopicNames() {
		t := f.img.Topic(name)
		if !t.Partitions[0].Remote.Active() {
			continue
		}
		config := metadata.LogConfig(f.img.Layers(m.cfg.Static, m.node.NodeID(), name))
		var ranges []string
		for n, info := range t.Partitions {
			s := &snapshot{config: config, remote: info.Remote}
			if p := f.led[partitionID{topic: t.ID, partition: int32(n)}]; p != nil {
				if _, led, ok := leaderSnapshot(p); ok {
					s.local = led.local
					s.highWatermark = led.highWatermark
				}
			}
			if start, _ := s.retainedStart(m.cfg.Clock.NowMillis()); start > info.Remote.Start {
				ranges = append(ranges, fmt.Sprintf("%d to %d of partition %d", info.Remote.Start, start-1, n))
			}
		}
		if len(ranges) > 0 {
			problems = append(problems, fmt.Sprintf("%s: retention.ms=%d and retention.bytes=%d, which may have been rolled "+
				"back, would delete offsets %s. Raise them and run the command again, or pass --drop-expired", name,
				config.RetentionMillis, config.RetentionBytes, text.Some(ranges, 4)))
		}
	}
	return problems
}

// describeDeleted lists the objects that are waiting for deletion. If their offsets or their topic were deleted after
// the rollback, that decision was made without knowing their records.
func describeDeleted(f *findings) (problems []string) {
	superseded := setOf(f.superseded) // describeFindings lists these
	deleted := slices.DeleteFunc(slices.Clone(f.garbage), func(k metadata.RemoteKey) bool {
		d := f.descriptions[k.Topic]
		deletedByBoth := d != nil &&
			(!d.Tiered || int(k.Partition) < len(d.Partitions) && k.Segment.End <= d.Partitions[k.Partition].Start)
		return superseded[k] || deletedByBoth
	})
	eachPartition(deleted, func(k metadata.RemoteKey, objects string) {
		problems = append(problems, fmt.Sprintf("%s-%d: a deletion in this cluster covers %s, which may have records that "+
			"it never had. Pass --drop-expired to delete them. %s", f.topicName(k.Topic), k.Partition, objects, restoreAdvice))
	})
	return problems
}

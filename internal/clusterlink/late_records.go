package clusterlink

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/base/mapkeys"
	"github.com/kbroker/kbroker/internal/base/offsetspec"
)

const (
	// Late records are records that producers wrote to the source after the promotion. lateWatchTime is how long after a
	// promotion the coordinator keeps checking for them. After that, they are checked for only on request, for example for
	// the link's status.
	lateWatchTime = time.Hour
	// uncheckedLateRecords precedes the reason why such a check has failed.
	uncheckedLateRecords = "the source can't be checked for late records: "
)

// lateTopic is the current state of a promoted topic at the source.
type lateTopic struct {
	sourceTopic
	recovered metadata.RecoveredOffsets
	// late describes the records that are only at the source; "" if there are none.
	late string
	// gone is "deleted" or "re-created" if the source no longer has the promoted topic. The other fields are then empty.
	gone string
}

// findLateRecords checks the source for late records in the topics that the operator promoted after sinceMillis.
func (l *link) findLateRecords(ctx context.Context, sinceMillis int64) (map[string]*lateTopic, error) {
	followed := l.mayGetLateRecords(sinceMillis)
	if len(followed) == 0 {
		return nil, nil
	}
	topics, err := l.source.topics(ctx, mapkeys.Sorted(followed))
	found, partitions := map[string]*lateTopic{}, map[partition]int32{}
	state := l.state()
	// A topic that was deleted here meanwhile has no end offsets any more, so all records would seem to be late.
	for _, name := range state.TopicsIn(metadata.Promoted) {
		t, asked := topics[name]
		if !asked {
			continue
		}
		if errors.Is(t.err, kerr.UnknownTopicOrPartition) {
			found[name] = &lateTopic{gone: "deleted"}
			continue
		}
		if wasRecreated(followed[name], t) {
			found[name] = &lateTopic{gone: "re-created"}
			continue
		}
		err = cmp.Or(err, t.err)
		found[name] = &lateTopic{sourceTopic: t, recovered: state.Recovered(name, len(t.leaders))}
		for n := range t.leaders {
			partitions[partition{Topic: name, Partition: int32(n)}] = -1
		}
	}
	ends := l.listSource(ctx, partitions, offsetspec.Latest)
	for name, t := range found {
		t.late = missingOffsets(name, t.recovered.Next, ends)
	}
	return found, cmp.Or(err, firstError(ends, "at the source"))
}

// mayGetLateRecords returns the topics that the operator has promoted since the given time.
func (l *link) mayGetLateRecords(sinceMillis int64) map[string]metadata.MirrorTopic {
	img, followed := l.Node.Image(), map[string]metadata.MirrorTopic{}
	for _, name := range img.LinkState(l.Name).TopicsIn(metadata.Promoted) {
		f, _ := img.MirrorTopic(name)
		// A topic that had stopped because it was excluded may have been selected again.
		requested := f.Promotion.Why == "" || f.Promotion.Why == reasonPromotedStopped && l.selection.has(name)
		if requested && f.SealedMillis >= sinceMillis && (name != l.SchemasTopic || !l.importsSchemas(img)) {
			followed[name] = f
		}
	}
	return followed
}

// watchLateRecords detects and records late records, which show that producers are still writing to the source.
func (l *link) watchLateRecords(ctx context.Context) {
	topics, err := l.findLateRecords(ctx, l.Node.WallMillis()-lateWatchTime.Milliseconds())
	_ = l.recordLateRecords(ctx, topics, err == nil) // if the write fails, the next sync repeats it
}

// lateRecords returns the late records of each promoted topic. It queries the source, and falls back to the last
// recorded result if the source doesn't respond. The error then says why there may be further ones. If the caller
// knows that the source fails, it passes that failure, and the source isn't queried.
func (l *link) lateRecords(ctx context.Context, failure error) (map[string]lateTopic, error) {
	all := map[string]lateTopic{}
	for name, late := range l.state().LateTopics() {
		all[name] = lateTopic{late: late}
	}
	if failure != nil && len(l.mayGetLateRecords(0)) > 0 {
		return all, failure
	}
	topics, err := l.findLateRecords(ctx, 0)
	for name, t := range topics {
		if t.gone != "" {
			all[name] = lateTopic{late: all[name].late, gone: t.gone}
		} else if t.late != "" || err == nil {
			all[name] = *t
		}
	}
	return all, err
}

// recordLateRecords stores the result of findLateRecords. A topic's late records are cleared only if findLateRecords
// succeeded (complete is set). If the source no longer has the topic, only Recover clears them.
func (l *link) recordLateRecords(ctx context.Context, topics map[string]*lateTopic, complete bool) error {
	var changes []metadata.LinkChange
	state := l.state()
	for name, t := range topics {
		if t.late != "" && state.LateRecords(name) == "" {
			l.log.Warn("the source has records that were written after the promotion", "topic", name, "offsets", t.late)
		}
		if t.late != "" {
			changes = append(changes, state.SeeLateRecords(name, t.late))
		} else if complete && t.gone == "" {
			changes = append(changes, state.ClearLateRecords(name))
		}
	}
	return l.change(ctx, changes...)
}

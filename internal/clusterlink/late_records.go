package clusterlink

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"slices"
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

// recoveredOffsets records how far a promoted topic's late records have been copied.
type recoveredOffsets struct {
	// SealedMillis identifies the promotion, in case the topic is deleted and mirrored again.
	SealedMillis int64   `json:"sealedMillis"`
	Next         []int64 `json:"next"`

	// The following fields are new in format version 18. Older brokers drop them.

	// Producers are the producer IDs with which recoveries have written to the topic.
	Producers []int64 `json:"producers,omitempty"`
	// Ends are the promotion's end offsets, after which the records were appended.
	Ends []int64 `json:"ends,omitempty"`
}

// recoveredOf returns, for each of the source's partitions, the first offset that has not been copied to this cluster.
func (l *link) recoveredOf(topic string, partitions int) recoveredOffsets {
	f, _ := l.Node.Image().MirrorTopic(topic)
	var r recoveredOffsets
	if json.Unmarshal([]byte(l.note(recoveredNote+topic)), &r) != nil || r.SealedMillis != f.SealedMillis {
		r = recoveredOffsets{SealedMillis: f.SealedMillis, Next: f.Ends}
	}
	for n := range min(len(r.Ends), len(f.Ends), len(r.Next)) {
		if f.Ends[n] < r.Ends[n] { // a restore has ended the partition before its recovered records
			r.Next[n] = f.Ends[n]
		}
	}
	r.Ends = slices.Clone(f.Ends)
	r.Next = append(r.Next, make([]int64, max(partitions-len(r.Next), 0))...)
	return r
}

// lateTopic is the current state of a promoted topic at the source.
type lateTopic struct {
	sourceTopic
	recovered recoveredOffsets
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
	for name, t := range topics {
		if errors.Is(t.err, kerr.UnknownTopicOrPartition) {
			found[name] = &lateTopic{gone: "deleted"}
			continue
		}
		if wasRecreated(followed[name], t) {
			found[name] = &lateTopic{gone: "re-created"}
			continue
		}
		err = cmp.Or(err, t.err)
		found[name] = &lateTopic{sourceTopic: t, recovered: l.recoveredOf(name, len(t.leaders))}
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
	for _, name := range topicsIn(img, l.Name, metadata.Promoted) {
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
	for name, late := range l.Node.Image().LinkNotes(l.Name, lateNote) {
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

// recordLateRecords stores the result of findLateRecords in each topic's lateNote. An existing note is cleared only if
// findLateRecords succeeded (complete is set). If the source no longer has the topic, only Recover clears the note.
func (l *link) recordLateRecords(ctx context.Context, topics map[string]*lateTopic, complete bool) error {
	notes := map[string]string{}
	for name, t := range topics {
		if t.late != "" && l.note(lateNote+name) == "" {
			l.log.Warn("the source has records that were written after the promotion", "topic", name, "offsets", t.late)
		}
		mayClear := complete && t.gone == ""
		if t.late != "" || mayClear {
			notes[lateNote+name] = t.late
		}
	}
	return l.writeNotes(ctx, notes)
}

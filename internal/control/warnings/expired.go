package warnings

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/kbroker/kbroker/internal/control/traffic"
)

// ExpiredRecord is a record whose timestamp was already older than its topic's retention when it was written.
type ExpiredRecord struct {
	traffic.Partition
	TopicID         [16]byte
	Offset          int64
	TimestampMillis int64
}

// NoteExpired records that an expired record was written. It becomes a warning once retention has deleted the record.
func (d *Detector) NoteExpired(r ExpiredRecord) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if first, known := d.expired[r.Partition]; !known || first.TopicID != r.TopicID {
		put(d, &d.expired, r.Partition, r)
	}
}

// BeforeDeletion must be called before a topic's records are deleted on request, so that retention isn't blamed.
func (d *Detector) BeforeDeletion(topic string) {
	d.resolveExpired()
	d.mu.Lock()
	defer d.mu.Unlock()
	maps.DeleteFunc(d.expired, func(p traffic.Partition, _ ExpiredRecord) bool { return p.Topic == topic })
}

// resolveExpired warns of the expired records that have been deleted.
func (d *Detector) resolveExpired() {
	d.mu.Lock()
	records := slices.Collect(maps.Values(d.expired))
	d.mu.Unlock()
	slices.SortFunc(records, func(a, b ExpiredRecord) int { return traffic.Compare(a.Partition, b.Partition) })

	for _, r := range records {
		isSameTopic := d.cluster.Topic(r.Topic).ID == r.TopicID
		if isSameTopic && d.cluster.LogStartOffset(r.Partition) > r.Offset {
			d.warnOfExpired(r)
		}
	}
}

func (d *Detector) warnOfExpired(r ExpiredRecord) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.expired[r.Partition] != r {
		return // a reset came between
	}
	delete(d.expired, r.Partition)
	d.warn("", r.Topic, Warning{
		Kind: ExpiredOnArrival,
		Message: fmt.Sprintf("retention deleted records of %v that had expired before they arrived, with the timestamp %s",
			r.Partition, time.UnixMilli(r.TimestampMillis).UTC().Format(time.RFC3339)),
		Advice: "Set the topic's retention.ms to -1, or give the records current timestamps in milliseconds",
	})
}

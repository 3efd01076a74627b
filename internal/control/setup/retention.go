package setup

import (
	"maps"
	"time"

	"github.com/kbroker/kbroker/internal/control/record"
	"github.com/kbroker/kbroker/internal/control/traffic"
	"github.com/kbroker/kbroker/internal/control/warnings"
	"github.com/kbroker/kbroker/storage/batch"
)

// ExpiredMessage is the log message for declared records that are older than the retention that the user has set.
const ExpiredMessage = "retention will delete records of the setup file; raise retention.ms, or remove their timestamps"

// minLifetime is how long declared records must at least last under the default retention. Otherwise their topic gets
// unlimited retention.
const minLifetime = 24 * time.Hour

// keepOldRecords returns the topic with unlimited retention if the default would soon delete its declared records. A
// retention that the user has set stays, with a warning.
func (t Target) keepOldRecords(planned topic, records encodedRecords) topic {
	if planned.records.Len() == 0 {
		return planned
	}
	r, isDefault := record.RetentionIn(t.settingsOf(planned))
	ageMillis := t.Node.WallMillis() - records.oldestMillis

	switch {
	case isDefault && r.Expires(ageMillis+minLifetime.Milliseconds()):
		configs := map[string]string{"retention.ms": "-1"}
		maps.Copy(configs, planned.Config)
		planned.Config = configs
	case r.Expires(ageMillis) && !t.AfterReset:
		t.Log.Warn(ExpiredMessage, "at", planned.records.source(records.oldestIndex).place(), "topic", planned.Name,
			"timestamp", time.UnixMilli(records.oldestMillis).UTC(), "retention_ms", int64(r))
	}
	return planned
}

// noteIfExpired passes a partition's first batch to the warnings if all of its records have expired.
func (t Target) noteIfExpired(created topic, partition int32, firstBatch []byte) {
	h, err := batch.ParseHeader(firstBatch)
	info := t.Node.Image().Topic(created.Name)
	retention, _ := record.RetentionIn(t.settingsOf(created))
	if err != nil || info == nil || !retention.Expires(t.Node.WallMillis()-h.MaxTimestamp) {
		return
	}
	t.NoteExpired(warnings.ExpiredRecord{Partition: traffic.Partition{Topic: created.Name, Index: partition},
		TopicID: info.ID, TimestampMillis: h.MaxTimestamp})
}

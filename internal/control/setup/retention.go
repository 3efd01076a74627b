package setup

import (
	"maps"
	"slices"
	"time"

	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/control/traffic"
	"github.com/kbroker/kbroker/internal/control/warnings"
	"github.com/kbroker/kbroker/storage/batch"
)

// ExpiredMessage is the log message for declared records that are older than the retention that the user has set.
const ExpiredMessage = "retention will delete records of the setup file; raise retention.ms, or remove their timestamps"

// minLifetime is how long declared records must at least last under the default retention. Otherwise their topic gets
// unlimited retention.
const minLifetime = 24 * time.Hour

// retention is how long a topic keeps records, by their own timestamps.
type retention struct {
	// millis is negative if the records' own timestamps never make them expire.
	millis int64
	// isDefault is set if neither the topic nor the broker has a retention time set.
	isDefault bool
}

func retentionOf(settings config.Layers) retention {
	deletes := slices.Contains(settings.List(config.Topic, "cleanup.policy"), "delete")
	keepsTimestamps := settings.Effective(config.Topic, "message.timestamp.type") == "CreateTime"
	if !deletes || !keepsTimestamps {
		return retention{millis: -1}
	}
	return retention{
		millis:    settings.Long(config.Topic, "retention.ms"),
		isDefault: !settings.IsSet(config.Topic, "retention.ms"),
	}
}

// expires reports whether a record of this age is due for deletion.
func (r retention) expires(ageMillis int64) bool { return warnings.HasExpired(ageMillis, r.millis) }

// keepOldRecords returns the topic with unlimited retention if the default would soon delete its declared records. A
// retention that the user has set stays, with a warning.
func (t Target) keepOldRecords(planned topic, records encodedRecords) topic {
	if planned.records.Len() == 0 {
		return planned
	}
	r := retentionOf(t.settingsOf(planned))
	ageMillis := t.Node.WallMillis() - records.oldestMillis

	switch {
	case r.isDefault && r.expires(ageMillis+minLifetime.Milliseconds()):
		configs := map[string]string{"retention.ms": "-1"}
		maps.Copy(configs, planned.Config)
		planned.Config = configs
	case r.expires(ageMillis) && !t.AfterReset:
		t.Log.Warn(ExpiredMessage, "at", planned.records.source(records.oldestIndex).place(), "topic", planned.Name,
			"timestamp", time.UnixMilli(records.oldestMillis).UTC(), "retention_ms", r.millis)
	}
	return planned
}

// noteIfExpired passes a partition's first batch to the warnings if all of its records have expired.
func (t Target) noteIfExpired(created topic, partition int32, firstBatch []byte) {
	h, err := batch.ParseHeader(firstBatch)
	info := t.Node.Image().Topic(created.Name)
	if err != nil || info == nil || !retentionOf(t.settingsOf(created)).expires(t.Node.WallMillis()-h.MaxTimestamp) {
		return
	}
	t.NoteExpired(warnings.ExpiredRecord{Partition: traffic.Partition{Topic: created.Name, Index: partition},
		TopicID: info.ID, TimestampMillis: h.MaxTimestamp})
}

package control

import (
	"context"
	"iter"
	"maps"
	"strings"

	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/control/record"
	"github.com/kbroker/kbroker/internal/ingest"
)

// recordsPerStep is how many records of a request are unpacked at a time. No batch of the default size holds more.
const recordsPerStep = 1 << 17

// encodedRecords holds the records of a request with the bytes to store, and has a warning for a few of them.
type encodedRecords struct {
	list record.List
	// warnings holds texts by the record's index. Each kind of warning is given once.
	warnings map[int][]string
}

// encodeRecords fails if any of the records is rejected.
func encodeRecords(ctx context.Context, p Production, records iter.Seq2[NewRecord, error],
	brokers []Broker) (*encodedRecords, error) {
	all := &encodedRecords{warnings: map[int][]string{}}
	e := newRecordEncoder(ctx, p.Topic, schemasOf(brokers))
	e.Warn = func(text string) { all.warn(all.list.Len(), text) }
	for r, err := range records {
		if err == nil {
			err = r.check()
		}
		if err == nil {
			err = e.encodeRecord(&r, p.Schemas, all.list.Len())
		}
		if err != nil {
			return nil, err
		}
		all.list.Append(r.encoded())
	}
	return all, nil
}

func (e *encodedRecords) warn(index int, text string) {
	e.warnings[index] = append(e.warnings[index], text)
}

// newResult returns an entry for each record, with only its warning.
func (e *encodedRecords) newResult() []Written {
	written := make([]Written, e.list.Len())
	for i, texts := range e.warnings {
		written[i].Warning = strings.Join(texts, ". ")
	}
	return written
}

// unpack returns the records at these indexes. nowMillis is the timestamp of those that have none.
func (e *encodedRecords) unpack(indexes []int, nowMillis int64) []ingest.Record {
	records := make([]ingest.Record, len(indexes))
	for i, at := range indexes {
		records[i] = ingestRecord(e.list.At(at), nowMillis)
	}
	return records
}

// warnIfExpired adds a warning to the first exported record that a topic's retention may delete immediately.
func (e *encodedRecords) warnIfExpired(b Broker, topic string) {
	retention, _ := record.RetentionIn(settingsOf(b, topic))
	nowMillis := b.Node().WallMillis()
	for i, r := range e.list.All() {
		if r.IsExpiredExport(retention, nowMillis) {
			e.warn(i, retention.Warning(topic, r.Timestamp))
			return
		}
	}
}

// keepingExports returns a topic to create, with unlimited retention if the default would delete one of the exported
// records. Tests produce other old records on purpose. A retention that the user has set stays.
func keepingExports(b Broker, t NewTopic, records iter.Seq2[int, record.Input]) NewTopic {
	settings := settingsOf(b, "")
	settings.Topic = t.Config
	retention, isDefault := record.RetentionIn(settings)
	if !isDefault {
		return t
	}

	nowMillis := b.Node().WallMillis()
	for _, r := range records {
		if r.IsExpiredExport(retention, nowMillis) {
			configs := map[string]string{"retention.ms": "-1"}
			maps.Copy(configs, t.Config)
			t.Config = configs
			break
		}
	}
	return t
}

// inputsOf iterates over records that a caller holds.
func inputsOf(records []NewRecord) iter.Seq2[int, record.Input] {
	return func(yield func(int, record.Input) bool) {
		for i, r := range records {
			if !yield(i, r.encoded()) {
				return
			}
		}
	}
}

// settingsOf returns the settings of a topic, or the defaults for a topic that doesn't exist.
func settingsOf(b Broker, topic string) config.Layers {
	node := b.Node().Settings()
	return b.Node().Image().Layers(node.Static, node.NodeID, topic)
}

package ingest

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/batch"
)

// imageWith returns an image in which the topic "t" has the given configs, each given as NAME=VALUE.
func imageWith(t *testing.T, settings string) *metadata.Image {
	records := []metadata.Record{metadata.TopicRecord{Name: "t", ID: metadata.TopicID{1}}}
	for setting := range strings.FieldsSeq(settings) {
		name, value, _ := strings.Cut(setting, "=")
		records = append(records, metadata.ConfigRecord{
			Resource: metadata.ConfigResource{Type: metadata.ResourceTopic, Name: "t"}, Key: name, Value: &value})
	}
	img, _, err := new(metadata.Image).Apply(1, records)
	testkit.Check(t, err)
	return img
}

func TestSchemaRulesOf_ReadsEverySetting(t *testing.T) {
	const confluentOn, class = "confluent.*.schema.validation=true ", "io.confluent.kafka.serializers.subject."
	for settings, want := range map[string]SchemaRule{
		"":                                         {},
		"confluent.*.schema.validation=false":      {},
		"confluent.*.schema.validation=TRUE":       {ID: true},
		"redpanda.*.schema.id.validation=true":     {ID: true},
		"kbroker.*.schema.payload.validation=true": {ID: true, Payload: true},

		"redpanda.*.subject.name.strategy=RecordNameStrategy":                             {},
		confluentOn + "confluent.*.subject.name.strategy=" + class + "TopicNameStrategy":  {ID: true},
		confluentOn + "confluent.*.subject.name.strategy=" + class + "RecordNameStrategy": {ID: true, Strategy: RecordName},

		confluentOn + "redpanda.*.subject.name.strategy=TopicRecordNameStrategy": {ID: true, Strategy: TopicRecordName},
	} {
		for part, want := range map[string]SchemaRules{"key": {Key: want}, "value": {Value: want}} {
			settings := strings.ReplaceAll(settings, "*", part)
			if got := SchemaRulesOf(imageWith(t, settings), "t"); got != want {
				t.Errorf("%s: got %+v, want %+v", settings, got, want)
			}
		}
	}
}

type failingValidator struct{ err error }

func (v failingValidator) Validate(context.Context, string, SchemaRules, batch.Batch) error {
	return v.err
}

func TestGate_Check(t *testing.T) {
	img, errInvalid := imageWith(t, "confluent.key.schema.validation=true"), errors.New("invalid")
	strict := Gate{Schemas: failingValidator{errInvalid}}
	for _, c := range []struct {
		gate            Gate
		topic, clientID string
		want            error
	}{
		{strict, "plain", "app", nil},
		{strict, "t", "app", errInvalid},
		{strict, "t", adminClientID, errInvalid},
		{Gate{}, "plain", "app", nil},
		{Gate{}, "t", "app", ErrRegistryUnavailable},
		{Gate{}, "__consumer_offsets", "", ErrInternalTopic},
		{Gate{}, "__transaction_state", "app", ErrInternalTopic},
		{Gate{}, "__consumer_offsets", adminClientID, nil},
	} {
		if err := c.gate.Check(t.Context(), img, c.topic, c.clientID, batch.Batch{}); !errors.Is(err, c.want) {
			t.Errorf("client %q, topic %s: got %v, want %v", c.clientID, c.topic, err, c.want)
		}
	}
}

func TestNextBatch_StaysWithinTheLimitAndAlwaysAdvances(t *testing.T) {
	const maxBytes = 1000
	header := []batch.RecordHeader{{Key: "h", Value: make([]byte, 300)}}
	records := []Record{{Value: make([]byte, 300)}, {Key: make([]byte, 300)}, {Headers: header},
		{Value: make([]byte, 2*maxBytes)}, {}}
	for _, want := range []int{2, 1, 1, 1} {
		_, n, err := NextBatch(records, maxBytes)
		if n != want || err != nil {
			t.Fatalf("with %d records left: got %d, %v, want %d", len(records), n, err, want)
		}
		records = records[n:]
	}
}

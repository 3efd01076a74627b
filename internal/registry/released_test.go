package registry

import (
	"encoding/json"
	"testing"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/registry/catalog"
	"github.com/kbroker/kbroker/internal/testutil/released"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestReleased_calls_between_brokers(t *testing.T) {
	at := position{Topic: metadata.TopicID{1, 2, 3}, Start: 2, Next: 17, Epoch: 4}
	content := catalog.Content{Type: "AVRO", Text: `"R"`, References: []catalog.Reference{{Name: "R", Subject: "r", Version: 2}},
		Metadata: &catalog.Metadata{Properties: catalog.Properties{"owner": "shop"}},
		RuleSet:  &catalog.RuleSet{Domain: []catalog.Rule{{Name: "positive", Type: "CEL"}}}}
	settings := map[string]json.RawMessage{"compatibility": json.RawMessage(`"FULL"`)}
	sameForm(t, "call", call{Topic: "_schemas", Read: &at, Change: &catalog.Change{Kind: catalog.Register, Subject: "a",
		Draft: catalog.Draft{Content: content, ID: 7, Version: 3}, Normalize: true, Version: 3, Permanent: true,
		Settings: settings, Mode: catalog.Import, Force: true,
		Records: []catalog.Record{{Key: []byte("{}"), OurForm: true}}}})
	sameForm(t, "answer", response{Chunk: chunk{From: at, Batches: []byte{1, 2}, End: 20},
		Outcome: catalog.Outcome{Version: &catalog.Version{Subject: "a", Version: 3, ID: 7, GUID: catalog.GUID{9},
			Content: content, Millis: 5}, Deleted: []int32{1}, Taken: settings, Settings: &catalog.Settings{Level: catalog.Full},
			Mode: catalog.Import},
		Rejection: &catalog.Error{Code: catalog.NotPermitted, Message: "no"}, Failure: "later", Uncertain: true})
}

func sameForm[T any](t *testing.T, name string, want T) {
	written, err := encode(want)
	testkit.Check(t, err)
	var read T
	testkit.Check(t, json.Unmarshal(released.Form(t, name, written)[1:], &read))
	released.Same(t, name, read, want)
}

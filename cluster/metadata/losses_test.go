package metadata

import (
	"slices"
	"testing"

	"github.com/kbroker/kbroker/storage"
)

func TestChangeLosses(t *testing.T) {
	id := TopicID{1}
	img := &Image{}
	apply := func(records ...Record) {
		t.Helper()
		next, _, err := img.Apply(1, records)
		if err != nil {
			t.Fatal(err)
		}
		img = next
	}
	loss := func(offset int64, acknowledged bool) Loss {
		return Loss{TopicID: id,
			Loss: storage.Loss{OffsetRange: storage.OffsetRange{Start: offset, End: offset + 1}, Acknowledged: acknowledged}}
	}
	apply(TopicRecord{Name: "t", ID: id}, PartitionRecord{TopicID: id, PartitionInfo: PartitionInfo{Replicas: []int32{1}}})
	for _, step := range []struct{ remove, add, want []Loss }{
		{add: []Loss{loss(5, false), loss(1, false)}, want: []Loss{loss(1, false), loss(5, false)}},
		{add: []Loss{loss(5, true), loss(5, false)}, want: []Loss{loss(1, false), loss(5, true)}},
		{remove: []Loss{loss(1, false)}, want: []Loss{loss(5, true)}},
	} {
		d, err := ChangeLosses{TopicID: id, Remove: step.remove, Add: step.add}.Decide(img, Env{})
		apply(d.Records...)
		if got := img.TopicLosses(id); err != nil || !slices.Equal(got, step.want) {
			t.Fatalf("%+v: got %#v, %v", step, got, err)
		}
	}
	const stored = `[{"start":5,"end":6,"acknowledged":true}]`
	if got := img.Configs(lossesOf(id))["0"]; got != stored {
		t.Errorf("the stored form is %s", got)
	}
	tooMany := ChangeLosses{TopicID: id}
	for offset := range int64(MaxLosses + 1) {
		tooMany.Add = append(tooMany.Add, loss(offset, false))
	}
	if _, err := tooMany.Decide(img, Env{}); err == nil {
		t.Error("the losses are unlimited")
	}
	apply(RemoveTopicRecord{ID: id})
	if got := img.TopicLosses(id); got != nil {
		t.Errorf("a deleted topic has the losses %v", got)
	}
}

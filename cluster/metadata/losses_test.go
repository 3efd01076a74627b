package metadata

import (
	"fmt"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/storage"
)

func TestChangeLosses_keeps_a_sorted_and_bounded_list(t *testing.T) {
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

	for i, step := range []struct{ remove, add, want []Loss }{
		{add: []Loss{loss(5, false), loss(1, false)}, want: []Loss{loss(1, false), loss(5, false)}},
		{add: []Loss{loss(5, true), loss(5, false)}, want: []Loss{loss(1, false), loss(5, true)}},
		{remove: []Loss{loss(1, false)}, want: []Loss{loss(5, true)}},
	} {
		d, err := ChangeLosses{TopicID: id, Remove: step.remove, Add: step.add}.Decide(img, Env{})
		expect.RequireNoError(t, fmt.Sprint("ChangeLosses of step ", i), err)
		apply(d.Records...)
		expect.RequireEqual(t, fmt.Sprint("losses after step ", i), img.TopicLosses(id), step.want)
	}
	const stored = `[{"start":5,"end":6,"acknowledged":true}]`
	expect.Equal(t, "stored form", img.Configs(lossesOf(id))["0"], stored)

	tooMany := ChangeLosses{TopicID: id}
	for offset := range int64(MaxLosses + 1) {
		tooMany.Add = append(tooMany.Add, loss(offset, false))
	}
	if _, err := tooMany.Decide(img, Env{}); err == nil {
		t.Errorf("adding %d losses: got no error, want one", len(tooMany.Add))
	}

	older, newer := loss(1, false), loss(9, false)
	older.Batches = []storage.LostBatch{{ProducerID: 1}, {ProducerID: 2}}
	newer.Batches = make([]storage.LostBatch, storage.MaxLostBatches-1)
	d, err := ChangeLosses{TopicID: id, Add: []Loss{newer, older, loss(1, true)}}.Decide(img, Env{})
	expect.RequireNoError(t, "ChangeLosses with one batch too many", err)
	apply(d.Records...)
	older.Batches, older.Acknowledged = older.Batches[1:], true
	expect.Equal(t, "losses without their oldest batch", img.TopicLosses(id), []Loss{older, loss(5, true), newer})

	apply(RemoveTopicRecord{ID: id})
	expect.Equal(t, "losses of the deleted topic", img.TopicLosses(id), nil)
}

package backup

import (
	"testing"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/metadata/metadatatest"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// promotedAt returns the records of a link that has sealed the topic t at an offset.
func promotedAt(t *testing.T, end int64) (records []metadata.Record) {
	img := metadatatest.Image(t, 1)
	for _, op := range []metadata.Operation{
		metadata.SetLink{Link: metadata.Link{Name: "prod"}, New: true},
		metadata.SetLinkNotes{Link: "prod", Notes: map[string]string{metadata.BrokerNote(1): "yes"}},
		metadata.FollowTopics{Link: "prod", Topics: []metadata.SourceTopic{{Name: "t", ID: metadatatest.ID(1),
			LeaderEpochs: []int32{0}}}},
		metadata.MoveFollowed{Link: "prod", Topics: []metadata.MovedTopic{{Name: "t", Ends: []int64{end}}},
			From: []metadata.MirrorState{metadata.Following}, To: metadata.Sealed},
	} {
		img, _ = metadatatest.Apply(t, img, testkit.Must(op.Decide(img, metadatatest.Env())).Records...)
	}
	for _, r := range img.Records() {
		if c, ok := r.(metadata.ConfigRecord); ok && metadata.IsLinkResource(c.Resource) {
			records = append(records, c)
		}
	}
	return records
}

func TestRestore_lowers_a_promoted_end_to_the_end_of_both_sources(t *testing.T) {
	for uploaded, want := range map[int64]int64{0: 1, 2: 2, 4: 3} {
		w := newWorld(t)
		w.extra = promotedAt(t, 3)
		w.createTopic("t", map[string]string{"remote.storage.enable": "true"})
		topic := w.topics["t"]
		w.produce(topic, 0, 0, "a:1")
		testkit.Check(t, w.startBackup(TakeOptions{}).finish().err)
		request := RestoreRequest{NodeID: -1}
		if uploaded > 0 {
			for range uploaded - 1 {
				w.produce(topic, 0, 0, "b:2")
			}
			testkit.Must(topic.log.RollActive(w.tick(), 0))
			w.upload(topic, uploaded)
			request.Tiered = &TieredSource{Store: w.tiered, StoreID: testStoreID}
		}

		f, _ := testkit.Must(w.restore(request)).image.MirrorTopic("t")
		expect.Equal(t, "the recorded ends", f.Ends, []int64{want})
	}
}

package backup

import (
	"fmt"
	"hash/crc32"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/metadata/metadatatest"
	"github.com/kbroker/kbroker/cluster/tier"
	"github.com/kbroker/kbroker/cluster/tier/object"
	"github.com/kbroker/kbroker/internal/objectstore"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

const testStoreID = "s"

// tieredStore is the tiered storage of a testCluster.
type tieredStore struct {
	objectstore.Memory
	// uploaded has each topic's objects.
	uploaded map[*testTopic][]metadata.RemoteSegment
}

// upload stores the offsets from the last upload, or else from the log start offset, up to end as one object.
func (w *world) upload(topic *testTopic, end int64) {
	earlier, l, id := w.tiered.uploaded[topic], topic.log, metadatatest.ID(topic.number)
	s := metadata.RemoteSegment{Base: l.LogStartOffset(), End: end, Version: int64(len(earlier))}
	if len(earlier) > 0 {
		s.Base = earlier[len(earlier)-1].End
	}
	writer := object.NewWriter(nil)
	for offset := s.Base; offset < end; {
		records := testkit.Must(l.Read(offset, end, 1<<20, true))
		offset = records.Next
		testkit.Check(w.t, writer.Append(testkit.Must(metadata.AppendRecords(nil, records))))
	}
	data, _ := writer.Finish(testkit.Must(l.AbortedTxns(s.Base, end)), testkit.Must(l.StateAt(end)).Encode())
	w.tiered.uploaded[topic] = append(earlier, s)

	description := fmt.Appendf(nil, `{"tiered":true,"name":%q,"replicationFactor":1,"index":1000,"partitions":[{}],`+
		`"configs":{"remote.storage.enable":"true","retention.bytes":"%d"}}`, topic.name, l.Config().RetentionBytes)
	description = fmt.Appendf(nil, `{"format":1,"crc":%d,"topic":%s}`,
		crc32.Checksum(description, crc32.MakeTable(crc32.Castagnoli)), description)
	ctx, name := w.t.Context(), fmt.Sprintf("%s/topics/%s-%020d.json", testStoreID, metadata.TopicDir(id), 1000)
	testkit.Check(w.t, tier.WriteMarker(ctx, w.tiered, testStoreID))
	noSchemas := fmt.Appendf(nil, `{"format":1,"crc":%d,"topic":{}}`,
		crc32.Checksum([]byte("{}"), crc32.MakeTable(crc32.Castagnoli)))
	testkit.Check(w.t, w.tiered.Put(ctx, fmt.Sprintf("%s/schemas/%020d-%020d-%032d-0.json", testStoreID, 0, 0, 0),
		noSchemas))
	testkit.Check(w.t, w.tiered.Put(ctx, name, description))
	testkit.Check(w.t, w.tiered.Put(ctx, s.Key(testStoreID, id, 0), data))
}

// corruptObject changes the first batch in a topic's last object.
func (w *world) corruptObject(topic *testTopic) {
	segments := w.tiered.uploaded[topic]
	key := segments[len(segments)-1].Key(testStoreID, metadatatest.ID(topic.number), 0)
	data := testkit.Must(w.tiered.Get(w.t.Context(), key, 1<<20))
	data[0] ^= 1
	testkit.Check(w.t, w.tiered.Put(w.t.Context(), key, data))
}

// loseBatch leaves a gap in place of the batch at an offset of the last segment with records, as an accepted loss does.
func (w *world) loseBatch(topic *testTopic, offset int64) {
	l := topic.log
	records := testkit.Must(l.Read(offset, l.LogEndOffset(), 1<<20, true))
	batches := testkit.Must(metadata.AppendRecords(nil, records))
	testkit.Check(w.t, l.TruncateTo(offset))
	for h, b := range eachBatch(batches) {
		if h.BaseOffset > offset {
			testkit.Must(l.AppendAsFollower(w.millis, b))
		}
	}
	l.SetHighWatermark(l.LogEndOffset())
}

package metadata_test

import (
	"errors"
	"reflect"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/metadata/metadatatest"
	"github.com/kbroker/kbroker/internal/testutil/released"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// tieredImage is an image with the tiered topic "t" of one partition, which operations change.
type tieredImage struct {
	*metadata.Image
	t *testing.T
}

var tieredChange = metadata.RemoteLogChange{TopicID: metadatatest.ID(1)}

func tieringSetting(value string) metadata.Record {
	return metadata.ConfigRecord{Resource: metadata.ConfigResource{Type: metadata.ResourceTopic, Name: "t"},
		Key: metadata.RemoteStorageEnable, Value: &value}
}

func newTieredImage(t *testing.T) *tieredImage {
	return &tieredImage{metadatatest.Image(t, 1, append(metadatatest.TopicRecords("t", 1, 1), tieringSetting("true"),
		metadata.RemoteStoreIDRecord("s"))...), t}
}

// apply also checks that the records and the new image survive their encodings.
func (i *tieredImage) apply(records ...metadata.Record) {
	i.t.Helper()
	i.Image, _ = metadatatest.Apply(i.t, i.Image, testkit.Must(metadata.DecodeRecords(metadata.EncodeRecords(nil,
		records)))...)
	decoded := testkit.Must(metadata.DecodeSnapshot(i.EncodeSnapshot()))
	if !reflect.DeepEqual(decoded.Topic("t"), i.Topic("t")) || decoded.NumRemoteSegments() != i.NumRemoteSegments() ||
		decoded.NumTieredPartitions() != i.NumTieredPartitions() {
		i.t.Fatalf("a snapshot has %+v, the image %+v", decoded.Partition("t", 0).Remote, i.remote())
	}
}

func (i *tieredImage) do(op metadata.Operation) error {
	i.t.Helper()
	d, err := op.Decide(i.Image, metadatatest.Env())
	i.apply(d.Records...)
	return err
}

func (i *tieredImage) remote() *metadata.RemoteLog { return i.Partition("t", 0).Remote }

// upload returns the operation that appends segments between these offsets to the current list.
func (i *tieredImage) upload(offsets ...int64) metadata.AppendRemoteSegments {
	op := metadata.AppendRemoteSegments{RemoteLogChange: tieredChange, StoreID: "s"}
	for n, end := range offsets[1:] {
		op.Segments = append(op.Segments, metadata.RemoteSegment{Base: offsets[n], End: end, Bytes: 100, ObjectBytes: 150,
			MaxTimestamp: -1, CopiedMillis: 5, Version: i.remote().Version, Nonce: 1<<63 + uint64(end)})
	}
	return op
}

func (i *tieredImage) advance(start int64) {
	i.t.Helper()
	testkit.Check(i.t, i.do(metadata.AdvanceRemoteLogStart{RemoteLogChange: tieredChange, Start: start}))
}

func (i *tieredImage) want(start, end int64, segments int) {
	i.t.Helper()
	if r := i.remote(); r.Start != start || r.End != end || len(r.Segments) != segments ||
		r.Bytes != int64(segments)*100 || i.NumRemoteSegments() != segments {
		i.t.Fatalf("%+v; want start %d, end %d and %d segments", r, start, end, segments)
	}
}

func TestRemoteLog_grows_at_its_end_and_shrinks_at_its_start(t *testing.T) {
	i := newTieredImage(t)
	testkit.Check(t, i.do(i.upload(5, 10, 20)))
	i.want(5, 20, 2)
	testkit.Check(t, i.do(i.upload(20, 30)))
	i.want(5, 30, 3)
	i.advance(12)
	i.advance(7)
	i.want(12, 30, 2)
	i.apply(metadata.PartitionRecord{TopicID: tieredChange.TopicID, PartitionInfo: metadata.PartitionInfo{Leader: 1}})
	i.want(12, 30, 2)
	overtaken := i.upload(30, 40, 50)
	i.advance(45)
	i.want(45, 30, 0)
	testkit.Check(t, i.do(overtaken))
	i.want(45, 50, 1)
	i.apply(metadata.PartitionRecord{TopicID: tieredChange.TopicID, Partition: 1, PartitionInfo: *i.Partition("t", 0)})
	if added := i.Partition("t", 1).Remote; !added.Active() || !added.Empty() || i.NumTieredPartitions() != 2 {
		t.Errorf("a new partition has %+v", added)
	}
	i.apply(metadata.RemoveTopicRecord{ID: tieredChange.TopicID})
	if i.NumTieredPartitions() != 0 || i.NumRemoteSegments() != 0 {
		t.Error("a deleted topic is still counted")
	}
}

// KAFKA-15168, KAFKA-16890: the segments of two leaders overlapped.
func TestAppendRemoteSegments_rejects_what_does_not_continue_the_list(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*tieredImage, *metadata.AppendRemoteSegments)
		want   *kerr.Error
	}{
		"former leader": {func(i *tieredImage, _ *metadata.AppendRemoteSegments) {
			i.apply(metadata.PartitionRecord{TopicID: tieredChange.TopicID,
				PartitionInfo: metadata.PartitionInfo{LeaderEpoch: 1}})
		}, kerr.FencedLeaderEpoch},
		"repeated": {func(i *tieredImage, op *metadata.AppendRemoteSegments) { _ = i.do(*op) }, kerr.InvalidUpdateVersion},
		"disabled": {func(i *tieredImage, _ *metadata.AppendRemoteSegments) { i.apply(tieringSetting("false")) },
			kerr.InvalidUpdateVersion},
		"disabled and enabled": {func(i *tieredImage, _ *metadata.AppendRemoteSegments) {
			i.apply(tieringSetting("false"), tieringSetting(" TRUE"))
			i.want(0, 0, 0)
		}, kerr.InvalidUpdateVersion},
		"another store": {func(_ *tieredImage, op *metadata.AppendRemoteSegments) { op.StoreID = "x" },
			kerr.InvalidUpdateVersion},
		"overlap": {func(_ *tieredImage, op *metadata.AppendRemoteSegments) { op.Segments[0].Base-- }, kerr.InvalidRequest},
		"gap":     {func(_ *tieredImage, op *metadata.AppendRemoteSegments) { op.Segments[0].Base++ }, kerr.InvalidRequest},
		"gap after all segments have expired": {func(i *tieredImage, op *metadata.AppendRemoteSegments) {
			i.advance(10)
			op.Segments[0].Base++
		}, kerr.InvalidRequest},
		"a copy of the store is in use": {func(i *tieredImage, op *metadata.AppendRemoteSegments) {
			op.Location = "old"
			testkit.Check(i.t, i.do(metadata.SetTieringState{Key: metadata.TieringLocation, New: "new"}))
		}, kerr.InvalidUpdateVersion},
		"unknown partition": {func(_ *tieredImage, op *metadata.AppendRemoteSegments) { op.Partition = 1 },
			kerr.UnknownTopicOrPartition},
		"too many": {func(_ *tieredImage, op *metadata.AppendRemoteSegments) {
			op.Segments = make([]metadata.RemoteSegment, metadata.MaxRemoteSegments)
		}, kerr.PolicyViolation},
	} {
		t.Run(name, func(t *testing.T) {
			i := newTieredImage(t)
			testkit.Check(t, i.do(i.upload(0, 10)))
			op := i.upload(10, 20)
			c.change(i, &op)
			if d, err := op.Decide(i.Image, metadatatest.Env()); !errors.Is(err, c.want) || len(d.Records) > 0 {
				t.Errorf("%v, %v", d.Records, err)
			}
		})
	}
}

func TestSetRemoteStoreID_keeps_the_ID_of_listed_segments(t *testing.T) {
	i := newTieredImage(t)
	testkit.Check(t, i.do(metadata.SetRemoteStoreID{New: "late"}))
	testkit.Check(t, i.do(i.upload(0, 10)))
	testkit.Check(t, i.do(metadata.SetRemoteStoreID{Old: "s", New: "moved"}))
	if id := i.RemoteStoreID(); id != "s" {
		t.Errorf("the ID is %q", id)
	}
}

func TestCheckTieringAvailable_needs_every_registered_process(t *testing.T) {
	i := &tieredImage{metadatatest.Image(t, 0), t}
	register := func(id int32, process int, tiering bool) error {
		return i.do(metadata.RegisterBroker{Tiering: tiering, Broker: metadata.BrokerInfo{ID: id,
			Directory: metadatatest.ID(int(id)), Incarnation: metadatatest.ID(process)}})
	}
	want := func(available bool, when string) {
		t.Helper()
		if r := i.CheckTieringAvailable(metadatatest.Env()); (r == nil) != available {
			t.Errorf("%s: %v", when, r)
		}
	}
	testkit.Check(t, errors.Join(register(1, 10, true), register(2, 20, false)))
	want(false, "with an older broker")
	testkit.Check(t, i.do(metadata.AnnounceTiering{NodeID: 2, Incarnation: metadatatest.ID(19)}))
	want(false, "after the announcement of another process")
	testkit.Check(t, i.do(metadata.AnnounceTiering{NodeID: 2, Incarnation: metadatatest.ID(20)}))
	want(true, "after its announcement")
	testkit.Check(t, register(2, 21, false))
	want(false, "after a downgrade")
	testkit.Check(t, errors.Join(register(2, 22, true), i.do(metadata.RegisterController{
		Controller: metadata.ControllerInfo{ID: 9, Internal: "c:1", Incarnation: metadatatest.ID(90)}})))
	want(false, "with an older controller")
	testkit.Check(t, i.do(metadata.AnnounceTiering{NodeID: 9, Incarnation: metadatatest.ID(90)}))
	want(true, "after all were upgraded")

	i.apply(append(metadatatest.TopicRecords("t", 1, 1), tieringSetting("true"))...)
	if err := register(3, 30, false); !errors.Is(err, kerr.InvalidRegistration) {
		t.Errorf("a broker without a store joins tiered topics: %v", err)
	}
}

func TestRemoteLog_keeps_its_stored_forms(t *testing.T) {
	s := metadata.RemoteSegment{Base: 100, End: 200, Bytes: 4096, ObjectBytes: 4200, MaxTimestamp: 1800000000000,
		CopiedMillis: 1800000030000, LastEpoch: 6, LeaderEpoch: 7, Version: 3, Nonce: 1<<63 + 1}
	records := []metadata.Record{metadata.RemoteLogRecord{TopicID: metadatatest.ID(1), Partition: 2, Version: 4,
		Start: 150, End: 200, Added: []metadata.RemoteSegment{s}}}
	form := released.Form(t, "remote-log-record.bin", metadata.EncodeRecords(nil, records))
	released.Same(t, "the record", testkit.Must(metadata.DecodeRecords(form)), records)

	first, second := s, s
	first.Origin = "k3xq"
	second.Origin = "m7ab"
	records = []metadata.Record{metadata.RemoteLogRecord{TopicID: metadatatest.ID(1), Partition: 2, Version: 4,
		Start: 150, End: 200, Added: []metadata.RemoteSegment{first, first, second, s}}}
	released.Filled(t, records[0])
	form = released.Form(t, "remote-log-record-origins.bin", metadata.EncodeRecords(nil, records))
	released.Same(t, "the record with origins", testkit.Must(metadata.DecodeRecords(form)), records)

	const key = "s/010000000000001f0000000000000001/2/00000000000000000100-200-7-3-8000000000000001.segment"
	k, ok := metadata.ParseRemoteKey("s", key)
	if !ok || s.Key("s", metadatatest.ID(1), 2) != key || k.Segment.Key("s", k.Topic, k.Partition) != key {
		t.Errorf("the key is %s, and is parsed as %+v", s.Key("s", metadatatest.ID(1), 2), k)
	}
	for _, other := range []string{"s/marker", key + ".bak", "x" + key, key[2:]} {
		if _, ok := metadata.ParseRemoteKey("s", other); ok {
			t.Errorf("%s is taken for a segment", other)
		}
	}
}

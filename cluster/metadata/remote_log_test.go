package metadata_test

import (
	"errors"
	"testing"

	"github.com/google/go-cmp/cmp/cmpopts"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/metadata/metadatatest"
	"github.com/kbroker/kbroker/internal/testutil/expect"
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
	expect.RequireEqual(i.t, "topic in a snapshot", decoded.Topic("t"), i.Topic("t"))
	expect.RequireEqual(i.t, "NumRemoteSegments of a snapshot", decoded.NumRemoteSegments(), i.NumRemoteSegments())
	expect.RequireEqual(i.t, "NumTieredPartitions of a snapshot", decoded.NumTieredPartitions(), i.NumTieredPartitions())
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

func (i *tieredImage) requireRemoteLog(after string, start, end int64, segments int) {
	i.t.Helper()
	r := i.remote()
	expect.RequireEqual(i.t, "remote log start after "+after, r.Start, start)
	expect.RequireEqual(i.t, "remote log end after "+after, r.End, end)
	expect.RequireEqual(i.t, "remote segments after "+after, len(r.Segments), segments)
	expect.RequireEqual(i.t, "remote bytes after "+after, r.Bytes, int64(segments)*100)
	expect.RequireEqual(i.t, "NumRemoteSegments after "+after, i.NumRemoteSegments(), segments)
}

func TestRemoteLog_grows_at_its_end_and_shrinks_at_its_start(t *testing.T) {
	i := newTieredImage(t)
	testkit.Check(t, i.do(i.upload(5, 10, 20)))
	i.requireRemoteLog("the first upload", 5, 20, 2)
	testkit.Check(t, i.do(i.upload(20, 30)))
	i.requireRemoteLog("the second upload", 5, 30, 3)

	i.advance(12)
	i.advance(7)
	i.requireRemoteLog("advancing the start to 12, then to 7", 12, 30, 2)
	i.apply(metadata.PartitionRecord{TopicID: tieredChange.TopicID, PartitionInfo: metadata.PartitionInfo{Leader: 1}})
	i.requireRemoteLog("a change of the partition", 12, 30, 2)

	overtaken := i.upload(30, 40, 50)
	i.advance(45)
	i.requireRemoteLog("advancing the start beyond the end", 45, 30, 0)
	testkit.Check(t, i.do(overtaken))
	i.requireRemoteLog("an upload that the start has overtaken", 45, 50, 1)

	i.apply(metadata.PartitionRecord{TopicID: tieredChange.TopicID, Partition: 1, PartitionInfo: *i.Partition("t", 0)})
	added := i.Partition("t", 1).Remote
	expect.Equal(t, "Active of a new partition's remote log", added.Active(), true)
	expect.Equal(t, "Empty of a new partition's remote log", added.Empty(), true)
	expect.Equal(t, "NumTieredPartitions with the new partition", i.NumTieredPartitions(), 2)

	i.apply(metadata.RemoveTopicRecord{ID: tieredChange.TopicID})
	expect.Equal(t, "NumTieredPartitions after the deletion", i.NumTieredPartitions(), 0)
	expect.Equal(t, "NumRemoteSegments after the deletion", i.NumRemoteSegments(), 0)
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
			i.requireRemoteLog("disabling and enabling", 0, 0, 0)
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
			d, err := op.Decide(i.Image, metadatatest.Env())
			expect.ErrorIs(t, "AppendRemoteSegments", err, c.want)
			expect.Equal(t, "records", d.Records, nil, cmpopts.EquateEmpty())
		})
	}
}

func TestSetRemoteStoreID_keeps_the_ID_of_listed_segments(t *testing.T) {
	i := newTieredImage(t)
	testkit.Check(t, i.do(metadata.SetRemoteStoreID{New: "late"}))
	testkit.Check(t, i.do(i.upload(0, 10)))
	testkit.Check(t, i.do(metadata.SetRemoteStoreID{Old: "s", New: "moved"}))
	expect.Equal(t, "remote store ID", i.RemoteStoreID(), "s")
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
			t.Errorf("CheckTieringAvailable %s: got the error %v, want tiering to be available: %v", when, r, available)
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
	expect.ErrorIs(t, "registration without a store beside a tiered topic", register(3, 30, false),
		kerr.InvalidRegistration)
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
	expect.Equal(t, "object key of the segment", s.Key("s", metadatatest.ID(1), 2), key)
	k, ok := metadata.ParseRemoteKey("s", key)
	expect.Equal(t, "ParseRemoteKey accepts the key", ok, true)
	expect.Equal(t, "object key of the parsed segment", k.Segment.Key("s", k.Topic, k.Partition), key)
	for _, other := range []string{"s/marker", key + ".bak", "x" + key, key[2:]} {
		_, ok := metadata.ParseRemoteKey("s", other)
		expect.Equal(t, "ParseRemoteKey accepts "+other, ok, false)
	}
}

package kbrokertest_test

import (
	"bytes"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/cli/lookup"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/kbrokertest"
)

func segmentValues(from, upTo int) (values []string) {
	for n := from; n < upTo; n++ {
		values = append(values, segmentValue(n))
	}
	return values
}

func TestListOffsetsSearchesBothTiers_LOFF_03_05_06(t *testing.T) {
	k := newTieredBroker(t, "latest", nil)
	topic := k.coldTopic(t)
	check := func(want map[int64]int64) {
		t.Helper()
		for timestamp, offset := range want {
			got := listOffset(t, k.addr, topic, timestamp)
			if got.ErrorCode != 0 || got.Offset != offset || (got.LeaderEpoch >= 0) != (offset >= 0) {
				t.Errorf("timestamp %d: %+v, want offset %d", timestamp, got, offset)
			}
		}
	}
	check(map[int64]int64{latestOffset: 6, earliestOffset: 0, maxTimestampOffset: 5, earliestLocalOffset: 5,
		latestTieredOffset: 4, pendingUploadOffset: 5, 0: 0, k.at(2).UnixMilli(): 2, k.at(2).UnixMilli() + 1: 3,
		k.at(5).UnixMilli(): 5, k.at(6).UnixMilli(): -1})

	k.mustSend(t, topic, segmentBatch(k.at(5), 6)) // of equal timestamps the first counts, and it is remote
	k.awaitLocalStart(t, topic, 6)
	check(map[int64]int64{maxTimestampOffset: 5})

	del := kmsg.NewPtrDeleteRecordsRequest()
	del.TimeoutMillis, del.Topics = int32(patience.Milliseconds()), []kmsg.DeleteRecordsRequestTopic{{Topic: topic,
		Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Offset: 3}}}}
	ask[*kmsg.DeleteRecordsResponse](t, k.cl, del)
	check(map[int64]int64{earliestOffset: 3, 0: 3})
	if below, at := k.fetch(t, topic, 2), k.fetch(t, topic, 3); below.ErrorCode != kerr.OffsetOutOfRange.Code ||
		at.LogStartOffset != 3 || len(at.RecordBatches) == 0 {
		t.Errorf("Fetch below the log start: got %+v, want OFFSET_OUT_OF_RANGE; at it: got %+v, want records and start 3",
			below, at)
	}
}

// KAFKA-15859: requests wait for the store without holding up their connection or other partitions.
func TestRequestsWaitForASlowStoreAndOthersDoNot_FETCH_36_LOFF_12(t *testing.T) {
	k := newTieredBroker(t, "latest", nil)
	cold, local := k.coldTopic(t), k.topic(t, nil)
	release := k.store.hold()

	conn := testkit.Dial(t, k.addr)
	testkit.Check(t, conn.SetDeadline(time.Now().Add(2*patience)))
	produce := testkit.ProduceRequest(local, 0, -1, segmentBatch(k.base, 0))
	pipelined := []kmsg.Request{testkit.FetchRequest(cold, 0), testkit.ListOffsetsRequest(cold, 0, k.at(1).UnixMilli()),
		produce}
	for i, req := range pipelined {
		testkit.Must(conn.Write(testkit.Frame("test", req, int32(i))))
	}
	until(t, "the record behind the waiting requests is written", func() bool {
		return k.offset(t, local, latestOffset) == 1 && k.store.held.Load() == 2
	})

	both := testkit.FetchRequest(cold, 0)
	both.MinBytes, both.Topics = 1, append(both.Topics, testkit.FetchRequest(local, 0).Topics...)
	resp := exchange[*kmsg.FetchResponse](t, k.addr, both)
	if c, l := resp.Topics[0].Partitions[0], resp.Topics[1].Partitions[0]; c.ErrorCode != 0 || c.HighWatermark != 6 ||
		len(c.RecordBatches) > 0 || len(l.RecordBatches) == 0 {
		t.Errorf("a fetch of both tiers: got %+v, want only local records, and the remote partition's high watermark 6", resp)
	}
	if got := listOffset(t, k.addr, cold, k.at(5).UnixMilli()); got.Offset != 5 {
		t.Errorf("ListOffsets of a local record: got %+v, want offset 5", got)
	}

	release()
	fetched, listed := pipelined[0].ResponseKind(), pipelined[1].ResponseKind()
	testkit.Must(testkit.ReadResponse(conn, fetched))
	testkit.Must(testkit.ReadResponse(conn, listed))
	if !bytes.Contains(fetched.(*kmsg.FetchResponse).Topics[0].Partitions[0].RecordBatches, []byte(segmentValue(0))) ||
		listed.(*kmsg.ListOffsetsResponse).Topics[0].Partitions[0].Offset != 1 {
		t.Errorf("want the first record and offset 1, got\nFetch: %+v\nListOffsets: %+v", fetched, listed)
	}
}

func TestWaitsForTheStoreHaveLimits_FETCH_36_LOFF_12(t *testing.T) {
	k := newTieredBroker(t, "latest", map[string]string{"remote.log.reader.threads": "1",
		"remote.fetch.max.wait.ms": "3600000", "remote.list.offsets.request.timeout.ms": "3600000"})
	topic := k.coldTopic(t)
	defer k.store.hold()()

	k.set(t, clusterDefault, "remote.fetch.max.wait.ms", "1")
	fetch := testkit.FetchRequest(topic, 0)
	fetch.MinBytes, fetch.MaxWaitMillis = 1, 3600_000
	if got := exchange[*kmsg.FetchResponse](t, k.addr, fetch).Topics[0].Partitions[0]; got.ErrorCode != 0 ||
		len(got.RecordBatches) > 0 {
		t.Errorf("Fetch from a stalled store: got %+v, want no error and no records", got)
	}
	timesOut := func(version int16) {
		t.Helper()
		req := testkit.ListOffsetsRequest(topic, 0, k.at(2).UnixMilli())
		req.Version, req.TimeoutMillis = version, 1
		got := exchange[*kmsg.ListOffsetsResponse](t, k.addr, req).Topics[0].Partitions[0]
		if got.ErrorCode != kerr.RequestTimedOut.Code || got.Offset != -1 {
			t.Errorf("ListOffsets v%d: got %+v, want REQUEST_TIMED_OUT and offset -1", version, got)
		}
	}
	timesOut(10)
	k.set(t, clusterDefault, "remote.list.offsets.request.timeout.ms", "1")
	timesOut(9)

	until(t, "one download runs", func() bool { return k.store.held.Load() == 1 })
	k.set(t, clusterDefault, "remote.log.reader.threads", "2")
	until(t, "the queued download starts", func() bool { return k.store.held.Load() == 2 })
}

// The console and kbroker consume take an empty response below the high watermark for a gap that compaction has left.
func TestToolsDoNotMistakeASlowStoreForAGap(t *testing.T) {
	k := newTieredBroker(t, "latest", map[string]string{"remote.fetch.max.wait.ms": "1"})
	topic := k.coldTopic(t)
	release := k.store.hold()
	details := testkit.Must(kadm.NewClient(k.cl).ListTopics(t.Context(), topic))
	next, err := lookup.NextRecord(t.Context(), testkit.ClientOf(t, k.addr), details[topic], 0, 1, false)
	if next != 1 || err != nil {
		t.Errorf("NextRecord: got offset %d, %v, want 1", next, err)
	}
	time.AfterFunc(200*time.Millisecond, release)
	status, body := testkit.HTTP(t, "GET", "http://"+k.httpAddr+"/ui/api/record?partition=0&offset=1&topic="+topic, "")
	if status != http.StatusOK || !strings.Contains(body, segmentValue(1)) {
		t.Errorf("the console: got HTTP %d %s, want 200 and the record at offset 1", status, body)
	}
}

func TestMissingAndCorruptObjectsAreStorageErrors_FETCH_36(t *testing.T) {
	k := newTieredBroker(t, "latest", nil)
	topic := k.coldTopic(t)
	var names []string
	for name := range k.store.names.Range {
		if strings.HasSuffix(name.(string), ".segment") {
			names = append(names, name.(string))
		}
	}
	slices.Sort(names)
	intact := testkit.Must(k.store.Get(t.Context(), names[0], 1<<20))
	testkit.Check(t, k.store.Delete(t.Context(), names[0]))
	corrupt := testkit.Must(k.store.Get(t.Context(), names[1], 1<<20))
	corrupt[7] ^= 1 // the base offset, which the batch's own checksum doesn't cover
	testkit.Check(t, k.store.Put(t.Context(), names[1], corrupt))

	for n := range 2 {
		fetched, listed := k.fetch(t, topic, int64(n)), listOffset(t, k.addr, topic, k.at(n).UnixMilli())
		if fetched.ErrorCode != kerr.KafkaStorageError.Code || listed.ErrorCode != kerr.KafkaStorageError.Code {
			t.Errorf("Fetch and ListOffsets of offset %d: got %+v and %+v, want KAFKA_STORAGE_ERROR", n, fetched, listed)
		}
	}
	k.mustSend(t, topic, segmentBatch(k.at(6), 6))
	for _, offset := range []int64{2, 6} {
		if got := k.fetch(t, topic, offset); got.ErrorCode != 0 || len(got.RecordBatches) == 0 || got.LogStartOffset != 0 {
			t.Errorf("Fetch of the intact offset %d: got %+v, want records and log start offset 0", offset, got)
		}
	}
	testkit.Check(t, k.store.Put(t.Context(), names[0], intact))
	until(t, "the restored object is read", func() bool { return len(k.fetch(t, topic, 0).RecordBatches) > 0 })
}

// KAFKA-14915, KAFKA-19462: all remote partitions of a fetch are read, within one limit with the local ones.
func TestFetchLimitsCoverBothTiers_FETCH_02(t *testing.T) {
	k := newTieredBroker(t, "latest", nil)
	req := testkit.FetchRequest(k.coldTopic(t), 0)
	for _, offset := range []int64{5, 0, 0} {
		req.Topics = append(req.Topics, testkit.FetchRequest(k.coldTopic(t), offset).Topics...)
	}
	size := len(segmentBatch(k.base, 0))
	req.MaxBytes = int32(3*size + size/2)
	until(t, "the first three partitions have records", func() bool {
		var sizes []int
		for _, topic := range exchange[*kmsg.FetchResponse](t, k.addr, req).Topics {
			sizes = append(sizes, len(topic.Partitions[0].RecordBatches))
		}
		if !slices.Contains(sizes, 0) {
			t.Fatalf("the response exceeds its limit: %v", sizes)
		}
		return slices.Equal(sizes, []int{size, size, size, 0})
	})
}

func TestFetchQuotaOfTheTierThrottlesOnlyRemoteReads_FETCH_37(t *testing.T) {
	const quota = "remote.log.manager.fetch.max.bytes.per.second"
	k := newTieredBroker(t, "latest", map[string]string{"remote.log.manager.fetch.quota.window.num": "2",
		"remote.log.manager.fetch.quota.window.size.seconds": "600"})
	topic := k.coldTopic(t)
	k.set(t, clusterDefault, quota, "1")
	fetches := 0
	for len(k.fetch(t, topic, 0).RecordBatches) > 0 && fetches < 100 {
		fetches++
	}
	beyond, local := k.fetch(t, topic, 0), k.fetch(t, topic, 5)
	if fetches < 4 || fetches > 8 || beyond.ErrorCode != 0 || len(local.RecordBatches) == 0 {
		t.Errorf("throttled after %d fetches with %+v, local fetch %+v; want 4 to 8 fetches, no error, and local records",
			fetches, beyond, local)
	}
	k.unset(t, clusterDefault, quota)
	if got := k.fetch(t, topic, 0); len(got.RecordBatches) == 0 {
		t.Errorf("Fetch without the quota: got %+v, want records", got)
	}
}

func TestOldClientsReadTheTier(t *testing.T) {
	k := newTieredBroker(t, "3.9", nil)
	config := tieredConfig("local.retention.bytes=1", "segment.bytes=200")
	delete(config, "internal.segment.bytes")
	topic := k.topic(t, config)
	for n := range 6 {
		k.mustSend(t, topic, segmentBatch(k.at(n), n))
	}
	k.awaitLocalStart(t, topic, 5)
	list := testkit.ListOffsetsRequest(topic, 0, k.at(2).UnixMilli())
	list.Version, list.Topics[0].Partitions[0].MaxNumOffsets = 0, 5
	if got := exchange[*kmsg.ListOffsetsResponse](t, k.addr, list).Topics[0].Partitions[0]; got.ErrorCode != 0 {
		t.Errorf("ListOffsets v0: got %+v, want no error", got)
	}
	for version := range 4 {
		req := testkit.FetchRequest(topic, int64(version))
		req.Version = int16(version)
		got := exchange[*kmsg.FetchResponse](t, k.addr, req).Topics[0].Partitions[0]
		if !bytes.HasSuffix(got.RecordBatches, []byte(segmentValue(version))) || int(got.RecordBatches[16]) != version/2 {
			t.Errorf("Fetch v%d: got %+v, want the record with magic %d", version, got, version/2)
		}
	}
}

func TestReadCommittedSkipsTransactionsWhoseMarkersAreInLaterSegments(t *testing.T) {
	k := newTieredBroker(t, "latest", nil)
	topic := k.topic(t, tieredConfig("local.retention.bytes=1"))
	producer := testkit.ClientOf(t, k.addr, kgo.TransactionalID("x"), kgo.DefaultProduceTopic(topic),
		kgo.ProducerBatchCompression(kgo.NoCompression()))
	for n, end := range []kgo.TransactionEndTry{kgo.TryAbort, kgo.TryCommit, kgo.TryAbort} {
		testkit.Check(t, producer.BeginTransaction())
		testkit.Produce(t, producer, kgo.StringRecord(segmentValue(2*n)))
		testkit.Produce(t, producer, kgo.StringRecord(segmentValue(2*n+1)))
		testkit.Check(t, producer.EndTransaction(t.Context(), end))
	}
	until(t, "the last marker is written", func() bool { return k.offset(t, topic, latestOffset) == 9 })
	k.mustSend(t, topic, segmentBatch(time.Now(), 9))
	k.awaitLocalStart(t, topic, 9)
	consumer := testkit.ClientOf(t, k.addr, kgo.ConsumeTopics(topic), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	expect.Equal(t, "committed records", testkit.Poll(t, consumer, 3), append(segmentValues(2, 4), segmentValue(9)))
}

// Local retention deletes each segment moments after it was written, while the consumer reads it.
func TestRecordsStayReadableWhileTheirLocalSegmentsAreDeleted(t *testing.T) {
	const records = 300
	k := newTieredBroker(t, "latest", map[string]string{"log.retention.check.interval.ms": "1",
		"remote.log.manager.task.interval.ms": "1", "log.segment.delete.delay.ms": "0"})
	topic := k.topic(t, tieredConfig("local.retention.bytes=1"))
	for n := range records {
		k.mustSend(t, topic, segmentBatch(k.at(n), n))
		offset := int(min(listOffset(t, k.addr, topic, earliestLocalOffset).Offset, int64(n)))
		if got := k.fetch(t, topic, int64(offset)); !bytes.Contains(got.RecordBatches, []byte(segmentValue(offset))) {
			t.Fatalf("Fetch of offset %d: got %+v, want its record", offset, got)
		}
		if got := listOffset(t, k.addr, topic, k.at(offset).UnixMilli()); got.Offset != int64(offset) {
			t.Fatalf("ListOffsets by the timestamp of offset %d: got %+v, want that offset", offset, got)
		}
	}
}

func TestShareGroupsReadTheTier(t *testing.T) {
	k := newTieredBroker(t, "latest", nil)
	for i, c := range []struct {
		reset string
		first int
	}{{"earliest", 0}, {"by_duration:PT90M", 2}} {
		topic, group := k.topic(t, tieredConfig("local.retention.bytes=1")), fmt.Sprint("g", i)
		for n := range 6 {
			k.mustSend(t, topic, segmentBatch(k.at(min(n-2, 0)*3600), n))
		}
		k.awaitLocalStart(t, topic, 5)
		k.set(t, metadata.ConfigResource{Type: metadata.ResourceGroup, Name: group}, "share.auto.offset.reset", c.reset)
		member := testkit.ClientOf(t, k.addr, kgo.ConsumeTopics(topic), kgo.ShareGroup(group),
			kgo.FetchMaxWait(100*time.Millisecond))
		expect.Equal(t, "records with the reset strategy "+c.reset, testkit.Poll(t, member, 6-c.first),
			segmentValues(c.first, 6))
	}
}

func TestControlAPIReadsTheTierOfACluster(t *testing.T) {
	c := kbrokertest.StartCluster(t, 3, kbrokertest.TieredStorage())
	c.CreateTopics(t, kbrokertest.NewTopic{Name: "a", Partitions: 1, Config: tieredConfig("local.retention.bytes=1")})
	base := time.Now().Add(-time.Hour).Truncate(time.Second)
	for n := range 6 {
		c.Produce(t, "a", kbrokertest.NewRecord{Value: []byte(segmentValue(n)),
			Timestamp: base.Add(time.Duration(n) * time.Second)})
	}
	leader := c.MoveLeader(t, "a", 0, 0)
	until(t, "five records are only in the tier", func() bool {
		c.RetainTopic(t, "a")
		return listOffset(t, c.Broker(int(leader)).Addr(), "a", earliestLocalOffset).Offset == 5
	})
	c.MoveLeader(t, "a", 0, 0) // another broker reads what this one has copied
	third := base.Add(2 * time.Second).Format(time.RFC3339)
	c.Wait(t, kbrokertest.Records("a", 6))
	if got := c.FindRecords(t, kbrokertest.RecordFilter{Topic: "a", From: third}); len(got) != 4 ||
		string(got[0].Value) != segmentValue(2) {
		t.Errorf("records from %s: got %+v, want 4, starting at offset 2", third, got)
	}
	c.SetOffsets(t, "g", kbrokertest.NewOffset{Topic: "a", Offset: third})
	expect.Equal(t, "the lag from the third record", c.GroupInfo(t, "g").Lag, 4)
}

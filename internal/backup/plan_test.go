package backup

import (
	"fmt"
	"maps"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
)

func TestStayingSplitsCommitsBetweenTransactions(t *testing.T) {
	const until = 10_000
	at := func(epoch int16, bumped bool, times ...int64) (list []commitMarker) {
		for _, millis := range times {
			list = append(list, commitMarker{millis: millis, epoch: epoch, bumped: bumped})
		}
		return list
	}
	for name, c := range map[string]struct {
		list []commitMarker
		want int
	}{
		"all are earlier":                {at(1, true, 9000, 9001), 2},
		"all are later":                  {at(1, false, 10_001, 10_002), 0},
		"one marker was late by seconds": {slices.Concat(at(1, true, 4000, 4001), at(2, true, 5000, 5001, 15_000)), 2},
		"a shared epoch":                 {at(0, false, 8000, 8001, 9900, 9901, 9999, 10_001), 2},
		"a shared epoch, and a pause":    {at(0, false, 5000, 5001, 9999, 10_001), 2},
		"a pause around the time":        {at(0, false, 9500, 9501, 12_000, 12_001), 2},
		"a producer's first transaction": {at(0, false, 9999, 10_001), 0},
	} {
		if got := countKeptMarkers(c.list, until, nil); got != c.want {
			t.Errorf("%s: %d stay, want %d", name, got, c.want)
		}
	}
	list := at(0, false, 4000, 4001, 5000, 15_000, 15_100, 15_101) // the longest pause is within a transaction
	if got := countKeptMarkers(list, until, []int64{3900, 4500, 15_050}); got != 2 {
		t.Errorf("with decisions %d stay, want 2", got)
	}
}

func TestAnOpenTransactionIsCommittedOnlyByItsOwnDecision(t *testing.T) {
	topics := []kmsg.TxnMetadataValueTopic{{Topic: "a", Partitions: []int32{0}}}
	pl := &plan{decided: map[int64]kmsg.TxnMetadataValue{1: {ProducerEpoch: 5, Topics: topics},
		2: {ProducerEpoch: 5, Topics: topics, ClientTransactionVersion: 2}}}
	a, b := storage.TopicPartition{Topic: "a"}, storage.TopicPartition{Topic: "a", Partition: 1}
	got := []bool{pl.commits(a, 1, 5), pl.commits(b, 1, 5), pl.commits(a, 2, 4), pl.commits(a, 2, 5), pl.commits(a, 3, 5)}
	if want := []bool{true, false, true, false, false}; !slices.Equal(got, want) {
		t.Fatalf("got %v, want %v", got, want)
	}
}

func TestOffsetsBeyondTheEndMoveBack(t *testing.T) {
	s := newOffsetCorrector(map[storage.TopicPartition]int64{{Topic: "a"}: 10}, map[string]bool{"b": true})
	replay := func(b []byte) { testkit.Must(0, s.replay(testkit.Must(batch.ParseHeader(b)), b)) }
	topic := "a"
	commit := func(group string, offset, producer int64) {
		k := kmsg.OffsetCommitKey{Version: 1, Group: group, Topic: topic}
		v := kmsg.OffsetCommitValue{Version: 3, Offset: offset, LeaderEpoch: 7}
		b := batch.NewBuilder()
		if producer > 0 {
			b.SetProducer(producer, 0, 0).SetTransactional()
		}
		replay(b.Append(1, k.AppendTo(nil), v.AppendTo(nil)).Build())
	}
	commit("at the end", 10, 0)
	commit("beyond", 11, 0)
	commit("went back", 11, 0)
	commit("went back", 3, 0)
	commit("committed", 12, 1)
	commit("aborted", 12, 2)
	commit("overwritten", 12, 1)
	commit("overwritten", 4, 0)
	topic = "unknown"
	commit("of an unknown topic", 11, 0)
	topic = "b"
	commit("of an omitted topic", 1, 0)
	replay(batch.EndTxnMarker(1, 1, 0, batch.ControlCommit, 0))
	replay(batch.EndTxnMarker(1, 2, 0, batch.ControlAbort, 0))
	got := map[string]string{}
	for _, b := range s.corrections(1) {
		testkit.Must(0, batch.EachRecord(b, maxRecordBytes, func(_ int, r batch.Record) error {
			var k kmsg.OffsetCommitKey
			err := k.ReadFrom(r.Key)
			got[k.Group] = "deleted"
			if v := kmsg.NewOffsetCommitValue(); r.Value != nil && v.ReadFrom(r.Value) == nil {
				got[k.Group] = fmt.Sprint(v.Offset, " epoch ", v.LeaderEpoch)
			}
			return err
		}))
	}
	want := map[string]string{"beyond": "10 epoch -1", "committed": "10 epoch -1", "of an omitted topic": "deleted"}
	if !maps.Equal(got, want) {
		t.Fatalf("got %v, want %v", got, want)
	}
}

func TestSplitPointsComeFromNearbyDecisionsOfVersion1(t *testing.T) {
	const until = 1_000_000
	s := splitPoints{}
	for id, d := range []kmsg.TxnMetadataValue{
		{StartTimestamp: until - 10, LastUpdateTimestamp: until + 30},
		{StartTimestamp: until + nearMillis, LastUpdateTimestamp: until + nearMillis + 2},
		{StartTimestamp: until - nearMillis - 2, LastUpdateTimestamp: until - nearMillis},
		{StartTimestamp: until - 10, LastUpdateTimestamp: until + 30, ClientTransactionVersion: 2},
		{StartTimestamp: until, LastUpdateTimestamp: until},
		{StartTimestamp: until + nearMillis + 1, LastUpdateTimestamp: until + nearMillis + 2},
		{StartTimestamp: 1, LastUpdateTimestamp: until - nearMillis - 1},
	} {
		d.ProducerID = int64(id)
		s.add(d, until)
	}
	if got, want := fmt.Sprint(s), "map[0:[1000010] 1:[1120001] 2:[879999]]"; got != want {
		t.Fatalf("got %s, want %s", got, want)
	}
}

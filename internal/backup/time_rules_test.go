package backup

import (
	"fmt"
	"reflect"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/internal/backup/service"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/batch"
)

// restoreTime is the time to which these tests restore.
const restoreTime = 1_000_000

func TestStaying_SplitsCommitsWithOneEpochBetweenTwoTransactions(t *testing.T) {
	// All times are relative to restoreTime.
	for name, c := range map[string]struct {
		markers, splits []int64
		want            int
	}{
		"all are earlier":               {[]int64{-5, 0}, nil, 2},
		"the last split before":         {[]int64{-30, -20, -10, 5}, []int64{-25, -15, 5, 9}, 2},
		"a marker at the split":         {[]int64{-30, -20, -10, 5}, []int64{-20}, 2},
		"one burst":                     {[]int64{-30, -20, 5}, nil, 0},
		"the longest pause":             {[]int64{-1400, -1100, -900, -890, -20, 5}, nil, 4},
		"the later of two equal pauses": {[]int64{-1400, -1100, -600, -100, 5}, nil, 3},
		"a pause at the search's limit": {[]int64{-9000, -1000, -990, 5}, nil, 1},
		"a pause beyond the limit":      {[]int64{-9000, -1001, -990, 5}, nil, 3},
		"a pause that is long enough":   {[]int64{-995, 5}, nil, 1},
		"a pause that is too short":     {[]int64{-994, 5}, nil, 0},
		"a long pause before the time":  {[]int64{-9000, 5, 6}, nil, 1},
	} {
		markers := []commitMarker{{millis: 1, epoch: 0}} // an earlier producer's, which always stays
		for _, millis := range c.markers {
			markers = append(markers, commitMarker{millis: restoreTime + millis, epoch: 1})
		}
		var splits []int64
		for _, millis := range c.splits {
			splits = append(splits, restoreTime+millis)
		}
		if got := countKeptMarkers(markers, restoreTime, splits) - 1; got != c.want {
			t.Errorf("%s: %d markers stay, want %d", name, got, c.want)
		}
	}
}

func TestSplitPoints_ComeFromVersion1DecisionsNearTheTime(t *testing.T) {
	for _, c := range []struct {
		version        int16
		began, decided int64
		want           []int64
	}{
		{1, -10, 30, []int64{restoreTime + 10}}, {2, -10, 30, nil}, {1, 10, 10, nil},
		{1, nearMillis, nearMillis + 2, []int64{restoreTime + nearMillis + 1}}, {1, nearMillis + 1, nearMillis + 2, nil},
		{1, -nearMillis - 2, -nearMillis, []int64{restoreTime - nearMillis - 1}}, {1, -nearMillis - 2, -nearMillis - 1, nil},
	} {
		points := splitPoints{}
		points.add(kmsg.TxnMetadataValue{ClientTransactionVersion: c.version, StartTimestamp: restoreTime + c.began,
			LastUpdateTimestamp: restoreTime + c.decided}, restoreTime)
		if !slices.Equal(points[0], c.want) {
			t.Errorf("%+v: got %v", c, points[0])
		}
	}
}

func TestEndScan_ReadsOnlyChunksWithTheEndOrANearMarker(t *testing.T) {
	for _, c := range []struct {
		found       bool
		max, marker int64
		read        bool
	}{
		{false, restoreTime, 0, false}, {false, restoreTime + 1, 0, true}, {true, restoreTime + 1, 0, false},
		{false, restoreTime - nearMillis, 1, true}, {false, restoreTime - nearMillis - 1, 1, false}, {true, 1, 1, true},
		{true, 2 * restoreTime, restoreTime + nearMillis, true}, {true, 2 * restoreTime, restoreTime + nearMillis + 1, false},
	} {
		s := newEndScan(&partition{}, nil, restoreTime)
		s.found = c.found
		if s.skip(chunk{MaxMillis: c.max, MarkerMillis: c.marker}) == c.read {
			t.Errorf("%+v: read is %t", c, !c.read)
		}
	}
}

func TestEndScan_FindsTheFirstLaterBatchAndTheNearCommits(t *testing.T) {
	plain := func(millis int64) []byte { return batch.NewBuilder().Append(restoreTime+millis, nil, nil).Build() }
	inTransaction := batch.NewBuilder().SetProducer(7, 0, 0).SetTransactional().Append(restoreTime, nil, nil).Build()
	commit := func(millis int64, epoch int16) []byte {
		return batch.EndTxnMarker(restoreTime+millis, 7, epoch, batch.ControlCommit, 0)
	}
	for name, c := range map[string]struct {
		earlierEnd int64
		batches    [][]byte
		want       string
	}{
		"at the time and after it":      {0, [][]byte{plain(0), plain(1), plain(0)}, "end 1"},
		"in the earlier backup":         {1, [][]byte{plain(9), plain(0), plain(1)}, "end 2"},
		"before an old marker":          {0, [][]byte{plain(9), commit(-nearMillis-1, 0), plain(0)}, "end 2"},
		"before the oldest near marker": {0, [][]byte{plain(9), commit(-nearMillis, 0)}, "end 0, commit at 1 false"},
		"the latest near marker": {0, [][]byte{commit(nearMillis, 0), commit(nearMillis+1, 0)},
			"end 0, commit at 0 false"},
		"a bumped epoch": {0, [][]byte{inTransaction, commit(1, 1), commit(2, 2)},
			"end 1, commit at 1 true, commit at 2 false"},
		"the same epoch": {0, [][]byte{inTransaction, commit(1, 0)}, "end 1, commit at 1 false"},
		"an abort":       {0, [][]byte{batch.EndTxnMarker(restoreTime, 7, 0, batch.ControlAbort, 0)}, "end 1"},
	} {
		s := newEndScan(&partition{Extent: service.Extent{End: int64(len(c.batches))}},
			&partition{Extent: service.Extent{End: c.earlierEnd}}, restoreTime)
		for offset, b := range c.batches {
			h := testkit.Must(batch.ParseHeader(b))
			h.BaseOffset = int64(offset)
			if !s.visit(h, b) {
				t.Fatalf("%s: the scan ends at offset %d", name, offset)
			}
		}
		got := fmt.Sprint("end ", s.end)
		for _, marker := range s.near[7] {
			got += fmt.Sprint(", commit at ", marker.offset, " ", marker.bumped)
		}
		if got != c.want {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
	}
}

func TestIsExpired(t *testing.T) {
	for _, c := range []struct {
		timestamp, retention int64
		want                 bool
	}{{90, 10, true}, {91, 10, false}, {100, 0, true}, {1, -1, false}, {0, 10, false}, {-1, 10, false}} {
		if isExpired(c.timestamp, c.retention, 100) != c.want {
			t.Errorf("%+v: got %t at the time 100", c, !c.want)
		}
	}
}

func TestExpiryScan_ReadsOnlyAChunkThatMayHavePartlyExpired(t *testing.T) {
	for minMillis, read := range map[int64]bool{0: true, 90: true, 91: false} { // older backups have no minimum
		s := &expiryScan{retentionMillis: 10, now: 100}
		if !s.skip(chunk{End: 4, MaxMillis: 90}) || s.skip(chunk{End: 8, MinMillis: minMillis, MaxMillis: 95}) == read ||
			!s.skip(chunk{End: 9, MaxMillis: 1}) || s.end != 4 {
			t.Errorf("with the minimum %d, the scan is %+v", minMillis, s)
		}
	}
	s := &expiryScan{retentionMillis: 10, now: 100, end: 4} // the log starts in the chunk
	var got []bool
	for i, millis := range []int64{99, 90, 91} {
		got = append(got, s.visit(batch.Header{BaseOffset: int64(3 + i), MaxTimestamp: millis}, nil))
	}
	if !slices.Equal(got, []bool{true, true, false}) || s.end != 5 {
		t.Errorf("the scan continues %v, and ends at %d", got, s.end)
	}
}

func TestReusableChunks_AtEachLimit(t *testing.T) {
	previous := &partition{Extent: service.Extent{Start: 2},
		Chunks: []chunk{{First: 2, End: 4, Bytes: 100}, {First: 4, End: 8, Bytes: 20}}}
	for name, c := range map[string]struct {
		now        service.Extent
		smallBytes int64
		want       []chunk
	}{
		"an earlier start":           {service.Extent{Start: 1, End: 8}, 0, nil},
		"a chunk was deleted":        {service.Extent{Start: 4, End: 8}, 0, previous.Chunks[1:]},
		"a truncation":               {service.Extent{Start: 2, End: 7}, 0, previous.Chunks[:1]},
		"compacted to their end":     {service.Extent{Start: 2, End: 9, Cleaned: 8, Bytes: 60}, 21, previous.Chunks},
		"compacted beyond it":        {service.Extent{Start: 2, End: 9, Cleaned: 9, Bytes: 60}, 0, nil},
		"mostly compacted away":      {service.Extent{Start: 2, End: 9, Cleaned: 8, Bytes: 59}, 0, nil},
		"a small last chunk":         {service.Extent{Start: 2, End: 9, Cleaned: 4, Bytes: 60}, 21, previous.Chunks[:1]},
		"a last chunk at the limit":  {service.Extent{Start: 2, End: 9}, 20, previous.Chunks},
		"a small one, and no others": {service.Extent{Start: 2, End: 8}, 21, previous.Chunks},
	} {
		if got := reusableChunks(previous, c.now, c.smallBytes); !reflect.DeepEqual(got, c.want) {
			t.Errorf("%s: got %+v, want %+v", name, got, c.want)
		}
	}
}

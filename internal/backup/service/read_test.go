package service

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/vfs"
)

// pair returns a batch of two records.
func pair(offset int64, value []byte) []byte {
	return batch.NewBuilder().SetBaseOffset(offset).SetLeaderEpoch(0).Append(1, []byte("k"), value).
		Append(1, []byte("k"), nil).Build()
}

func TestScanBatches_rejects_another_magic(t *testing.T) {
	b := batch.NewBuilder().Append(1, nil, []byte("v")).Build()
	b[16] = 0
	if s := ScanBatches(b, 0, 1); s.Bytes > 0 || s.Defect == "" {
		t.Errorf("%+v", s)
	}
}

func TestScanBatches(t *testing.T) {
	at := func(offsets ...int64) (batches []byte) {
		for _, offset := range offsets {
			batches = append(batches, pair(offset, nil)...)
		}
		return batches
	}
	rotten, thinned := at(12), at(10)
	rotten[len(rotten)-1]++
	thinned[batch.HeaderSize-1] = 1 // the number of records
	batch.SetCRC(thinned)
	for name, c := range map[string]struct {
		batches []byte
		want    string
	}{
		"contiguous":             {at(10, 12), "2 batches to 14"},
		"starts earlier":         {at(9, 11), "2 batches to 13"},
		"up to the end":          {at(18), "1 batches to 20 gap"},
		"a gap, then none":       {at(10, 13, 15), "3 batches to 17 gap"},
		"nothing":                {nil, "0 batches to 10 gap"},
		"thinned":                {slices.Concat(thinned, at(12)), "2 batches to 14 thinned"},
		"a wrong checksum":       {slices.Concat(at(10), rotten), "1 batches to 12 defect"},
		"truncated":              {at(10, 12)[:100], "1 batches to 12 defect"},
		"beyond the end":         {at(10, 19), "1 batches to 12 defect"},
		"before the offset":      {at(8), "0 batches to 10 defect"},
		"a base offset too high": {at(10, 16, 14), "1 batches to 12 defect"},
		"overlapping":            {at(10, 11), "0 batches to 10 defect"},
	} {
		s := ScanBatches(c.batches, 10, 20)
		got := fmt.Sprintf("%d batches to %d", s.Bytes/len(at(0)), s.Next)
		for word, set := range map[string]bool{" gap": s.Gap, " thinned": s.MissingRecords, " defect": s.Defect != ""} {
			if set {
				got += word
			}
		}
		if got != c.want {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
	}
}

func TestReadLog(t *testing.T) {
	fsys, cfg := vfs.NewMem(vfs.MemOptions{}), storage.DefaultLogConfig()
	cfg.Compact = true
	testkit.Check(t, vfs.MakeDurableDir(fsys, "/t-0"))
	l := testkit.Must(storage.OpenLog(fsys, "/t-0", storage.TopicPartition{Topic: "t"}, storage.TopicID{}, cfg,
		storage.OpenOptions{}))
	large := pair(4, make([]byte, MaxPartBytes))
	for _, b := range [][]byte{pair(0, nil), pair(2, nil), large} {
		testkit.Must(l.AppendAsFollower(1, b))
	}
	l.SetHighWatermark(6)
	read := func(r ReadRequest) Response { return testkit.Must(ReadLog(l, 7, r, readBytes)) }
	all, one := read(ReadRequest{End: 6}), read(ReadRequest{End: 6, One: true})
	if len(all.Batches) != 2*len(one.Batches) || all.More || all.Gap || all.CleanerState != (CleanerState{Broker: 7}) {
		t.Fatalf("got %+v and %+v", all, one)
	}
	first := read(ReadRequest{Offset: 4, End: 6})
	rest := read(ReadRequest{Offset: 4, End: 6, One: true, Skip: len(first.Batches)})
	if !first.More || rest.More || !slices.Equal(slices.Concat(first.Batches, rest.Batches), large) {
		t.Fatalf("a large batch came as %d and %d bytes", len(first.Batches), len(rest.Batches))
	}
	if _, err := ReadLog(l, 7, ReadRequest{Offset: 9, End: 10}, readBytes); !errors.Is(err, storage.ErrOffsetOutOfRange) {
		t.Fatalf("a read beyond the end: %v", err)
	}
	testkit.Must(l.RollActive(2, 0))
	testkit.Must(l.Clean(storage.CleanRequest{NowMillis: 2, Keys: storage.NewOffsetMap(1<<14, 0.9)}))
	testkit.Check(t, l.AdvanceLogStart(1))
	if r := read(ReadRequest{Offset: 1, End: 6}); !r.Gap || r.CleanerState != (CleanerState{7, 6, 6}) {
		t.Fatalf("after a compaction: %+v", r)
	}
	if r := read(ReadRequest{End: 6}); r.Start != 1 || len(r.Batches) > 0 {
		t.Fatalf("below the log start offset: %+v", r)
	}
	if e := ExtentOf(PartitionID{}, l, 1, 6, 4); e.LastStable() != 4 || !e.Compact || e.Cleaned != 6 ||
		*e.RetentionMillis != cfg.RetentionMillis {
		t.Fatalf("the extent is %+v", e)
	}
	cfg.Delete = false
	l.SetConfig(cfg)
	if got := *ExtentOf(PartitionID{}, l, 1, 6, 6).RetentionMillis; got != -1 {
		t.Fatalf("without the policy delete, the retention is %d", got)
	}
}

func TestReadSoundReplica(t *testing.T) {
	data := []byte("data")
	states := map[string]Response{"sound": {Batches: data}, "corrupt": {Corrupt: "defect"}, "deleted": {Start: 5},
		"gap": {Batches: data, Gap: true}, "compacted": {Batches: data, Gap: true, CleanerState: CleanerState{Cleaned: 1}}}
	for replicas, want := range map[string]string{ // the leader is broker 2
		"corrupt sound corrupt":   "2 []",
		"sound compacted sound":   "2 []",
		"sound corrupt sound":     "1 [2]",
		"corrupt corrupt sound":   "3 [2 1]",
		"down corrupt sound":      "3 [2]",
		"deleted corrupt sound":   "3 [2]",
		"gap corrupt corrupt":     "1 [2]",
		"corrupt corrupt corrupt": "2 []",
		"gap gap sound":           "3 [2]",
		"gap gap down":            "2 []",
		"corrupt corrupt down":    "the leader's data is corrupt (defect), and no other replica can be read: down",
		"sound down sound":        "down",
	} {
		r, err := ReadIntactReplica(2, []int32{1, 2, 3}, func(broker int32) (Response, error) {
			r, up := states[strings.Fields(replicas)[broker-1]]
			if r.Broker = broker; !up {
				return r, errors.New("down")
			}
			return r, nil
		})
		got := fmt.Sprint(r.Broker, r.CorruptReplicas)
		if err != nil {
			got = err.Error()
		}
		if got != want {
			t.Errorf("%s: got %s, want %s", replicas, got, want)
		}
	}
}

func TestABrokerThatIsNotReady(t *testing.T) {
	h := Handler(func() *Service { return nil })
	for body, want := range map[string]int{"{}": http.StatusServiceUnavailable, "{": http.StatusBadRequest} {
		for _, route := range []string{"cut", "read", "pause", "done"} {
			w := httptest.NewRecorder()
			h.ServeHTTP(w, httptest.NewRequest(http.MethodPost, "/backup/"+route, strings.NewReader(body)))
			if r := testkit.Must(DecodeResponse(w.Body.Bytes())); w.Code != want || r.Error == "" {
				t.Errorf("%s %s: got status %d and %+v", route, body, w.Code, r)
			}
		}
	}
	request := []byte{callKind, '{', '}'}
	r := testkit.Must(DecodeResponse((*Service)(nil).HandleCall(request)))
	if r.Error != errNotReady.Error() || !IsCall(request) || IsCall(nil) || IsCall(request[1:]) {
		t.Errorf("got %+v, or IsCall is wrong", r)
	}
}

func TestReadLog_corrects_a_corrupt_leader_epoch(t *testing.T) {
	fsys := vfs.NewMem(vfs.MemOptions{})
	l := testkit.Must(storage.OpenLog(fsys, "/t-0", storage.TopicPartition{Topic: "t"}, storage.TopicID{},
		storage.DefaultLogConfig(), storage.OpenOptions{}))
	written := pair(0, nil)
	batch.SetLeaderEpoch(written, 3)
	testkit.Must(l.AppendAsFollower(1, written))
	corrupt := slices.Clone(written)
	batch.SetLeaderEpoch(corrupt, 1<<20)
	testkit.Check(t, vfs.WriteFile(fsys, "/t-0/"+storage.SegmentFileName(0, storage.FileLog), corrupt, false))
	if r := testkit.Must(ReadLog(l, 7, ReadRequest{End: 2}, readBytes)); !slices.Equal(r.Batches, written) {
		t.Errorf("got %+v", r)
	}
}

func TestReadIntactReplica_blames_no_replica_for_a_bad_object(t *testing.T) {
	r, err := ReadIntactReplica(1, []int32{1, 2, 3}, func(broker int32) (Response, error) {
		if broker == 3 {
			return Response{Batches: []byte("local")}, nil
		}
		return Response{Corrupt: "not found", BadObject: true}, nil
	})
	if err != nil || string(r.Batches) != "local" || !r.BadObject || len(r.CorruptReplicas) > 0 {
		t.Errorf("got %+v, %v", r, err)
	}
}

func TestReadIntactReplica_blames_no_new_replica_for_the_gaps_of_a_compacted_one(t *testing.T) {
	r, err := ReadIntactReplica(1, []int32{1, 2}, func(broker int32) (Response, error) {
		resp := Response{Gap: true, CleanerState: CleanerState{Broker: broker}}
		if broker == 2 {
			resp.Cleaned = 10
		}
		return resp, nil
	})
	if err != nil || r.Broker != 2 || len(r.CorruptReplicas) > 0 {
		t.Errorf("got %+v, %v", r, err)
	}
}

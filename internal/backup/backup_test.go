package backup

import (
	"encoding/binary"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
)

func TestStayingPartsCommitsBetweenTransactions(t *testing.T) {
	const until = 10_000
	at := func(epoch int16, raised bool, times ...int64) (list []commit) {
		for _, millis := range times {
			list = append(list, commit{millis: millis, epoch: epoch, raised: raised})
		}
		return list
	}
	for name, c := range map[string]struct {
		list []commit
		want int
	}{
		"all are earlier":                {at(1, true, 9000, 9001), 2},
		"all are later":                  {at(1, false, 10_001, 10_002), 0},
		"one marker was late by seconds": {slices.Concat(at(1, true, 4000, 4001), at(2, true, 5000, 5001, 15_000)), 2},
		"a shared epoch":                 {at(0, false, 8000, 8001, 9900, 9901, 9999, 10_001), 2},
		"a shared epoch, and a pause":    {at(0, false, 5000, 5001, 9999, 10_001), 2},
		"a pause around the moment":      {at(0, false, 9500, 9501, 12_000, 12_001), 2},
		"a producer's first transaction": {at(0, false, 9999, 10_001), 0},
	} {
		if got := staying(c.list, until, nil); got != c.want {
			t.Errorf("%s: %d stay, want %d", name, got, c.want)
		}
	}
	list := at(0, false, 4000, 4001, 5000, 15_000, 15_100, 15_101) // the longest pause is within a transaction
	if got := staying(list, until, []int64{3900, 4500, 15_050}); got != 2 {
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
	s := newStrayOffsets(map[storage.TopicPartition]int64{{Topic: "a"}: 10})
	replay := func(b []byte) { testkit.Must(0, s.replay(testkit.Must(batch.ParseHeader(b)), b)) }
	commit := func(group string, offset, producer int64) {
		k, v := kmsg.OffsetCommitKey{Version: 1, Group: group, Topic: "a"}, kmsg.OffsetCommitValue{Version: 3, Offset: offset}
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
	replay(batch.EndTxnMarker(1, 1, 0, batch.ControlCommit, 0))
	replay(batch.EndTxnMarker(1, 2, 0, batch.ControlAbort, 0))
	got := map[string]uint64{}
	for _, b := range s.corrections(1) {
		testkit.Must(0, batch.EachRecord(b, maxRecordBytes, func(_ int, r batch.Record) error {
			var k kmsg.OffsetCommitKey
			err := k.ReadFrom(r.Key)
			got[k.Group] = binary.BigEndian.Uint64(r.Value[offsetAt:])
			return err
		}))
	}
	if want := map[string]uint64{"beyond": 10, "committed": 10}; !maps.Equal(got, want) {
		t.Fatalf("got %v, want %v", got, want)
	}
}

func TestPruneKeepsWhatMayBeNeeded(t *testing.T) {
	s, ctx, now := Folder(t.TempDir()), t.Context(), time.Now()
	put := func(text string) piece {
		p := piece{SHA256: checksum([]byte(text)), Bytes: int64(len(text))}
		testkit.Must(0, s.Put(ctx, p.file(), []byte(text)))
		return p
	}
	save := func(at time.Time, pieces ...piece) string {
		m := &Manifest{Version: formatVersion, Time: at, Partitions: []*partition{{Pieces: pieces}}}
		testkit.Must(0, m.save(ctx, s))
		return m.Name()
	}
	left := func(want ...string) {
		t.Helper()
		slices.Sort(want)
		if got := slices.Sorted(maps.Keys(testkit.Must(s.List(ctx, pieceFolder)))); !slices.Equal(got, want) {
			t.Fatalf("the files are %v, want %v", got, want)
		}
	}
	shared, old, running := put("shared"), put("old"), put("running")
	testkit.Must(0, s.Put(ctx, pieceFolder+"/README", nil))
	save(now, shared, old)
	last := save(now.Add(-time.Hour), shared) // the clock was set back
	testkit.Must(Prune(ctx, s, 0, last, now))
	left(shared.SHA256, old.SHA256, running.SHA256, "README")
	testkit.Must(Prune(ctx, s, 1, last, now))
	left(shared.SHA256, running.SHA256, "README")
	testkit.Must(Prune(ctx, s, 0, last, now.Add(orphanTime+time.Minute)))
	left(shared.SHA256, "README")
	if names := testkit.Must(Names(ctx, s)); !slices.Equal(names, []string{last}) {
		t.Fatalf("the backups are %v, want %s", names, last)
	}
}

func TestLoadRefuses(t *testing.T) {
	s := Folder(t.TempDir())
	for words, m := range map[string]*Manifest{
		"newer kbroker": {Version: formatVersion + 1},
		"no pieces":     {Version: formatVersion, Partitions: []*partition{{Pieces: []piece{{SHA256: "../other"}}}}},
	} {
		testkit.Must(0, m.save(t.Context(), s))
		if _, err := Load(t.Context(), s, m.Name()); err == nil || !strings.Contains(err.Error(), words) {
			t.Errorf("got %v, want %q", err, words)
		}
	}
}

func TestABucketIsAskedAgainOnlyAfterItsOwnFailures(t *testing.T) {
	statuses := make(chan int, 4)
	for _, status := range []int{http.StatusServiceUnavailable, http.StatusOK, http.StatusForbidden, http.StatusOK} {
		statuses <- status
	}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(<-statuses)
	}))
	defer server.Close()
	variables := map[string]string{"AWS_ENDPOINT_URL": server.URL, "AWS_ACCESS_KEY_ID": "a", "AWS_SECRET_ACCESS_KEY": "b"}
	b := testkit.Must(OpenBucket("s3://nightly", func(name string) string { return variables[name] }))
	if first, second := b.Put(t.Context(), "a/b", nil), b.Put(t.Context(), "a/b", nil); first != nil || second == nil {
		t.Fatalf("got %v and %v, want only the second to fail", first, second)
	}
}

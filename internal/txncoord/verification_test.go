package txncoord

import (
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/batch/batchtest"
	"github.com/kbroker/kbroker/storage/vfs"
)

// Each step of a case is the partition state before a verification request, or after a successful one.
func TestVerification_TXN_20_confirmation_applies_to_the_point_read_before_the_query(t *testing.T) {
	type step struct {
		point   storage.TxnPoint
		ongoing bool
		ask     bool
	}
	points := threePoints(t)
	for _, c := range []struct {
		name  string
		steps []step
		want  storage.TxnPoint
	}{
		{"an open transaction", []step{{points[0], true, false}}, points[0]},
		{"no marker meanwhile", []step{{points[0], false, true}, {points[0], false, false}}, points[0]},
		{"a marker during the question",
			[]step{{points[0], false, true}, {points[1], false, true}, {points[1], false, false}}, points[1]},
		{"a marker during each question: the append is refused",
			[]step{{points[0], false, true}, {points[1], false, true}, {points[2], false, false}}, points[1]},
		{"another request has opened the transaction meanwhile",
			[]step{{points[0], false, true}, {points[1], true, false}}, points[1]},
	} {
		v := ProduceRules{Verify: true}.Verification()
		for i, s := range c.steps {
			if ask := v.Decide(s.point, s.ongoing); ask != s.ask {
				t.Errorf("%s, step %d: ask %v", c.name, i, ask)
			}
		}
		if *v.Point() != c.want {
			t.Errorf("%s: %+v, want %+v", c.name, *v.Point(), c.want)
		}
	}
}

// threePoints returns a producer's position in a log before a marker, after it, and after a second marker.
func threePoints(t *testing.T) (points [3]storage.TxnPoint) {
	t.Helper()
	fs := vfs.NewMem(vfs.MemOptions{})
	testkit.Check(t, fs.MkdirAll("/data"))
	l, err := storage.OpenLog(fs, "/data/t-0", storage.TopicPartition{Topic: "t"}, storage.TopicID{1},
		storage.DefaultLogConfig(), storage.OpenOptions{})
	testkit.Check(t, err)
	for i := range points {
		points[i], _ = l.TxnPoint(7, 0, batch.NoSequence)
		if _, err := l.AppendAsLeader(storage.LeaderAppend{Origin: storage.OriginCoordinator,
			Batch: batchtest.Parse(batch.EndTxnMarker(0, 7, 0, batch.ControlCommit, 0))}); err != nil {
			t.Fatal(err)
		}
	}
	testkit.Check(t, l.Close(0))
	return points
}

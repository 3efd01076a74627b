package coord_test

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/kbroker/kbroker/internal/coord"
	"github.com/kbroker/kbroker/internal/coord/coordtest"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
)

// sentLog records the batches that are appended to it.
type sentLog struct {
	coordtest.Log
	sent []coord.Batch
}

func (l *sentLog) Append(b coord.Batch) (int64, error) {
	last, err := l.Log.Append(b)
	if err == nil {
		l.sent = append(l.sent, coord.Batch{Bytes: slices.Clone(b.Bytes), Verified: b.Verified, RaisedEpoch: b.RaisedEpoch,
			Lazy: b.Lazy})
	}
	return last, err
}

func TestWrite_OFFS_12_TXN_28_records_of_a_transaction_and_its_marker(t *testing.T) {
	log := &sentLog{}
	r := newRuntime(t)
	r.LoadEmpty(0, 0, log)
	write := func(w coord.Write) (results []error) {
		t.Helper()
		w.Done = func(out *coord.Output, err error) { out.Reply(func() { results = append(results, err) }) }
		testkit.Check(t, r.Do(0, func(_ *journal, out *coord.Output) { out.Write(w) }))
		return results
	}
	records := []coord.Record{{Key: []byte("a"), Value: []byte("1")}, {Key: []byte("b"), Value: []byte("2")}}
	point := &storage.TxnPoint{}
	wantAll(t, "results", write(coord.Write{Records: records,
		Transaction: &coord.Transaction{ProducerID: 7, Epoch: 2, Verified: point}}), nil)
	h, err := batch.ParseHeader(log.sent[0].Bytes)
	if err != nil || h.ProducerID != 7 || h.ProducerEpoch != 2 || h.BaseSequence != batch.NoSequence ||
		!h.IsTransactional() || h.IsControl() || h.NumRecords != 2 || log.sent[0].Verified != point {
		t.Fatalf("the batch: got %+v, %v, want 2 verified transactional records of producer 7, epoch 2, without a sequence",
			h, err)
	}
	wantAll(t, "replayed", replayed(t, r), "0:a=1@7", "1:b=2@7")
	ended := func() (list []string) {
		_ = r.Do(0, func(j *journal, _ *coord.Output) { list = slices.Clone(j.ended) })
		return list
	}
	wantAll(t, "ended", ended())

	failure := errors.New("the log takes nothing")
	log.FailAppends(failure)
	wantAll(t, "results", write(coord.Write{Marker: &coord.Marker{ProducerID: 7, Epoch: 3, Commit: true}}), failure)
	wantAll(t, "ended by a marker that isn't in the log", ended())
	log.FailAppends(nil)

	log.Hold()
	if got := write(coord.Write{Marker: &coord.Marker{ProducerID: 7, Epoch: 3, Commit: true, CoordinatorEpoch: 5,
		RaisedEpoch: true}}); len(got) != 0 {
		t.Fatalf("answered before the marker is committed: %v", got)
	}
	wantAll(t, "ended", ended(), "7 true")
	log.Release()
	h, err = batch.ParseHeader(log.sent[1].Bytes)
	if err != nil || h.ProducerID != 7 || h.ProducerEpoch != 3 || !h.IsControl() || !h.IsTransactional() ||
		!log.sent[1].RaisedEpoch {
		t.Fatalf("the marker: got %+v, %v, want a transactional control batch of producer 7 with the raised epoch 3", h,
			err)
	}
	wantAll(t, "results", write(coord.Write{Marker: &coord.Marker{ProducerID: 8, Epoch: 0}}), nil)
	wantAll(t, "ended", ended(), "7 true", "8 false")

	// A load leads to the same state.
	r.Unload(0)
	r.Load(0, 0, log)
	r.AwaitLoads()
	wantAll(t, "replayed by a load", replayed(t, r), "0:a=1@7", "1:b=2@7")
	wantAll(t, "ended by a load", ended(), "7 true", "8 false")
}

func TestWrite_reserves_headroom_for_later_records(t *testing.T) {
	log := &coordtest.Log{}
	log.SetMaxBatchBytes(200)
	r := newRuntime(t)
	r.LoadEmpty(0, 0, log)
	write := func(reserve int) (result error) {
		_ = r.Do(0, func(_ *journal, out *coord.Output) {
			out.Write(coord.Write{Records: []coord.Record{{Key: []byte("k"), Value: make([]byte, 100)}}, ReserveBytes: reserve,
				Done: func(_ *coord.Output, err error) { result = err }})
		})
		return result
	}
	testkit.Check(t, write(0))
	if err := write(64); !errors.Is(err, coord.ErrTooLarge) || log.Batches() != 1 {
		t.Fatalf("a write without headroom: got error %v and %d batches, want ErrTooLarge and 1 batch", err, log.Batches())
	}
}

func TestWrite_without_a_waiter(t *testing.T) {
	log := &sentLog{}
	log.Hold()
	r := newRuntime(t)
	r.LoadEmpty(0, 0, log)
	var order []string
	_ = r.Do(0, func(_ *journal, out *coord.Output) {
		out.Write(coord.Write{
			Records: []coord.Record{{Key: []byte("k"), Value: []byte("v")}}, Lazy: true,
			Appended: func(*coord.Output) { order = append(order, "appended") },
			Done:     func(_ *coord.Output, err error) { order = append(order, fmt.Sprint("done ", err)) },
		})
	})
	wantAll(t, "order", order, "appended", "done <nil>")
	if !log.sent[0].Lazy || log.Waiters() != 0 {
		t.Fatalf("lazy %t, %d wait", log.sent[0].Lazy, log.Waiters())
	}
	log.FailAppends(errors.New("no"))
	_ = r.Do(0, func(_ *journal, out *coord.Output) {
		out.Write(coord.Write{Records: []coord.Record{{Key: []byte("k")}}, Lazy: true,
			Done: func(_ *coord.Output, err error) { order = append(order, fmt.Sprint("done ", err)) }})
	})
	wantAll(t, "order", order, "appended", "done <nil>", "done no")
}

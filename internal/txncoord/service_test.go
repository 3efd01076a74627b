package txncoord

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/coord"
	"github.com/kbroker/kbroker/internal/coord/coordtest"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/storage"
	"github.com/twmb/franz-go/pkg/kerr"
)

var (
	t0 = TopicPartition{Topic: "t", Partition: 0}
	t1 = TopicPartition{Topic: "t", Partition: 1}
)

// fakeDeps fakes the broker dependencies of a Service.
type fakeDeps struct {
	mu     sync.Mutex
	nextID int64
	idErr  error
	idWait chan struct{} // if not nil, producer ids are assigned only once it is closed
	writes []string
	// fail holds the errors for partitions whose markers can't be written.
	fail map[TopicPartition]error
	// held contains the responses that are withheld while hold is set.
	held []func()
	hold bool
}

func (x *fakeDeps) NextProducerID(ctx context.Context) (int64, error) {
	if x.idWait != nil {
		select {
		case <-x.idWait:
		case <-ctx.Done():
			return -1, ctx.Err()
		}
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	x.nextID++
	return x.nextID, x.idErr
}

func (x *fakeDeps) WriteMarker(tp TopicPartition, m coord.Marker, done func(error)) {
	x.mu.Lock()
	err := x.fail[tp]
	x.writes = append(x.writes, fmt.Sprintf("%v %d/%d commit=%t raised=%t from %d: %v", tp, m.ProducerID, m.Epoch,
		m.Commit, m.RaisedEpoch, m.CoordinatorEpoch, err))
	if x.hold {
		x.held = append(x.held, func() { done(err) })
		x.mu.Unlock()
		return
	}
	x.mu.Unlock()
	done(err)
}

func (x *fakeDeps) set(tp TopicPartition, err error) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.fail == nil {
		x.fail = map[TopicPartition]error{}
	}
	x.fail[tp] = err
}

func (x *fakeDeps) written() int {
	x.mu.Lock()
	defer x.mu.Unlock()
	return len(x.writes)
}

func newService(x *fakeDeps) (*Service, *coordtest.Log) {
	s := New(DefaultConfig(), slog.New(slog.DiscardHandler), Deps{
		Partitions: func() int32 { return 1 }, ProducerIDs: x, Markers: x,
	})
	log := &coordtest.Log{}
	s.Runtime().LoadEmpty(0, 9, log)
	return s, log
}

// answer is a reply that must arrive exactly once.
type answer struct {
	t     *testing.T
	mu    sync.Mutex
	times int
	p     Producer
	code  int16
}

func (a *answer) end(p Producer, code int16) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.times++
	a.p, a.code = p, code
}

func (a *answer) code1(code int16) { a.end(noProducer, code) }

func (a *answer) want(p Producer, want *kerr.Error) {
	a.t.Helper()
	synctest.Wait()
	a.mu.Lock()
	defer a.mu.Unlock()
	code := int16(0)
	if want != nil {
		code = want.Code
	}
	if a.times != 1 || a.code != code || want == nil && a.p != p {
		a.t.Fatalf("answered %d times, %v, %v; want once %v, %v", a.times, a.p, kerr.ErrorForCode(a.code), p, want)
	}
}

func (a *answer) none() {
	a.t.Helper()
	synctest.Wait()
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.times != 0 {
		a.t.Fatalf("answered: %v, %v", a.p, kerr.ErrorForCode(a.code))
	}
}

func begin(t *testing.T, s *Service, partitions ...TopicPartition) Producer {
	t.Helper()
	a := &answer{t: t}
	s.InitProducerID(InitProducerID{ID: "x", TimeoutMillis: 60000, Expected: noProducer, Reply: a.end})
	synctest.Wait()
	b := &answer{t: t}
	s.AddPartitions(&AddPartitions{ID: "x", Producer: a.p, Partitions: partitions, Reply: b.code1})
	b.want(noProducer, nil)
	return a.p
}

func state(t *testing.T, s *Service) State {
	t.Helper()
	d, ok, err := s.Describe("x")
	if !ok || err != nil {
		t.Fatalf("Describe: got found=%t and error %v, want the transaction", ok, err)
	}
	return d.State
}

func TestService_IDEM_02_producer_ID_allocation_fails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := &fakeDeps{idErr: errors.New("the controller is away")}
		s, _ := newService(x)
		a := &answer{t: t}
		s.InitProducerID(InitProducerID{ID: "x", TimeoutMillis: 1, Expected: noProducer, Reply: a.end})
		a.want(noProducer, kerr.CoordinatorLoadInProgress) // clients retry on this error
		x.mu.Lock()
		x.idErr = nil
		x.mu.Unlock()
		b := &answer{t: t}
		s.InitProducerID(InitProducerID{ID: "x", TimeoutMillis: 1, Expected: noProducer, Reply: b.end})
		b.want(Producer{2, 0}, nil)
		s.Close()
	})
}

func TestService_is_closed_during_producer_ID_allocation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := &fakeDeps{idWait: make(chan struct{})}
		s, _ := newService(x)
		a := &answer{t: t}
		s.InitProducerID(InitProducerID{ID: "x", TimeoutMillis: 1, Expected: noProducer, Reply: a.end})
		a.none()
		s.Close()
		a.want(noProducer, kerr.NotCoordinator)
		b := &answer{t: t}
		s.InitProducerID(InitProducerID{ID: "x", TimeoutMillis: 1, Expected: noProducer, Reply: b.end})
		b.want(noProducer, kerr.NotCoordinator)
		c := &answer{t: t}
		s.withNewProducerID(func(int64) { t.Error("an id") }, c.code1)
		c.want(noProducer, kerr.NotCoordinator)
	})
}

func TestMarkers_TXN_23_are_retried_until_written(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := &fakeDeps{}
		s, _ := newService(x)
		defer s.Close()
		p := begin(t, s, t0, t1)
		x.set(t1, errors.New("its leader is away"))
		a := &answer{t: t}
		s.EndTxn(EndTxn{ID: "x", Producer: p, Commit: true, V2: true, Reply: a.end})
		a.none() // the response waits for the markers
		time.Sleep(time.Second)
		a.want(Producer{p.ID, 1}, nil) // but not forever, because the decision is committed
		if got := state(t, s); got != PrepareCommit {
			t.Fatalf("%v with a marker missing", got)
		}
		n := x.written()
		if n < 4 || n > 12 {
			t.Fatalf("%d attempts in a second", n)
		}
		x.set(t1, nil)
		time.Sleep(markerRetryMax)
		synctest.Wait()
		expect.RequireEqual(t, "the state after the retries", state(t, s), CompleteCommit)
		done := 0
		for i, w := range x.writes {
			switch w {
			case "t-0 1/1 commit=true raised=true from 9: <nil>":
				done++
			case "t-1 1/1 commit=true raised=true from 9: <nil>":
				if i != len(x.writes)-1 {
					t.Error("written again after it was written")
				}
			}
		}
		if done != 1 {
			t.Errorf("the marker that could be written was written %d times", done)
		}
		time.Sleep(time.Minute)
		if x.written() != len(x.writes) {
			t.Error("it goes on")
		}
	})
}

func TestMarkers_TXN_23_that_are_not_needed_are_skipped(t *testing.T) {
	for _, err := range []error{ErrMarkerNotNeeded, fmt.Errorf("%w: topic", ErrMarkerNotNeeded),
		&storage.AppendError{Err: storage.ErrInvalidProducerEpoch}} {
		synctest.Test(t, func(t *testing.T) {
			x := &fakeDeps{}
			s, _ := newService(x)
			defer s.Close()
			p := begin(t, s, t0, t1)
			x.set(t0, err)
			a := &answer{t: t}
			s.EndTxn(EndTxn{ID: "x", Producer: p, V2: false, Reply: a.end})
			a.want(p, nil)
			if got := state(t, s); got != CompleteAbort || x.written() != 2 {
				t.Fatalf("got the state %v and the marker writes %v, want CompleteAbort and 2 writes", got, x.writes)
			}
		})
	}
}

func TestMarkers_stop_with_the_service(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := &fakeDeps{}
		s, _ := newService(x)
		p := begin(t, s, t0)
		x.set(t0, errors.New("not now"))
		a := &answer{t: t}
		s.EndTxn(EndTxn{ID: "x", Producer: p, Commit: true, V2: true, Reply: a.end})
		synctest.Wait()
		s.Close()
		a.want(Producer{p.ID, 1}, nil) // the decision is committed
		n := x.written()
		time.Sleep(time.Hour)
		if x.written() != n {
			t.Error("markers are written by a service that is closed")
		}
	})
}

func TestMarkers_of_an_earlier_shard_incarnation_are_ignored(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := &fakeDeps{}
		s, log := newService(x)
		defer s.Close()
		p := begin(t, s, t0)
		x.hold = true
		a := &answer{t: t}
		s.EndTxn(EndTxn{ID: "x", Producer: p, Commit: true, Reply: a.end})
		synctest.Wait()
		s.Runtime().Unload(0)
		a.want(p, nil)
		s.Runtime().Load(0, 9, log) // TXN-27: it completes the prepared transaction
		s.Runtime().AwaitLoads()
		if x.written() != 2 {
			t.Fatalf("marker writes after the new load: got %v, want 2", x.writes)
		}
		x.held[0]() // the earlier shard's marker is committed
		if got := state(t, s); got != PrepareCommit {
			t.Fatalf("%v by the report of an earlier life's marker", got)
		}
		x.held[1]()
		expect.RequireEqual(t, "the state after the new incarnation's marker", state(t, s), CompleteCommit)
	})
}

func TestService_fails_delayed_requests_when_the_shard_is_unloaded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := &fakeDeps{hold: true}
		s, _ := newService(x)
		defer s.Close()
		p := begin(t, s, t0)
		end := &answer{t: t}
		s.EndTxn(EndTxn{ID: "x", Producer: p, Commit: true, V2: true, Reply: end.end})
		now := Producer{p.ID, p.Epoch + 1}
		var waiting []*answer
		for range 3 {
			a := &answer{t: t}
			s.AddPartitions(&AddPartitions{ID: "x", Producer: now, Partitions: []TopicPartition{t1}, Reply: a.code1})
			b := &answer{t: t}
			s.InitProducerID(InitProducerID{ID: "x", TimeoutMillis: 1, Expected: noProducer, Reply: b.end})
			c := &answer{t: t}
			s.VerifyPartitions(&VerifyPartitions{ID: "x", Producer: now, Partitions: []TopicPartition{t1},
				Reply: func(codes []int16) { c.code1(codes[0]) }})
			waiting = append(waiting, a, b, c)
		}
		for _, a := range waiting {
			a.none()
		}
		s.Runtime().Unload(0)
		end.want(now, nil)
		for _, a := range waiting {
			a.want(noProducer, kerr.NotCoordinator)
		}
	})
}

func TestService_a_transaction_too_large_for_a_record(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := &fakeDeps{}
		s, log := newService(x)
		defer s.Close()
		log.SetMaxBatchBytes(1000)
		p := begin(t, s, t0)
		for n := int32(1); ; n++ {
			a := &answer{t: t}
			s.AddPartitions(&AddPartitions{ID: "x", Producer: p,
				Partitions: []TopicPartition{{Topic: fmt.Sprint("topic-", n), Partition: 0}}, Reply: a.code1})
			synctest.Wait()
			if a.code == 0 && n < 1000 {
				continue
			}
			a.want(noProducer, kerr.PolicyViolation)
			if n < 20 {
				t.Fatalf("%d partitions", n)
			}
			break
		}
		// A transaction to which these partitions could be added can also be ended, and its end can be recorded.
		a := &answer{t: t}
		s.EndTxn(EndTxn{ID: "x", Producer: p, Commit: true, V2: true, Reply: a.end})
		a.want(Producer{p.ID, 1}, nil)
		expect.RequireEqual(t, "the state after EndTxn", state(t, s), CompleteCommit)
	})
}

// memoryPartition is a MarkerPartition in memory.
type memoryPartition struct {
	got     []replica.AppendRequest
	err     error
	waiting func(error) // called when the withheld commit happens
	slow    bool
	open    bool // the producer has an open transaction with the marker's epoch
}

func (p *memoryPartition) Append(r replica.AppendRequest) (storage.AppendInfo, error) {
	p.got = append(p.got, r)
	return storage.AppendInfo{LastOffset: 4}, p.err
}

func (p *memoryPartition) AwaitCommitted(offset int64, _ int32, done func(error)) (bool, func()) {
	if offset != 4 {
		panic(offset)
	}
	p.waiting = done
	return !p.slow, func() {}
}

func (p *memoryPartition) Committed(int64, int32) bool { return !p.slow }

func (p *memoryPartition) TxnPoint(int64, int16, int32) (storage.TxnPoint, bool) {
	return storage.TxnPoint{}, p.open
}

func (p *memoryPartition) LogRange() (start, end int64, err error) { return 0, 5, nil }

func (p *memoryPartition) LeaderEpoch() int32 { return 0 }

func TestLocalMarkers(t *testing.T) {
	part := &memoryPartition{}
	var partErr error
	var ended []int32
	l := &LocalMarkers{
		Partition:      func(TopicPartition) (MarkerPartition, error) { return part, partErr },
		OffsetsTopic:   "__consumer_offsets",
		WallMillis:     func() int64 { return 1 },
		EndTransaction: func(p int32, _ coord.Marker, done func(error)) { ended = append(ended, p); done(nil) },
	}
	write := func(tp TopicPartition, m coord.Marker) (results []error) {
		l.WriteMarker(tp, m, func(err error) { results = append(results, err) })
		return results
	}
	m := coord.Marker{ProducerID: 7, Epoch: 3, Commit: true, CoordinatorEpoch: 5, RaisedEpoch: true}
	if got := write(t0, m); len(got) != 1 || got[0] != nil {
		t.Fatalf("results of writing a marker: got %v, want one success", got)
	}
	if r := part.got[0]; !r.BumpedEpoch || r.Origin != storage.OriginCoordinator || r.Batch.ProducerID != 7 ||
		r.Batch.ProducerEpoch != 3 || !r.Batch.IsControl() {
		t.Fatalf("the append: got %+v, want the coordinator's control batch of producer 7 with the bumped epoch 3", r)
	}
	if got := write(TopicPartition{Topic: "__consumer_offsets", Partition: 8}, m); len(got) != 1 ||
		!slices.Equal(ended, []int32{8}) || len(part.got) != 1 {
		t.Fatalf("a marker for __consumer_offsets-8: got the results %v and the shards %v, want one result from shard 8 "+
			"alone", got, ended)
	}
	part.slow = true
	if got := write(t0, m); len(got) != 0 {
		t.Fatal("answered before the commit")
	}
	lazy := m
	lazy.Lazy = true
	if got := write(t0, lazy); len(got) != 1 || got[0] != nil || !part.got[len(part.got)-1].Lazy {
		t.Fatal("a lazy marker waits for the commit", got)
	}
	if l.Committed(t0, 7) {
		t.Fatal("it counts as committed")
	}
	committed := 0
	l.AwaitCommitted(t0, 7, func(error) { committed++ })
	part.waiting(nil)
	if committed != 1 {
		t.Fatal("told", committed, "times of the commit")
	}
	part.err = storage.ErrClosed
	if got := write(t0, m); len(got) != 1 || !errors.Is(got[0], storage.ErrClosed) ||
		errors.Is(got[0], ErrMarkerNotNeeded) {
		t.Fatalf("a marker for a closed log: got %v, want ErrClosed without ErrMarkerNotNeeded", got)
	}
	part.err = fmt.Errorf("refused: %w", storage.ErrInvalidProducerEpoch)
	if got := write(t0, m); len(got) != 1 || !errors.Is(got[0], storage.ErrInvalidProducerEpoch) {
		t.Fatalf("a marker with a rejected epoch: got %v, want ErrInvalidProducerEpoch", got)
	}
	part.open = true
	if got := write(t0, m); len(got) != 1 || !errors.Is(got[0], ErrNextTxnStarted) {
		t.Fatal("the next transaction has begun:", got)
	}
	// The partition may just have moved to another broker, or its directory is offline and may come back.
	for _, partErr = range []error{replica.ErrUnknownTopicOrPartition, replica.ErrNotLeader} {
		if got := write(t0, m); len(got) != 1 || got[0] == nil || errors.Is(got[0], ErrMarkerNotNeeded) {
			t.Fatalf("a marker for a partition with the error %v: got %v, want an error other than ErrMarkerNotNeeded",
				partErr, got)
		}
	}
}

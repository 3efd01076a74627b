package handlers

import (
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// idleSession is a consumer's session on the topic t, all of whose partitions are idle.
type idleSession struct {
	b         *dataBroker
	id, epoch int32

	mu      sync.Mutex
	calls   int // reads and watches of the partitions
	watches map[[2]any]bool
}

type sessionProbe struct {
	Partition
	s *idleSession
}

func (s *idleSession) record(change func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.calls++
	change()
}

func (p sessionProbe) Read(r replica.ReadRequest) (replica.ReadResult, error) {
	p.s.record(func() {})
	return p.Partition.Read(r)
}

func (p sessionProbe) Watch(w replica.Watcher) {
	p.s.record(func() { p.s.watches[[2]any{p, w}] = true })
	p.Partition.Watch(w)
}

func (p sessionProbe) Unwatch(w replica.Watcher) {
	p.s.record(func() { delete(p.s.watches, [2]any{p, w}) })
	p.Partition.Unwatch(w)
}

func newIdleSession(b *dataBroker, partitions int32) *idleSession {
	b.t.Helper()
	s := &idleSession{b: b, watches: map[[2]any]bool{}}
	b.create("t", partitions)
	var positions []int64
	for p := range partitions {
		positions = append(positions, int64(p), 0)
		b.faults.wrap("t", p, func(p Partition) (Partition, error) { return sessionProbe{p, s}, nil })
	}
	s.id = b.client.opened(12, fetchTopicOf("t", positions...))
	for range 2 {
		s.epoch++
		b.client.wantRows("an idle session", 12, inSession(s.id, s.epoch), "")
	}
	s.calls = 0
	return s
}

// poll sends a fetch that waits for up to 500 ms.
func (s *idleSession) poll(minBytes int32, partitionsAndOffsets ...int64) waiting[*kmsg.FetchResponse] {
	s.epoch++
	req := inSession(s.id, s.epoch, fetchTopicOf("t", partitionsAndOffsets...))
	req.MaxWaitMillis, req.MinBytes = 500, minBytes
	return send[*kmsg.FetchResponse](s.b.client, 12, req)
}

func (s *idleSession) wantImmediately(w waiting[*kmsg.FetchResponse], want string) {
	s.b.t.Helper()
	if !wantFetched(s.b.t, fmt.Sprintf("fetch at session epoch %d", s.epoch), w, want, 0) {
		s.b.t.FailNow()
	}
	synctest.Wait()
}

func TestFetchSession_a_record_costs_the_same_beside_more_idle_partitions(t *testing.T) {
	calls := map[int32]int{}
	for _, partitions := range []int32{20, 200} {
		bubble(t, func(t *testing.T, b *dataBroker) {
			s := newIdleSession(b, partitions)
			var moved []int64
			for p := range int32(20) {
				w := s.poll(1, moved...)
				synctest.Wait()
				b.fill("t", p, 10)
				s.wantImmediately(w, fmt.Sprintf("%d:[0] ", p))
				moved = []int64{int64(p), 1}
			}
			calls[partitions] = s.calls
		})
	}
	expect.Equal(t, "reads and watches with 200 partitions, compared with 20", calls[200], calls[20])
}

func TestFetchSession_no_record_of_an_idle_partition_waits_for_the_timeout(t *testing.T) {
	bubble(t, func(t *testing.T, b *dataBroker) {
		s, random := newIdleSession(b, 20), rand.New(rand.NewPCG(1, 1))
		var ends [20]int64
		var moved []int64
		for range 300 {
			p, appendsFirst := random.Int32N(20), random.IntN(2) == 0
			if appendsFirst {
				b.fill("t", p, 10)
			}
			w := s.poll(1, moved...)
			if !appendsFirst {
				b.fill("t", p, 10) // races with the fetch
			}
			s.wantImmediately(w, fmt.Sprintf("%d:[%d] ", p, ends[p]))
			ends[p]++
			moved = []int64{int64(p), ends[p]}
		}
	})
}

func TestFetchSession_idle_partitions_count_towards_min_bytes(t *testing.T) {
	bubble(t, func(t *testing.T, b *dataBroker) {
		s := newIdleSession(b, 20)
		w := s.poll(3000)
		for _, p := range []int32{7, 3, 7} {
			synctest.Wait()
			b.fill("t", p, 1000)
		}
		s.wantImmediately(w, "3:[0] 7:[0 1] ")
	})
}

// A fetch that reads all partitions gives the idle ones back to the session before it waits.
func TestFetchSession_a_waiting_fetch_gets_the_records_of_partitions_that_it_found_idle(t *testing.T) {
	bubble(t, func(t *testing.T, b *dataBroker) {
		const partitions = 20
		s := newIdleSession(b, partitions)
		b.fill("t", 7, 1000) // too little to end the wait
		time.Sleep(fullReadInterval)
		w := s.poll(3000)
		synctest.Wait()
		if got := len(s.watches); got != partitions {
			t.Errorf("%d watches while the fetch waits, want one for each of the %d partitions", got, partitions)
		}

		for _, p := range []int32{3, 7} {
			b.fill("t", p, 1000)
			synctest.Wait()
		}
		s.wantImmediately(w, "7:[0 1] 3:[0] ")
	})
}

func TestFetchSession_reports_errors_of_idle_partitions(t *testing.T) {
	wantError := func(t *testing.T, w waiting[*kmsg.FetchResponse], code *kerr.Error, after time.Duration) {
		t.Helper()
		resp, took := w.get()
		expect.Equal(t, "response time", took, after)
		expect.RequireEqual(t, "topics in the response", len(resp.Topics), 1)
		expect.ErrorCode(t, "the idle partition", resp.Topics[0].Partitions[0].ErrorCode, code)
	}
	bubble(t, func(t *testing.T, b *dataBroker) {
		s := newIdleSession(b, 20)
		b.faults.broken("t", 5, replica.ErrNotLeader) // wakes no watcher
		wantError(t, s.poll(1), kerr.NotLeaderForPartition, 500*time.Millisecond)
	})
	bubble(t, func(t *testing.T, b *dataBroker) {
		s := newIdleSession(b, 20)
		b.faults.broken("t", 5, replica.ErrNotLeader)
		time.Sleep(fullReadInterval)
		wantError(t, s.poll(1), kerr.NotLeaderForPartition, 0)
	})
	bubble(t, func(t *testing.T, b *dataBroker) {
		w := newIdleSession(b, 20).poll(1)
		synctest.Wait()
		b.client = b.dial()
		b.delete("t")
		wantError(t, w, kerr.UnknownTopicOrPartition, 0)
	})
}

func TestFetchSession_a_closed_session_watches_nothing(t *testing.T) {
	bubble(t, func(t *testing.T, b *dataBroker) {
		s := newIdleSession(b, 20)
		s.epoch++
		b.client.wantRows("a forgotten partition", 12, forget(inSession(s.id, s.epoch), "t", 0), "")
		w := s.poll(1)
		synctest.Wait()
		b.dial().wantRows("the final epoch", 12, inSession(s.id, finalEpoch), "")
		synctest.Wait()
		b.fill("t", 4, 10)
		s.wantImmediately(w, "4:[0] ")
		expect.Equal(t, "watches after the session is closed", len(s.watches), 0)
	})
}

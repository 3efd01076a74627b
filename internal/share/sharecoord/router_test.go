package sharecoord

import (
	"errors"
	"log/slog"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kbroker/kbroker/cluster/interbroker"
	"github.com/kbroker/kbroker/internal/coord"
	"github.com/kbroker/kbroker/internal/coord/coordtest"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// pair is a cluster of two brokers. Broker 1 sends the requests, and leader coordinates all keys.
type pair struct {
	leader  atomic.Int32 // -1 if there is no leader
	missing atomic.Bool  // the state topic doesn't exist
	old     atomic.Bool  // broker 2 does not support the requests
	lost    int          // the number of requests that are executed but get no response
	// requests counts the requests that broker 2 received.
	requests int
	remote   Requests
	router   *Router

	// dataLeader leads the topic partitions. reloads lists the brokers that were told to reload one.
	dataLeader atomic.Int32
	reloads    []int32
}

func newPair(t *testing.T) *pair {
	p := &pair{}
	p.leader.Store(2)
	p.dataLeader.Store(1)
	service := func() *Service {
		s := New(DefaultConfig(), slog.New(slog.DiscardHandler), Deps{Partitions: func() int32 { return 1 },
			Topics: func([16]byte) (int32, bool) { return 10, true }, Prune: func(int32, int64) {}})
		s.Runtime().LoadEmpty(0, 0, &coordtest.Log{})
		t.Cleanup(s.Close)
		return s
	}
	p.remote = Requests{Do: service().Do}
	p.router = NewRouter(1, service(), p, p, coord.Host{})
	t.Cleanup(p.router.Close)
	return p
}

func (p *pair) Leader(int32) (int32, bool) { return p.leader.Load(), !p.missing.Load() }

func (p *pair) CreateTopic(done func()) {
	p.missing.Store(false)
	done()
}

func (p *pair) DataLeader(Key) int32 { return p.dataLeader.Load() }

func (p *pair) Reload(Key) { p.reloads = append(p.reloads, 1) }

// Request implements interbroker.Requester. It passes requests to broker 2, in their encoded form.
func (p *pair) Request(_ int32, r kmsg.Request, done func(kmsg.Response, error)) {
	if p.old.Load() {
		done(nil, interbroker.ErrUnsupportedVersion)
		return
	}
	p.requests++
	reply := func(resp kmsg.Response) {
		if p.lost > 0 {
			p.lost--
			done(nil, errors.New("the connection has ended"))
			return
		}
		again := r.ResponseKind()
		if err := again.ReadFrom(resp.AppendTo(nil)); err != nil {
			panic(err)
		}
		done(again, nil)
	}
	if err := r.ReadFrom(r.AppendTo(nil)); err != nil {
		panic(err)
	}
	switch req := r.(type) {
	case *kmsg.InitializeShareGroupStateRequest:
		p.remote.Initialize(req, func(resp *kmsg.InitializeShareGroupStateResponse) { reply(resp) })
	case *kmsg.ReadShareGroupStateRequest:
		p.remote.Read(req, func(resp *kmsg.ReadShareGroupStateResponse) { reply(resp) })
	case *kmsg.WriteShareGroupStateRequest:
		p.remote.Write(req, func(resp *kmsg.WriteShareGroupStateResponse) { reply(resp) })
	case *kmsg.DeleteShareGroupStateRequest:
		p.remote.Delete(req, func(resp *kmsg.DeleteShareGroupStateResponse) { reply(resp) })
	case *kmsg.ReadShareGroupStateSummaryRequest:
		if interbroker.IsShareReload(req) {
			p.reloads = append(p.reloads, 2)
		}
		p.remote.Summary(req, func(resp *kmsg.ReadShareGroupStateSummaryResponse) { reply(resp) })
	}
}

// do executes operations on broker 1 and waits for their results.
func (p *pair) do(ops ...*Operation) []Result {
	answers := make([]Result, len(ops))
	done := make(chan struct{})
	for i, op := range ops {
		op.Key.Group = "g"
		op.Done = func(a Result) {
			answers[i] = a
			done <- struct{}{}
		}
	}
	go p.router.Do(ops)
	for range ops {
		<-done
	}
	return answers
}

func TestRouter_forwards_to_other_brokers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPair(t)
		second := Key{Partition: 1}
		for i, a := range p.do(&Operation{Kind: Initialize, StartOffset: 5}, &Operation{Kind: Initialize, Key: second},
			&Operation{Kind: Write, StartOffset: 6, Batches: []Batch{{6, 8, 2, 1}}},
			&Operation{Kind: Write, Key: second, StartOffset: 7, CompleteCount: 3}) {
			if a.Code != 0 {
				t.Errorf("operation %d: got %+v, want no error", i, a)
			}
		}
		answers := p.do(&Operation{Kind: Read, LeaderEpoch: 3}, &Operation{Kind: Summarize, Key: second},
			&Operation{Kind: Write, LeaderEpoch: 2}, &Operation{Kind: Delete, Key: second})
		if a := answers[0]; a.StartOffset != 6 || !slices.Equal(a.Batches, []Batch{{6, 8, 2, 1}}) {
			t.Errorf("read: %+v", a)
		}
		if a := answers[1]; a.StartOffset != 7 || a.CompleteCount != 3 {
			t.Errorf("summary: %+v", a)
		}
		if answers[2].Code != kerr.FencedLeaderEpoch.Code || answers[3].Code != 0 {
			t.Errorf("an earlier leader: %+v, delete: %+v", answers[2], answers[3])
		}
		if p.requests != 6 { // one request per run of operations of the same kind
			t.Errorf("%d requests", p.requests)
		}
	})
}

// While another broker runs an earlier version, its part of the state topic has no coordinator.
func TestRouter_waits_for_an_upgrade(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPair(t)
		p.old.Store(true)
		if a := p.do(&Operation{Kind: Initialize})[0]; a.Code != kerr.CoordinatorNotAvailable.Code {
			t.Errorf("the response of an old broker: got %+v, want COORDINATOR_NOT_AVAILABLE", a)
		}
		time.AfterFunc(time.Second, func() { p.old.Store(false) })
		if a := p.do(&Operation{Kind: Initialize})[0]; a.Code != 0 {
			t.Errorf("after its upgrade: %+v", a)
		}
	})
}

func TestRouter_finds_a_coordinator_that_moves(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPair(t)
		p.missing.Store(true)
		p.leader.Store(-1)
		time.AfterFunc(time.Second, func() { p.leader.Store(1) })
		if a := p.do(&Operation{Kind: Initialize, StartOffset: 9})[0]; a.Code != 0 || p.missing.Load() {
			t.Errorf("the response: got %+v, want no error, and no report that the topic is missing", a)
		}
		p.leader.Store(-1)
		if a := p.do(&Operation{Kind: Read})[0]; a.Code != kerr.CoordinatorNotAvailable.Code {
			t.Errorf("without a leader: %+v", a)
		}
	})
}

// If a response is lost, it is unknown whether the request arrived. Only idempotent operations are retried.
func TestRouter_retries_only_idempotent_operations(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPair(t)
		p.do(&Operation{Kind: Initialize})
		for kind, repeated := range map[Kind]bool{Initialize: false, Read: true, Write: true, Summarize: true,
			Delete: false} {
			p.do(&Operation{Kind: Initialize})
			p.lost = 1
			if a := p.do(&Operation{Kind: kind})[0]; a.Code == 0 != repeated {
				t.Errorf("kind %d: %+v", kind, a)
			}
		}
	})
}

func TestRouter_an_Initialize_makes_the_leader_reload(t *testing.T) {
	for _, c := range []struct {
		name       string
		dataLeader int32
		prepare    func(*pair)
		reloads    []int32
	}{
		{"on this broker", 1, func(*pair) {}, []int32{1}},
		{"on another broker", 2, func(*pair) {}, []int32{2}},
		{"after a lost response", 2, func(p *pair) { p.lost = 1 }, []int32{2, 2}},
		{"unless it is too old", 2, func(p *pair) { p.old.Store(true) }, nil},
		// After a failure, a new group would take the partition for an added one, and read it from its start.
		{"and succeeds if it is frozen", 2, func(p *pair) { p.lost = 1000 }, slices.Repeat([]int32{2}, 19)},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := newPair(t)
				p.leader.Store(1)
				p.dataLeader.Store(c.dataLeader)
				c.prepare(p)
				expect.ErrorCode(t, "Initialize", p.do(&Operation{Kind: Initialize})[0].Code, nil)
				expect.Equal(t, "brokers that were told to reload", p.reloads, c.reloads)
			})
		})
	}
}

// A request from another broker does not wait indefinitely for a commit.
func TestWithin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, log := newService(t, func(*Config) {})
		log.Hold()
		var codes []int16
		note := func(a Result) { codes = append(codes, a.Code) }
		began := time.Now()
		WithTimeout(time.Second, coord.Host{}, s.Do)(initialization("g", note))
		time.Sleep(1100 * time.Millisecond)
		log.Release()
		synctest.Wait()
		if !slices.Equal(codes, []int16{kerr.CoordinatorNotAvailable.Code}) || time.Since(began) > 2*time.Second {
			t.Errorf("error codes: got %v after %v, want only COORDINATOR_NOT_AVAILABLE within 2 s", codes, time.Since(began))
		}
		WithTimeout(time.Second, coord.Host{}, s.Do)(initialization("g", note))
		if len(codes) != 2 || codes[1] != 0 {
			t.Errorf("error codes: got %v, want a second response without an error", codes)
		}
	})
}

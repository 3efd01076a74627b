package wire

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/vfs"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// clusterOf reads the cluster ID of a Metadata response, version 9.
func clusterOf(t *testing.T, frame []byte) string {
	t.Helper()
	resp := kmsg.NewPtrMetadataResponse()
	resp.SetVersion(9)
	expect.RequireNoError(t, "decoding the Metadata response", resp.ReadFrom(frame[1:])) // after the header's tags
	if resp.ClusterID == nil {
		return ""
	}
	return *resp.ClusterID
}

// respondTopics responds to Metadata with the requested topic names as the cluster ID.
func respondTopics(r *Request) {
	resp := kmsg.NewPtrMetadataResponse()
	var names []string
	for _, t := range r.Body.(*kmsg.MetadataRequest).Topics {
		names = append(names, *t.Topic)
	}
	resp.ClusterID = new(strings.Join(names, " "))
	r.Reply(resp)
}

func asking(topic string) *kmsg.MetadataRequest {
	req := metadata()
	req.Topics = []kmsg.MetadataRequestTopic{{Topic: &topic}}
	return req
}

// adding is an interceptor that adds a word to each request and to each response.
func adding(word string) Interceptor {
	return func(r *Request, handle func(*Request)) {
		req := r.Body.(*kmsg.MetadataRequest)
		req.Topics = append(req.Topics, kmsg.MetadataRequestTopic{Topic: &word})
		r.OnCompletion(func(a *Completion) {
			resp, err := a.Response()
			if err != nil {
				panic(err)
			}
			id := resp.(*kmsg.MetadataResponse).ClusterID
			*id += "<" + word
		})
		handle(r)
	}
}

func TestInterceptors_run_between_clients_and_the_handler(t *testing.T) {
	s := start(t, Limits{}, respondTopics)
	c := s.dial()
	ask := func() string { return clusterOf(t, c.want(c.send(9, asking("t")))) }
	for i, step := range []struct {
		place InterceptorPosition
		i     Interceptor
		want  string
	}{
		{HandlerSide, nil, "t"},
		{HandlerSide, adding("inner"), "t inner<inner"},
		{ClientSide, adding("outer"), "t outer inner<inner<outer"},
		{HandlerSide, nil, "t outer<outer"},
		{ClientSide, nil, "t"},
	} {
		s.SetInterceptor(step.place, step.i)
		expect.Equal(t, fmt.Sprintf("step %d: words that the interceptors have added", i), ask(), step.want)
	}
}

func TestInterceptor_responds_itself_or_closes_the_connection(t *testing.T) {
	var handled atomic.Int32
	s := start(t, Limits{}, func(r *Request) { handled.Add(1); respondEmpty(r) })
	c := s.dial()
	s.SetInterceptor(HandlerSide, func(r *Request, _ func(*Request)) {
		if r.Version == 9 {
			resp := kmsg.NewPtrMetadataResponse()
			resp.ClusterID = new("mine")
			r.Reply(resp)
			return
		}
		r.Close(errors.New("cut"))
	})

	expect.Equal(t, "cluster ID in the interceptor's response", clusterOf(t, c.want(c.send(9, metadata()))), "mine")
	c.send(1, metadata())
	c.wantClosed()
	expect.Equal(t, "calls of the handler", handled.Load(), 0)
}

func TestInterceptor_closes_the_connection_after_the_handler(t *testing.T) {
	handled := make(chan struct{}, 1)
	s := start(t, Limits{}, func(r *Request) { handled <- struct{}{}; respondEmpty(r) })
	s.SetInterceptor(HandlerSide, func(r *Request, handle func(*Request)) {
		r.OnCompletion(func(a *Completion) { a.Close(nil) })
		handle(r)
	})
	c := s.dial()
	c.send(1, metadata())
	<-handled
	c.wantClosed()
}

func TestInterceptor_that_withholds_a_response_keeps_the_connection_until_shutdown(t *testing.T) {
	later := make(chan struct{}, 1)
	s := start(t, Limits{}, func(r *Request) {
		respondEmpty(r)
		if r.Key == 10 {
			later <- struct{}{}
		}
	})
	s.SetInterceptor(HandlerSide, func(r *Request, handle func(*Request)) {
		if r.Key == 3 {
			r.OnCompletion((*Completion).Withhold)
		}
		handle(r)
	})

	c := s.dial()
	c.want(c.send(2, apiVersions()))
	c.send(1, metadata())
	c.send(1, kmsg.NewPtrFindCoordinatorRequest())
	<-later
	expect.Equal(t, "queued requests, from the withheld response on", s.Stats().Parked, 2)

	testkit.Check(t, s.Shutdown(context.Background()))
	c.wantClosed()
}

func TestInterceptor_delays_a_response(t *testing.T) {
	s := start(t, Limits{}, nil)
	var delay atomic.Int64
	s.SetInterceptor(HandlerSide, func(r *Request, handle func(*Request)) {
		if r.Key == 3 {
			r.OnCompletion(func(a *Completion) { a.Delay(time.Duration(delay.Load())) })
		}
		handle(r)
	})
	c := s.dial()
	delay.Store(int64(20 * time.Millisecond))
	began := time.Now()
	first, second := c.send(1, metadata()), c.send(2, apiVersions())
	c.want(first)
	if took := time.Since(began); took < 20*time.Millisecond {
		t.Errorf("time until the delayed response: got %v, want at least 20ms", took)
	}
	c.want(second)

	delay.Store(int64(time.Hour))
	last := c.send(1, metadata())
	awaitCount(t, "held responses", s.heldResponses, 1)
	testkit.Check(t, s.Shutdown(context.Background()))
	c.want(last)
	c.wantClosed()
}

// heldResponses counts the responses that are ready but held back.
func (s *running) heldResponses() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	n := 0
	for c := range s.conns {
		c.mu.Lock()
		for r := c.head; r != nil; r = r.state.next {
			if r.isHeld() && r.state.completed {
				n++
			}
		}
		c.mu.Unlock()
	}
	return n
}

func TestServer_releases_held_responses(t *testing.T) {
	s := start(t, Limits{}, nil)
	s.SetInterceptor(HandlerSide, func(r *Request, handle func(*Request)) {
		r.OnCompletion(func(a *Completion) {
			if r.Key == 3 {
				a.Delay(time.Hour)
			} else {
				a.Withhold()
			}
		})
		handle(r)
	})
	late, never := s.dial(), s.dial()
	id := late.send(1, metadata())
	never.send(1, kmsg.NewPtrFindCoordinatorRequest())
	awaitCount(t, "held responses", s.heldResponses, 2)

	s.ReleaseHeld()
	late.want(id)
	never.wantClosed()
}

func TestServer_releases_pending_responses(t *testing.T) {
	park := newParking(3)
	s := start(t, Limits{}, park.handle)
	s.SetInterceptor(HandlerSide, func(r *Request, handle func(*Request)) {
		r.OnCompletion(func(a *Completion) { a.Delay(time.Hour) })
		handle(r)
	})
	c := s.dial()
	id := c.send(1, metadata())
	r := park.next(t)
	s.ReleaseHeld()
	respondEmpty(r)
	c.want(id)
}

func TestInterceptor_holds_a_request_back(t *testing.T) {
	var handled atomic.Int32
	s := start(t, Limits{}, func(r *Request) { handled.Add(1); respondEmpty(r) })
	held, outcomes := make(chan context.CancelFunc, 1), make(chan bool, 1)
	s.SetInterceptor(HandlerSide, func(r *Request, handle func(*Request)) {
		ctx, release := context.WithCancel(context.Background())
		defer release()
		held <- release
		goesOn := r.hold(ctx)
		if goesOn {
			handle(r)
		}
		outcomes <- goesOn
	})

	c := s.dial()
	id := c.send(1, metadata())
	release := <-held
	expect.Equal(t, "calls of the handler while the request is held", handled.Load(), 0)
	release()
	c.want(id)
	expect.Equal(t, "result of hold after the release", <-outcomes, true)

	c.send(1, metadata())
	<-held
	testkit.Check(t, s.Shutdown(context.Background()))
	c.wantClosed()
	expect.Equal(t, "result of hold after the shutdown", <-outcomes, false)
	expect.Equal(t, "calls of the handler after the shutdown", handled.Load(), 1)
}

func TestInterceptor_learns_once_how_each_request_ended(t *testing.T) {
	park := newParking(3)
	s := start(t, Limits{}, func(r *Request) {
		switch r.Key {
		case 0:
			r.NoReply()
			r.Reply(r.Body.ResponseKind())
		case 10:
			r.Close(errPanic)
		default:
			park.handle(r)
		}
	})
	outcomes := make(chan Outcome, 10)
	s.SetInterceptor(ClientSide, func(r *Request, handle func(*Request)) {
		r.OnCompletion(func(a *Completion) { outcomes <- a.Outcome })
		handle(r)
	})

	c := s.dial()
	c.want(c.send(2, apiVersions()))
	c.send(9, kmsg.NewPtrProduceRequest())
	c.send(1, kmsg.NewPtrFindCoordinatorRequest())
	c.wantClosed()
	c = s.dial()
	c.send(1, metadata())
	park.next(t)
	_ = c.nc.Close()

	var got []Outcome
	for range 4 {
		got = append(got, <-outcomes)
	}
	expect.Equal(t, "outcomes of the requests", got, []Outcome{Replied, NoReplyExpected, Closed, Disconnected})
}

// A response may be queued behind another one for a long time. The interceptor's state for it must not be retained
// during that time.
func TestInterceptor_is_not_retained_by_a_queued_response(t *testing.T) {
	park, responded := newParking(3), make(chan *Request, 1)
	s := start(t, Limits{}, func(r *Request) {
		park.handle(r)
		if r.Key != 3 {
			responded <- r
		}
	})
	s.SetInterceptor(ClientSide, func(r *Request, handle func(*Request)) {
		r.OnCompletion(func(*Completion) {})
		handle(r)
	})
	c := s.dial()
	first, second := c.send(1, metadata()), c.send(2, apiVersions())
	if r := <-responded; r.state.interception.hooks != nil {
		t.Error("the queued response still refers to the interceptor's completion hook")
	}
	respondEmpty(park.next(t))
	c.want(first)
	c.want(second)
}

// fetchBody encodes a Fetch response as the handler does: the records are ranges of a file.
func fetchBody(t *testing.T, version int16, records ...[]byte) Body {
	t.Helper()
	resp := kmsg.NewPtrFetchResponse()
	resp.SetVersion(version)
	topic := kmsg.NewFetchResponseTopic()
	for i := range records {
		p := kmsg.NewFetchResponseTopicPartition()
		p.Partition, p.RecordBatches = int32(i), records[i]
		topic.Partitions = append(topic.Partitions, p)
	}
	resp.Topics = append(resp.Topics, topic)
	file, err := os.Create(filepath.Join(t.TempDir(), "records"))
	testkit.Check(t, err)
	t.Cleanup(func() { _ = file.Close() })
	all := resp.AppendTo(nil)
	if _, err := file.Write(all); err != nil {
		t.Fatal(err)
	}
	var body Body
	from := 0
	for _, r := range records {
		at := from + bytes.Index(all[from:], r)
		body.Chunks = append(body.Chunks, vfs.Chunk{Bytes: all[from:at], N: int64(len(r))},
			vfs.Chunk{File: vfs.OpenChunkFile{File: file}, Off: int64(at), N: 1},
			vfs.Chunk{File: vfs.OpenChunkFile{File: file}, Off: int64(at) + 1, N: int64(len(r)) - 1})
		from = at + len(r)
	}
	body.Chunks = append(body.Chunks, vfs.Chunk{Bytes: all[from:]})
	return body
}

func TestCompletion_with_an_encoded_body_is_outlined_without_its_records(t *testing.T) {
	first, second := bytes.Repeat([]byte("a"), 300), bytes.Repeat([]byte("b"), 20_000)
	for _, version := range []int16{4, 11, 12, 18} {
		released := 0
		body := fetchBody(t, version, first, second)
		body.Release = func() { released++ }
		a := &Completion{r: &Request{Key: 1, Version: version}, body: body}
		what := fmt.Sprintf("Fetch v%d", version)

		outline, err := a.Outline(0)
		expect.RequireNoError(t, what+": Outline", err)
		rows := outline.(*kmsg.FetchResponse).Topics[0].Partitions
		expect.RequireEqual(t, what+": partitions in the outline", len(rows), 2)
		expect.Equal(t, what+": record bytes of the first partition", RecordBytes(rows[0].RecordBatches), 300)
		expect.Equal(t, what+": record bytes of the second partition", RecordBytes(rows[1].RecordBatches), 20_000)
		expect.Equal(t, what+": index of the second partition", rows[1].Partition, 1)
		expect.Equal(t, what+": releases after Outline", released, 0)

		resp, err := a.Response()
		expect.RequireNoError(t, what+": Response", err)
		rows = resp.(*kmsg.FetchResponse).Topics[0].Partitions
		expect.Equal(t, what+": records of the first partition", rows[0].RecordBatches, first)
		expect.Equal(t, what+": records of the second partition", rows[1].RecordBatches, second)
		expect.Equal(t, what+": releases after Response", released, 1)
	}
}

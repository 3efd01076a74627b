package journal

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kbroker/kbroker/internal/control/rest"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/wire"
	"github.com/twmb/franz-go/pkg/kmsg"
)

var noon = time.Date(2026, 1, 31, 12, 0, 0, 0, time.UTC)

// commit returns an OffsetCommit of a group for a partition of orders.
func commit(group string, partition int32, code int16) *entry {
	req, resp := kmsg.NewPtrOffsetCommitRequest(), kmsg.NewPtrOffsetCommitResponse()
	req.Version, resp.Version = 8, 8
	req.Group = group
	req.Topics = []kmsg.OffsetCommitRequestTopic{
		{Topic: "orders", Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Partition: partition, Offset: 7}}}}
	resp.Topics = []kmsg.OffsetCommitResponseTopic{
		{Topic: "orders", Partitions: []kmsg.OffsetCommitResponseTopicPartition{{Partition: partition, ErrorCode: code}}}}
	return &entry{time: noon, broker: 1, key: req.Key(), version: 8, clientID: "till",
		client: &client{id: "till", address: "127.0.0.1:5"}, request: encode(req), response: encode(resp)}
}

// heartbeat returns a Heartbeat, which is stored in a different buffer of the journal.
func heartbeat() *entry {
	req := kmsg.NewPtrHeartbeatRequest()
	req.Group = "billing"
	return &entry{time: noon.Add(time.Hour), broker: 2, key: req.Key(), clientID: "box", client: &client{id: "box"},
		request: encode(req), response: encode(req.ResponseKind())}
}

func count(t *testing.T, j *Journal, f Filter) int {
	t.Helper()
	c, err := j.Counter(f, View{})
	testkit.Check(t, err)
	return c.Count()
}

func TestFilter(t *testing.T) {
	j := New()
	for _, e := range []*entry{commit("billing", 0, 0), commit("billing", 1, 16), commit("shipping", 1, 0), heartbeat()} {
		j.add(e)
	}
	for _, test := range []struct {
		f    Filter
		want int
	}{
		{Filter{}, 4},
		{Filter{API: "OffsetCommit"}, 3},
		{Filter{API: "offset_commit", Group: "billing"}, 2},
		{Filter{Group: "billing"}, 3},
		{Filter{Topic: "orders", Partition: new(int32(1))}, 2},
		{Filter{Partition: new(int32(2))}, 0},
		{Filter{TransactionalID: "tx"}, 0},
		{Filter{Error: "not_coordinator"}, 1},
		{Filter{Error: "16"}, 1},
		{Filter{API: "OffsetCommit", Error: "NONE"}, 2},
		{Filter{ClientID: "box"}, 1},
		{Filter{Broker: new(int32(2))}, 1},
		{Filter{Since: noon}, 4},
		{Filter{Since: noon.Add(time.Minute)}, 1},
	} {
		if got := count(t, j, test.f); got != test.want {
			t.Errorf("%+v: %d, want %d", test.f, got, test.want)
		}
	}
	for _, f := range []Filter{{API: "Commit"}, {Error: "OOPS"}} {
		_, err := j.List(f, View{}, 1)
		if p := (*rest.Problem)(nil); !errors.As(err, &p) || len(p.Allowed) == 0 {
			t.Errorf("listing with %+v: got error %v, want a problem that lists the allowed values", f, err)
		}
	}
}

func TestList_returns_the_latest_requests_in_order(t *testing.T) {
	j := New()
	for partition := range int32(5) {
		j.add(commit("billing", partition, 16))
		j.add(heartbeat())
	}
	list, err := j.List(Filter{API: "OffsetCommit"}, View{}, 2)
	if err != nil || len(list.Requests) != 2 {
		t.Fatalf("%d requests, %v", len(list.Requests), err)
	}
	for i, r := range list.Requests {
		partition := string(rune('3' + i))
		if r.API != "OffsetCommit" || !slices.Equal(r.Errors, []string{"NOT_COORDINATOR"}) || r.ClientID != "till" ||
			!strings.Contains(string(r.Request), `"partition":`+partition+`,"offset":7`) ||
			!strings.Contains(string(r.Response), `"partition":`+partition+`,"errorCode":"NOT_COORDINATOR"`) {
			t.Errorf("got %+v\n%s\n%s", r, r.Request, r.Response)
		}
	}
}

func TestJournal_is_bounded_and_counts_evictions(t *testing.T) {
	j := New()
	j.add(commit("billing", 0, 0))
	for range maxRequests + 3 {
		j.add(heartbeat())
	}
	c, err := j.Counter(Filter{}, View{})
	testkit.Check(t, err)
	if n := c.Count(); n != maxRequests+1 || c.Gone() != 3 {
		t.Errorf("%d requests, %d gone", n, c.Gone())
	}
	if n := count(t, j, Filter{API: "OffsetCommit"}); n != 1 {
		t.Error("heartbeats have pushed out a commit")
	}

	const groupBytes = 32767 // the longest string
	large := commit(strings.Repeat("x", groupBytes), 0, 0)
	for range maxBytes/groupBytes + 5 {
		j.add(large)
	}
	if s := &j.buffers[0]; s.bytes > maxBytes || len(s.entries) < 100 {
		t.Errorf("%d requests take %d bytes", len(s.entries), s.bytes)
	}
	tooLarge := commit(strings.Repeat("x", maxMessageBytes), 0, 0)
	if tooLarge.request.bytes != nil || !strings.Contains(string(tooLarge.show(nil, 0).Request), "64 KiB") {
		t.Error("a large request was kept")
	}

	j.Clear()
	if list, err := j.List(Filter{}, View{}, 10); err != nil || len(list.Requests) != 0 || list.Gone != 0 {
		t.Errorf("the list after Clear: got %+v, %v, want no requests and no evictions", list, err)
	}
	j.add(heartbeat())
	if n := c.Count(); n != maxRequests+2 {
		t.Errorf("the counter is at %d", n)
	}
}

func TestAwait_returns_with_the_nth_request(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := New()
		j.add(commit("billing", 0, 0))
		c, err := j.Counter(Filter{Group: "billing"}, View{})
		testkit.Check(t, err)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		reached := make(chan bool, 1)
		go func() { reached <- c.Await(ctx, 3) }()
		for _, e := range []*entry{commit("shipping", 0, 0), heartbeat(), commit("billing", 0, 0)} {
			synctest.Wait()
			if len(reached) > 0 {
				t.Fatal("returned too early")
			}
			j.add(e)
		}
		if !<-reached || c.Count() != 3 {
			t.Errorf("%d requests", c.Count())
		}
		if c.Await(ctx, 4) {
			t.Error("there is no fourth request")
		}
		if len(j.watchers) != 0 {
			t.Error("somebody still watches")
		}
	})
}

func TestFollow_reports_skipped_requests_to_a_slow_reader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := New()
		j.add(commit("billing", 0, 0)) // an earlier request
		ctx, cancel := context.WithCancel(t.Context())
		var gone uint64
		read := 0
		next := make(chan struct{})
		ended := make(chan error, 1)
		go func() {
			ended <- j.Tail(ctx, Filter{}, View{}, func() error { return nil }, func(r *Request, passed uint64) error {
				gone += passed
				if r != nil {
					read++
				}
				<-next
				return nil
			})
		}()
		synctest.Wait()
		j.add(heartbeat())
		synctest.Wait() // the reader has received it and stops reading
		for range maxRequests + 10 {
			j.add(heartbeat())
		}
		close(next)
		synctest.Wait()
		if read != 1+maxRequests || gone != 10 {
			t.Errorf("read %d, %d gone", read, gone)
		}
		cancel()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	})
}

func TestJournal_rejects_counts_that_would_miss_requests(t *testing.T) {
	j := New()
	if !j.Wants(int16(kmsg.OffsetCommit)) || j.Wants(int16(kmsg.Produce)) {
		t.Error("only requests with records wait until somebody asks")
	}
	for _, f := range []Filter{{API: "Produce"}, {Topic: "orders"}} {
		if _, err := j.Counter(f, View{}); err == nil {
			t.Errorf("%+v is counted", f)
		}
	}
	for _, f := range []Filter{{API: "Fetch"}, {Group: "billing"}} {
		count(t, j, f)
	}
	if list, err := j.List(Filter{}, View{}, 1); err != nil || !slices.Equal(list.Missed, []string{"Produce"}) {
		t.Errorf("the list: got %+v, %v, want only Produce reported as missed", list, err)
	}
	if !j.Wants(int16(kmsg.Produce)) {
		t.Error("still doesn't record produce requests")
	}
	j.Clear()
	count(t, j, Filter{API: "Produce"})
}

func TestKeepName_is_bounded(t *testing.T) {
	j := New()
	for i := range maxNames + 1 {
		j.KeepName([16]byte{byte(i), byte(i >> 8)}, "t")
	}
	if len(j.deleted) != maxNames || j.oldName([16]byte{}) != "" || j.oldName([16]byte{1}) != "t" {
		t.Errorf("%d names", len(j.deleted))
	}
}

func TestOutcomes_have_names(t *testing.T) {
	for end, want := range map[wire.Outcome]string{wire.Replied: "", wire.NoReplyExpected: "notWanted",
		wire.Closed:       "closed",
		wire.Disconnected: "disconnected"} {
		e := heartbeat()
		e.end = end
		if got := e.show(nil, 0).Unanswered; got != want {
			t.Errorf("%d is %q, want %q", end, got, want)
		}
	}
}

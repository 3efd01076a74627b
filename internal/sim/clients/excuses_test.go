package clients

import (
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kbroker/kbroker/internal/sim/events"
	"github.com/kbroker/kbroker/internal/sim/history"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/storage"
)

// unreachable is a cluster in which no broker is found, so that the tests supply all responses.
type unreachable struct{ compacted bool }

func (unreachable) Find(*Client, To) (id int32, ok bool) { return 0, false }
func (unreachable) Dial(*Conn, int32) bool               { return false }
func (unreachable) WallMillis() int64                    { return 0 }
func (unreachable) Recorded(string) bool                 { return true }
func (c unreachable) Compacted(string) bool              { return c.compacted }

func idleClient() *Client {
	w := &World{Queue: events.New(1, 1, nil), Cluster: unreachable{}, WithLoss: map[storage.TopicPartition]bool{},
		Expired: map[storage.TopicPartition]int64{}}
	w.History.Forgotten = map[string]int64{}
	return newClient(&Task{w: w, Name: "client"}, second)
}

func TestExcuse_a_producer_fails_only_for_a_batch_that_its_log_may_have_missed(t *testing.T) {
	own, other := storage.TopicPartition{Topic: "own"}, storage.TopicPartition{Topic: "other"}
	outOfOrder, lost := kerr.OutOfOrderSequenceNumber, kerr.UnknownServerError
	simulationSays := func(mayReject bool) func(*World) {
		return func(w *World) {
			w.Cluster, w.MayRejectSequence = unreachable{compacted: true}, func(RejectedBatch) bool { return mayReject }
		}
	}
	for name, c := range map[string]struct {
		prepare func(*World)
		err     error
		excused bool
	}{
		"nothing has happened":          {func(*World) {}, outOfOrder, false},
		"its partition has a loss":      {func(w *World) { w.WithLoss[own] = true }, lost, true},
		"another partition has one":     {func(w *World) { w.WithLoss[other] = true }, lost, false},
		"a loss doesn't fit the error":  {func(w *World) { w.WithLoss[own] = true }, outOfOrder, false},
		"its partition has forgotten":   {func(w *World) { w.History.Forgotten[own.String()] = 1 }, outOfOrder, true},
		"another one has forgotten":     {func(w *World) { w.History.Forgotten[other.String()] = 1 }, outOfOrder, false},
		"its topic is created again":    {func(w *World) { w.Recreated = own.Topic }, outOfOrder, true},
		"another one is created again":  {func(w *World) { w.Recreated = other.Topic }, outOfOrder, false},
		"the history is lossy":          {func(w *World) { w.History.Lossy = true }, outOfOrder, true},
		"that doesn't fit the error":    {func(w *World) { w.History.Lossy = true }, lost, false},
		"its log is compacted":          {func(w *World) { w.Cluster = unreachable{compacted: true} }, outOfOrder, true},
		"the simulation knows a reason": {simulationSays(true), outOfOrder, true},
		"the simulation knows none":     {simulationSays(false), outOfOrder, false},
	} {
		s := newSender(idleClient(), "", false)
		c.prepare(s.c.w)
		s.add(own, nil, []string{"k"}, []string{"v"})
		s.onResponse(s.queue[0], -1, c.err)
		expect.RequireEqual(t, "whether the producer goes on if "+name, s.drain(), false)
		expect.Equal(t, "whether its failure is excused if "+name, len(s.c.w.Violations) == 0, c.excused)
	}
}

func TestExcuse_only_a_batch_behind_an_unacknowledged_one_may_be_out_of_sequence(t *testing.T) {
	for i, broken := range []bool{true, false} {
		s := newSender(idleClient(), "", false)
		for _, value := range []string{"first", "second"} {
			s.add(storage.TopicPartition{Topic: "own"}, nil, []string{"k"}, []string{value})
		}
		rejected := s.queue[i]
		s.onResponse(rejected, -1, kerr.OutOfOrderSequenceNumber)
		expect.Equal(t, "whether it is wrong to reject the "+rejected.writes[0].Value, len(s.c.w.Violations) > 0, broken)
	}
}

func TestExcuse_a_position_is_out_of_range_only_if_its_records_were_deleted_or_dropped(t *testing.T) {
	tp := storage.TopicPartition{Topic: "own"}
	dropped := func(from int64) func(*World) {
		return func(w *World) {
			w.History.Truncations = map[string][]*history.Truncation{tp.String(): {{From: from, To: 9}}}
		}
	}
	for name, c := range map[string]struct {
		prepare func(*World)
		want    bool
	}{
		"nothing has happened":            {func(*World) {}, false},
		"it is deleted":                   {func(w *World) { w.Expired[tp] = 6 }, true},
		"only earlier ones are deleted":   {func(w *World) { w.Expired[tp] = 5 }, false},
		"the last record read is dropped": {dropped(4), true},
		"only later ones are dropped":     {dropped(5), false},
	} {
		w := idleClient().w
		c.prepare(w)
		expect.Equal(t, "whether offset 5 may be out of range if "+name, w.mayBeOutOfRange(tp, 5), c.want)
	}
}

func TestExcuse_a_producer_is_fenced_only_after_an_InitProducerId_that_has_timed_out(t *testing.T) {
	isFencing := func(v history.Violation) bool { return v.Invariant == "Fencing" }
	for _, doubted := range []bool{false, true} {
		c := idleClient()
		p := newTransactional(c, "id", false, 1000)
		p.doubted = doubted
		p.checkEmptyAbort(kerr.ProducerFenced.Code)
		expect.Equal(t, "whether PRODUCER_FENCED is wrong", slices.ContainsFunc(c.w.Violations, isFencing), !doubted)
	}
}

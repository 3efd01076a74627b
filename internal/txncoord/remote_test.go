package txncoord

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/kbroker/kbroker/cluster/interbroker"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/coord"
	"github.com/kbroker/kbroker/internal/coord/coordtest"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/storage"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// brokers simulates the other brokers. The test responds to their requests explicitly, in order.
type brokers struct {
	t     *testing.T
	asked []sentRequest
}

type sentRequest struct {
	node int32
	req  kmsg.Request
	done func(kmsg.Response, error)
}

func (b *brokers) Request(node int32, r kmsg.Request, done func(kmsg.Response, error)) {
	b.asked = append(b.asked, sentRequest{node, r, done})
}

// next removes the oldest request and returns it.
func (b *brokers) next() sentRequest {
	b.t.Helper()
	if len(b.asked) == 0 {
		b.t.Fatal("nobody was asked")
	}
	q := b.asked[0]
	b.asked = b.asked[1:]
	return q
}

func (b *brokers) wantNoRequests() {
	b.t.Helper()
	if len(b.asked) > 0 {
		b.t.Fatalf("broker %d was asked", b.asked[0].node)
	}
}

// markersText returns a WriteTxnMarkers request as text.
func markersText(q sentRequest) string {
	var words []string
	for _, m := range q.req.(*kmsg.WriteTxnMarkersRequest).Markers {
		w := fmt.Sprintf("%d/%d commit=%t v%d from %d:", m.ProducerID, m.ProducerEpoch, m.Committed, m.TransactionVersion,
			m.CoordinatorEpoch)
		for _, t := range m.Topics {
			w += fmt.Sprint(" ", t.Topic, t.Partitions)
		}
		words = append(words, w)
	}
	return fmt.Sprintf("to %d: %s", q.node, strings.Join(words, "; "))
}

// respondToMarkers responds with these error codes for the partitions that codes names, and 0 for all others.
func respondToMarkers(q sentRequest, codes map[string]*kerr.Error) {
	req := q.req.(*kmsg.WriteTxnMarkersRequest)
	resp := req.ResponseKind().(*kmsg.WriteTxnMarkersResponse)
	for _, m := range req.Markers {
		rm := kmsg.NewWriteTxnMarkersResponseMarker()
		rm.ProducerID = m.ProducerID
		for _, t := range m.Topics {
			rt := kmsg.NewWriteTxnMarkersResponseMarkerTopic()
			rt.Topic = t.Topic
			for _, p := range t.Partitions {
				row := kmsg.NewWriteTxnMarkersResponseMarkerTopicPartition()
				row.Partition = p
				if e := codes[fmt.Sprintf("%s-%d", t.Topic, p)]; e != nil {
					row.ErrorCode = e.Code
				}
				rt.Partitions = append(rt.Partitions, row)
			}
			rm.Topics = append(rm.Topics, rt)
		}
		resp.Markers = append(resp.Markers, rm)
	}
	q.done(resp, nil)
}

// markersKit is a ClusterMarkers of broker 1.
type markersKit struct {
	*ClusterMarkers
	peers   *brokers
	leaders map[TopicPartition]int32
	local   []string
	results []string
}

func (k *markersKit) WriteMarker(tp TopicPartition, m coord.Marker, done func(error)) {
	k.local = append(k.local, tp.String())
	done(nil)
}

func newMarkersKit(t *testing.T) *markersKit {
	k := &markersKit{peers: &brokers{t: t}, leaders: map[TopicPartition]int32{}}
	k.ClusterMarkers = NewClusterMarkers(1, k, func(tp TopicPartition) (int32, int32, bool) {
		node, ok := k.leaders[tp]
		return node, 10 + tp.Partition, ok
	}, k.peers)
	return k
}

func (k *markersKit) write(topic string, m coord.Marker, partitions ...int32) {
	var tps []TopicPartition
	for _, p := range partitions {
		tps = append(tps, TopicPartition{Topic: topic, Partition: p})
	}
	k.WriteMarkers(tps, m, func(tp TopicPartition, err error) {
		k.results = append(k.results, fmt.Sprintf("%v: %v", tp, err))
	})
}

func (k *markersKit) want(t *testing.T, want ...string) {
	t.Helper()
	if !slices.Equal(k.results, want) {
		t.Fatalf("got %q\nwant %q", k.results, want)
	}
	k.results = nil
}

func TestClusterMarkers_TXN_23_are_batched_per_leader(t *testing.T) {
	k := newMarkersKit(t)
	for p, node := range map[int32]int32{0: 1, 1: 2, 2: 3, 3: 2, 4: -1} {
		k.leaders[TopicPartition{Topic: "t", Partition: p}] = node
	}
	k.leaders[TopicPartition{Topic: "u"}] = 2
	a := coord.Marker{ProducerID: 7, Epoch: 3, Commit: true, CoordinatorEpoch: 9, RaisedEpoch: true}
	b := coord.Marker{ProducerID: 8, Epoch: 1, CoordinatorEpoch: 9}
	k.write("t", a, 0, 1, 2, 3, 4, 5)
	k.want(t, "t-4: "+replica.ErrNotLeader.Error(), "t-5: "+ErrMarkerNotNeeded.Error(), "t-0: <nil>")
	// While a request is in flight, further markers wait for the next one.
	k.write("u", a, 0)
	k.write("t", b, 1)
	first, other := k.peers.next(), k.peers.next()
	k.peers.wantNoRequests()
	if got, want := markersText(first), "to 2: 7/3 commit=true v2 from 9: t[1 3]"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	if got, want := markersText(other), "to 3: 7/3 commit=true v2 from 9: t[2]"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	if got := interbroker.MarkerEpochs(first.req.(*kmsg.WriteTxnMarkersRequest)); !slices.Equal(got, []int32{11, 13}) {
		t.Errorf("the leader epochs are %v", got)
	}
	respondToMarkers(first, nil)
	k.want(t, "t-1: <nil>", "t-3: <nil>")
	second := k.peers.next()
	if got, want := markersText(second),
		"to 2: 7/3 commit=true v2 from 9: u[0]; 8/1 commit=false v0 from 9: t[1]"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	// The slow broker delays only its own markers.
	respondToMarkers(second, map[string]*kerr.Error{"t-1": kerr.InvalidProducerEpoch,
		"u-0": kerr.TransactionCoordinatorFenced})
	k.want(t, "u-0: "+storage.ErrCoordinatorFenced.Error(), "t-1: "+storage.ErrInvalidProducerEpoch.Error())
	other.done(nil, errors.New("gone away"))
	k.want(t, "t-2: gone away")
	k.peers.wantNoRequests()
}

// A queued marker of an earlier transaction cannot share a request with the next transaction's marker, because the
// response could not distinguish them.
func TestClusterMarkers_TXN_24_distinguishes_two_transactions_of_a_producer(t *testing.T) {
	k := newMarkersKit(t)
	for p := range int32(3) {
		k.leaders[TopicPartition{Topic: "t", Partition: p}] = 2
	}
	before := coord.Marker{ProducerID: 7, Epoch: 3, Commit: true, CoordinatorEpoch: 5, RaisedEpoch: true}
	now := coord.Marker{ProducerID: 7, Epoch: 4, CoordinatorEpoch: 7, RaisedEpoch: true}
	k.write("t", before, 2) // this one is in flight when the others arrive
	k.write("t", now, 0)
	k.write("t", before, 1)
	k.write("t", before, 0)
	k.write("t", now, 1)
	respondToMarkers(k.peers.next(), nil)
	k.want(t, "t-2: <nil>")
	first := k.peers.next()
	if got, want := markersText(first),
		"to 2: 7/4 commit=false v2 from 7: t[0]; 7/3 commit=true v2 from 5: t[1]"; got != want {
		t.Fatalf("got %s, want %s", got, want)
	}
	respondToMarkers(first, map[string]*kerr.Error{"t-0": kerr.NotLeaderForPartition, "t-1": kerr.InvalidProducerEpoch})
	k.want(t, "t-0: "+kerr.NotLeaderForPartition.Error(), "t-1: "+storage.ErrInvalidProducerEpoch.Error())
	second := k.peers.next()
	if got, want := markersText(second),
		"to 2: 7/3 commit=true v2 from 5: t[0]; 7/4 commit=false v2 from 7: t[1]"; got != want {
		t.Fatalf("got %s, want %s", got, want)
	}
	respondToMarkers(second, map[string]*kerr.Error{"t-0": kerr.InvalidProducerEpoch})
	k.want(t, "t-0: "+storage.ErrInvalidProducerEpoch.Error(), "t-1: <nil>")
	k.peers.wantNoRequests()
}

// A leader that doesn't know a partition may have outdated metadata. Only the broker that wrote the decision can know
// that the partition was deleted.
func TestClusterMarkers_TXN_23_partition_is_unknown_to_its_leader(t *testing.T) {
	k := newMarkersKit(t)
	tp := TopicPartition{Topic: "t"}
	k.leaders[tp] = 2
	var got error
	write := func() {
		k.WriteMarkers([]TopicPartition{tp}, coord.Marker{ProducerID: 7}, func(_ TopicPartition, err error) { got = err })
	}
	write()
	respondToMarkers(k.peers.next(), map[string]*kerr.Error{"t-0": kerr.UnknownTopicOrPartition})
	if isMarkerNotNeeded(got) || got == nil {
		t.Errorf("the marker counts as needless: %v", got)
	}
	delete(k.leaders, tp)
	write()
	if !isMarkerNotNeeded(got) {
		t.Errorf("the partition is gone: %v", got)
	}
}

func TestClusterMarkers_are_bounded(t *testing.T) {
	k := newMarkersKit(t)
	tp := TopicPartition{Topic: "t"}
	k.leaders[tp] = 2
	done, refused := 0, 0
	for i := range 1 + maxQueuedMarkers + 3 { // the first one is in flight when the others arrive
		k.WriteMarkers([]TopicPartition{tp}, coord.Marker{ProducerID: int64(i)}, func(_ TopicPartition, err error) {
			if errors.Is(err, interbroker.ErrQueueFull) {
				refused++
			} else if err == nil {
				done++
			}
		})
	}
	if refused != 3 {
		t.Errorf("%d refused", refused)
	}
	for len(k.peers.asked) > 0 {
		q := k.peers.next()
		if n := len(q.req.(*kmsg.WriteTxnMarkersRequest).Markers); n > maxMarkersPerRequest {
			t.Errorf("%d markers in a request", n)
		}
		respondToMarkers(q, nil)
	}
	if done != 1+maxQueuedMarkers {
		t.Errorf("%d done", done)
	}
}

// manualHost is a coord.Host with a manual clock.
type manualHost struct {
	now    int64
	alarms []*manualAlarm
}

type manualAlarm struct {
	at   int64
	f    func()
	gone bool
}

func (a *manualAlarm) Stop() bool {
	was := !a.gone
	a.gone = true
	return was
}

func (a *manualAlarm) Reset(time.Duration) bool { panic("not used") }

func (h *manualHost) host() coord.Host {
	host := coord.Host{}.OrDefault()
	host.RealMillis = func() int64 { return h.now }
	host.AfterReal = func(d time.Duration, f func()) coord.Alarm {
		a := &manualAlarm{at: h.now + d.Milliseconds(), f: f}
		h.alarms = append(h.alarms, a)
		return a
	}
	return host
}

// next advances the clock to the next timer. It returns false if there is none.
func (h *manualHost) next() bool {
	for len(h.alarms) > 0 {
		a := h.alarms[0]
		h.alarms = h.alarms[1:]
		if a.Stop() {
			h.now = a.at
			a.f()
			return true
		}
	}
	return false
}

// ownCoordinator is the local coordinator. It responds immediately.
type ownCoordinator struct {
	code  int16
	asked int
}

func (c *ownCoordinator) PartitionFor(string) int32 { return 0 }

func (c *ownCoordinator) AddPartitions(r *AddPartitions) {
	c.asked++
	r.Reply(c.code)
}

func (c *ownCoordinator) VerifyPartitions(r *VerifyPartitions) {
	c.asked++
	r.Reply(slices.Repeat([]int16{c.code}, len(r.Partitions)))
}

// admissionKit is an Admission of broker 1.
type admissionKit struct {
	*Admission
	manualHost
	peers   *brokers
	own     ownCoordinator
	leader  int32
	none    bool
	replies []string
}

func newAdmissionKit(t *testing.T, leader int32) *admissionKit {
	k := &admissionKit{peers: &brokers{t: t}, leader: leader}
	k.Admission = NewAdmission(1, &k.own, func(int32) (int32, bool) { return k.leader, !k.none }, k.peers,
		k.manualHost.host())
	return k
}

func (k *admissionKit) ask(id string, add bool, partitions ...int32) {
	var tps []TopicPartition
	for _, p := range partitions {
		tps = append(tps, TopicPartition{Topic: "t", Partition: p})
	}
	say := func(codes ...int16) {
		var words []string
		for _, c := range codes {
			words = append(words, coordtest.CodeName(c))
		}
		k.replies = append(k.replies, fmt.Sprintf("%s: %s", id, strings.Join(words, " ")))
	}
	if add {
		k.AddPartitions(&AddPartitions{ID: id, Producer: Producer{7, 1}, Partitions: tps,
			Reply: func(code int16) { say(code) }})
		return
	}
	k.VerifyPartitions(&VerifyPartitions{ID: id, Producer: Producer{7, 1}, Partitions: tps,
		Reply: func(codes []int16) { say(codes...) }})
}

func (k *admissionKit) want(t *testing.T, want ...string) {
	t.Helper()
	if !slices.Equal(k.replies, want) {
		t.Fatalf("got %q, want %q", k.replies, want)
	}
	k.replies = nil
}

// respondToAdmission responds with an error code for each partition of each transaction.
func respondToAdmission(q sentRequest, code func(id string, partition int32) *kerr.Error) {
	req := q.req.(*kmsg.AddPartitionsToTxnRequest)
	resp := req.ResponseKind().(*kmsg.AddPartitionsToTxnResponse)
	for _, t := range req.Transactions {
		rt := kmsg.NewAddPartitionsToTxnResponseTransaction()
		rt.TransactionalID = t.TransactionalID
		for _, topic := range t.Topics {
			to := kmsg.NewAddPartitionsToTxnResponseTransactionTopic()
			to.Topic = topic.Topic
			for _, p := range topic.Partitions {
				row := kmsg.NewAddPartitionsToTxnResponseTransactionTopicPartition()
				row.Partition = p
				if e := code(t.TransactionalID, p); e != nil {
					row.ErrorCode = e.Code
				}
				to.Partitions = append(to.Partitions, row)
			}
			rt.Topics = append(rt.Topics, to)
		}
		resp.Transactions = append(resp.Transactions, rt)
	}
	q.done(resp, nil)
}

func every(e *kerr.Error) func(string, int32) *kerr.Error {
	return func(string, int32) *kerr.Error { return e }
}

func TestAdmission_TXN_15_TXN_16_queries_the_current_coordinator(t *testing.T) {
	k := newAdmissionKit(t, 2)
	k.ask("x", false, 0, 1)
	k.ask("y", true, 2)
	k.ask("z", false, 3)
	first := k.peers.next()
	k.peers.wantNoRequests() // the others wait, to share a request
	r := first.req.(*kmsg.AddPartitionsToTxnRequest)
	if first.node != 2 || len(r.Transactions) != 1 || !r.Transactions[0].VerifyOnly || r.Version < 4 ||
		!slices.Equal(r.Transactions[0].Topics[0].Partitions, []int32{0, 1}) {
		t.Fatalf("the first request: got node %d and %+v, want node 2 and v4 or later, verifying partitions 0 and 1",
			first.node, r)
	}
	respondToAdmission(first, func(_ string, p int32) *kerr.Error {
		if p == 1 {
			return kerr.TransactionAbortable
		}
		return nil
	})
	k.want(t, "x: NONE TRANSACTION_ABORTABLE")
	second := k.peers.next()
	r = second.req.(*kmsg.AddPartitionsToTxnRequest)
	if len(r.Transactions) != 2 || r.Transactions[0].VerifyOnly || !r.Transactions[1].VerifyOnly {
		t.Fatalf("the second request: got %+v, want one transaction to add and one to verify", r)
	}
	respondToAdmission(second, every(nil))
	k.want(t, "y: NONE", "z: NONE")
	if k.own.asked != 0 || k.waiting.Load() != 0 {
		t.Errorf("%d asked here, %d waiting", k.own.asked, k.waiting.Load())
	}
}

func TestAdmission_retries_while_the_coordinator_moves(t *testing.T) {
	k := newAdmissionKit(t, 2)
	k.ask("x", true, 0)
	respondToAdmission(k.peers.next(), every(kerr.CoordinatorLoadInProgress))
	k.next()
	k.peers.next().done(nil, errors.New("gone away"))
	k.leader = -1
	k.next()
	k.peers.wantNoRequests()
	k.leader = 3
	k.next()
	if q := k.peers.next(); q.node != 3 {
		t.Fatalf("broker %d was asked", q.node)
	} else {
		respondToAdmission(q, every(kerr.NotCoordinator))
	}
	k.leader = 1
	k.want(t)
	k.next()
	k.want(t, "x: NONE")
	if k.own.asked != 1 || k.waiting.Load() != 0 {
		t.Errorf("%d asked here, %d waiting", k.own.asked, k.waiting.Load())
	}
}

func TestAdmission_retry_timeouts(t *testing.T) {
	for _, c := range []struct {
		code *kerr.Error
		want int64 // how long the request is retried
	}{
		{kerr.NotCoordinator, admissionTimeoutMillis}, {kerr.CoordinatorNotAvailable, admissionTimeoutMillis},
		{kerr.UnknownTopicOrPartition, admissionTimeoutMillis},
		{kerr.ConcurrentTransactions, concurrentTimeoutMillis}, {kerr.ProducerFenced, 0}, {kerr.InvalidProducerIDMapping,
			0}, {kerr.TransactionAbortable, 0},
	} {
		t.Run(c.code.Message, func(t *testing.T) {
			k := newAdmissionKit(t, 2)
			k.ask("x", true, 0)
			for len(k.peers.asked) > 0 {
				respondToAdmission(k.peers.next(), every(c.code))
				k.next()
			}
			k.want(t, "x: "+c.code.Message)
			if k.now > c.want || c.want > 0 && k.now < c.want-admissionRetryMax.Milliseconds() {
				t.Errorf("given up after %d ms", k.now)
			}
		})
	}
}

func TestAdmission_before_the_state_topic_exists(t *testing.T) {
	k := newAdmissionKit(t, -1)
	k.none, k.own.code = true, kerr.NotCoordinator.Code
	k.ask("x", true, 0)
	k.want(t, "x: NOT_COORDINATOR")
}

func TestAdmission_is_bounded_and_times_out(t *testing.T) {
	k := newAdmissionKit(t, -1)
	for range maxAdmissions {
		k.ask("x", false, 0)
	}
	k.want(t)
	k.ask("y", false, 0)
	k.want(t, "y: COORDINATOR_NOT_AVAILABLE")
	k.Close()
	if len(k.replies) != maxAdmissions || k.waiting.Load() != 0 {
		t.Errorf("%d answered, %d waiting", len(k.replies), k.waiting.Load())
	}
	k.replies = nil
	k.ask("z", false, 0)
	k.want(t, "z: COORDINATOR_NOT_AVAILABLE")
}

// A request from another broker does not wait for markers, because that would delay the other transactions in the same
// request.
func TestVerify_NoWait_returns_CONCURRENT_TRANSACTIONS_immediately(t *testing.T) {
	d := newDriver(t)
	for _, line := range []string{"init a x", "add b x 1000/0 t:0", "commit c x 1000/0 v1"} {
		d.run(strings.Fields(line))
	}
	d.Take()
	tp := []TopicPartition{{Topic: "t"}}
	d.Do(func(s *Shard, out *coord.Output) {
		s.addPartitions(out, &AddPartitions{ID: "x", Producer: Producer{1000, 0}, Partitions: tp, NoWait: true,
			Reply: func(code int16) { d.Event("add %s", coordtest.CodeName(code)) }})
		s.verifyPartitions(out, &VerifyPartitions{ID: "x", Producer: Producer{1000, 0}, Partitions: tp, NoWait: true,
			Reply: func(codes []int16) { d.Event("verify %s", coordtest.CodeName(codes[0])) }})
	})
	expect.Equal(t, "responses", d.Take(), []string{"add CONCURRENT_TRANSACTIONS", "verify CONCURRENT_TRANSACTIONS"})
}

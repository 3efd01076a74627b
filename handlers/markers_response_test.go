package handlers

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/kbroker/kbroker/cluster/interbroker"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/coord"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/internal/txncoord"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/batch/batchtest"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// A coordinator that gets no response retries on a new connection. The request on the old connection may arrive when
// the producer's next transaction is open, and must not end that one.
func TestWriteTxnMarkers_TXN_23_a_marker_that_arrives_late_ends_no_other_transaction(t *testing.T) {
	bubble(t, func(t *testing.T, b *dataBroker) {
		b.create("t", 1)
		p, err := b.node.Partition("t", 0)
		testkit.Check(t, err)
		partition := func(storage.TopicPartition) (txncoord.MarkerPartition, error) { return p, nil }
		b.h.Markers = &txncoord.LocalMarkers{Partition: partition, WallMillis: now}
		first, second := b.dialAsBroker(), b.dialAsBroker()
		marker := func() *kmsg.WriteTxnMarkersRequest {
			m := kmsg.NewWriteTxnMarkersRequestMarker()
			m.ProducerID, m.ProducerEpoch, m.Committed = 7, 0, true
			topic := kmsg.NewWriteTxnMarkersRequestMarkerTopic()
			topic.Topic, topic.Partitions = "t", []int32{0}
			m.Topics = append(m.Topics, topic)
			r := kmsg.NewPtrWriteTxnMarkersRequest()
			r.Markers = append(r.Markers, m)
			return r
		}
		transaction := func(sequence int32) {
			records := batch.NewBuilder().SetProducer(7, 0, sequence).SetTransactional().Append(now(), nil, []byte("v")).Build()
			if _, err := p.Append(replica.AppendRequest{Batch: batchtest.Parse(records), Acks: -1,
				Origin: storage.OriginClient}); err != nil {
				t.Fatal(err)
			}
		}

		transaction(0)
		row := do[*kmsg.WriteTxnMarkersResponse](second, 1, marker()).Markers[0].Topics[0].Partitions[0]
		expect.ErrorCode(t, "the retried marker", row.ErrorCode, nil)
		transaction(1)
		row = do[*kmsg.WriteTxnMarkersResponse](first, 1, marker()).Markers[0].Topics[0].Partitions[0]
		expect.ErrorCode(t, "the late marker on the old connection", row.ErrorCode, kerr.RequestTimedOut)

		// If the retry went to another leader in between, this broker has seen no newer connection.
		send := func(leaderEpoch int32) int16 {
			r := marker()
			interbroker.SetMarkerEpochs(r, []int32{leaderEpoch})
			return do[*kmsg.WriteTxnMarkersResponse](second, 2, r).Markers[0].Topics[0].Partitions[0].ErrorCode
		}
		expect.ErrorCode(t, "a marker for another leader epoch", send(p.LeaderEpoch()-1), kerr.FencedLeaderEpoch)
		_, _, lastStable := p.Offsets()
		expect.Equal(t, "last stable offset while the second transaction is open", lastStable, 2)
		expect.ErrorCode(t, "a marker for this leader epoch", send(p.LeaderEpoch()), nil)

		local := b.h.Markers.(*txncoord.LocalMarkers)
		local.OffsetsTopic, local.EndTransaction = "t", func(_ int32, _ coord.Marker, done func(error)) { done(nil) }
		expect.ErrorCode(t, "an offsets marker for another leader epoch", send(p.LeaderEpoch()-1), kerr.FencedLeaderEpoch)
		expect.ErrorCode(t, "an offsets marker for this leader epoch", send(p.LeaderEpoch()), nil)
	})
}

// If the marker of one partition isn't committed, the coordinator's other transactions must not wait for it (TXN-23).
func TestWriteTxnMarkers_TXN_23_a_slow_partition_times_out(t *testing.T) {
	for _, c := range []struct {
		name        string
		secondAt    time.Duration // 0: never
		want        int16
		respondedAt time.Duration
	}{{"in time", markersTimeout / 2, 0, markersTimeout / 2},
		{"too late", 2 * markersTimeout, kerr.RequestTimedOut.Code, markersTimeout},
		{"never", 0, kerr.RequestTimedOut.Code, markersTimeout}} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				start, responded := time.Now(), time.Duration(-1)
				rows := []int16{kerr.RequestTimedOut.Code, kerr.RequestTimedOut.Code}
				var got []int16
				a := &markersResponse{remaining: 2, reply: func() {
					if responded >= 0 {
						t.Error("responses: got a second one, want one")
					}
					responded, got = time.Since(start), append(got, rows...)
				}}
				a.timeout = time.AfterFunc(markersTimeout, a.expire)

				a.done(&rows[0], 0)
				if c.secondAt > 0 {
					time.Sleep(c.secondAt)
					a.done(&rows[1], 0)
				}
				time.Sleep(3 * markersTimeout)
				synctest.Wait() // so that what the timer's goroutine wrote may be read
				expect.Equal(t, "response time", responded, c.respondedAt)
				expect.Equal(t, "error codes of the partitions", got, []int16{0, c.want})
			})
		})
	}
}

// stallingMarkers writes markers to a partition whose disk stalls until the request has timed out.
type stallingMarkers struct {
	giveUp    func()
	responded <-chan struct{}
	written   []int32
}

func (m *stallingMarkers) WriteMarker(tp storage.TopicPartition, _ coord.Marker, done func(error)) {
	m.written = append(m.written, tp.Partition)
	go m.giveUp()
	<-m.responded
	done(nil)
}

// No marker may be written after the response, because the coordinator wouldn't know about it and would send it again.
func TestWriteTxnMarkers_TXN_23_nothing_is_written_after_the_response(t *testing.T) {
	responded := make(chan struct{})
	m := &stallingMarkers{responded: responded}
	req, resp := kmsg.NewPtrWriteTxnMarkersRequest(), kmsg.NewPtrWriteTxnMarkersResponse()
	req.Markers = []kmsg.WriteTxnMarkersRequestMarker{
		{Topics: []kmsg.WriteTxnMarkersRequestMarkerTopic{{Topic: "t", Partitions: []int32{0, 1}}}}}
	resp.Markers = []kmsg.WriteTxnMarkersResponseMarker{
		{Topics: []kmsg.WriteTxnMarkersResponseMarkerTopic{
			{Partitions: make([]kmsg.WriteTxnMarkersResponseMarkerTopicPartition, 2)}}}}
	response := &markersResponse{remaining: 2, reply: func() { close(responded) }}
	m.giveUp = response.expire

	(&Handlers{Markers: m}).writeMarkers(req, resp, response)
	expect.Equal(t, "partitions that got a marker", m.written, []int32{0})
}

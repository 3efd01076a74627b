package handlers

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/kbroker/kbroker/cluster/interbroker"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/coord"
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
		b.h.Markers = &txncoord.LocalMarkers{Partition: func(storage.TopicPartition) (txncoord.MarkerPartition,
			error) {
			return p, nil
		}, WallMillis: now}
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
		wantCode(t, "the marker that was sent again", row.ErrorCode, 0)
		transaction(1)
		row = do[*kmsg.WriteTxnMarkersResponse](first, 1, marker()).Markers[0].Topics[0].Partitions[0]
		wantCode(t, "the one that comes late", row.ErrorCode, kerr.RequestTimedOut.Code)
		// If the retry went to another leader in between, this broker has seen no newer connection.
		send := func(leaderEpoch int32) int16 {
			r := marker()
			interbroker.SetMarkerEpochs(r, []int32{leaderEpoch})
			return do[*kmsg.WriteTxnMarkersResponse](second, 2, r).Markers[0].Topics[0].Partitions[0].ErrorCode
		}
		wantCode(t, "one for another leader epoch", send(p.LeaderEpoch()-1), kerr.FencedLeaderEpoch.Code)
		if _, _, lastStable := p.Offsets(); lastStable != 2 {
			t.Errorf("the last stable offset is %d, the open transaction begins at 2", lastStable)
		}
		wantCode(t, "one for this leader epoch", send(p.LeaderEpoch()), 0)

		local := b.h.Markers.(*txncoord.LocalMarkers)
		local.OffsetsTopic, local.EndTransaction = "t", func(_ int32, _ coord.Marker, done func(error)) { done(nil) }
		wantCode(t, "offsets, for another leader epoch", send(p.LeaderEpoch()-1), kerr.FencedLeaderEpoch.Code)
		wantCode(t, "offsets, for this leader epoch", send(p.LeaderEpoch()), 0)
	})
}

// If the marker of one partition isn't committed, the coordinator's other transactions must not wait for it (TXN-23).
func TestWriteTxnMarkers_TXN_23_a_slow_partition_is_given_up(t *testing.T) {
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
				start, answered := time.Now(), time.Duration(-1)
				rows := []int16{kerr.RequestTimedOut.Code, kerr.RequestTimedOut.Code}
				var got []int16
				a := &markersResponse{remaining: 2, reply: func() {
					if answered >= 0 {
						t.Error("answered twice")
					}
					answered, got = time.Since(start), append(got, rows...)
				}}
				a.timeout = time.AfterFunc(markersTimeout, a.expire)
				a.done(&rows[0], 0)
				if c.secondAt > 0 {
					time.Sleep(c.secondAt)
					a.done(&rows[1], 0)
				}
				time.Sleep(3 * markersTimeout)
				synctest.Wait() // so that what the timer's goroutine wrote may be read
				if answered != c.respondedAt || got[0] != 0 || got[1] != c.want {
					t.Errorf("%v after %v, want %v after %v", got, answered, c.want, c.respondedAt)
				}
			})
		})
	}
}

// stallingMarkers writes markers to a partition whose disk stalls until the request has timed out.
type stallingMarkers struct {
	giveUp   func()
	answered <-chan struct{}
	written  []int32
}

func (m *stallingMarkers) WriteMarker(tp storage.TopicPartition, _ coord.Marker, done func(error)) {
	m.written = append(m.written, tp.Partition)
	go m.giveUp()
	<-m.answered
	done(nil)
}

// No marker may be written after the response, because the coordinator wouldn't know about it and would send it again.
func TestWriteTxnMarkers_TXN_23_nothing_is_written_after_the_response(t *testing.T) {
	answered := make(chan struct{})
	m := &stallingMarkers{answered: answered}
	req, resp := kmsg.NewPtrWriteTxnMarkersRequest(), kmsg.NewPtrWriteTxnMarkersResponse()
	req.Markers = []kmsg.WriteTxnMarkersRequestMarker{
		{Topics: []kmsg.WriteTxnMarkersRequestMarkerTopic{{Topic: "t", Partitions: []int32{0, 1}}}}}
	resp.Markers = []kmsg.WriteTxnMarkersResponseMarker{
		{Topics: []kmsg.WriteTxnMarkersResponseMarkerTopic{
			{Partitions: make([]kmsg.WriteTxnMarkersResponseMarkerTopicPartition, 2)}}}}
	answer := &markersResponse{remaining: 2, reply: func() { close(answered) }}
	m.giveUp = answer.expire
	(&Handlers{Markers: m}).writeMarkers(req, resp, answer)
	if len(m.written) != 1 {
		t.Errorf("written to the partitions %v", m.written)
	}
}

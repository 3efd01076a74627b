package txncoord

import (
	"fmt"
	"testing"

	"github.com/kbroker/kbroker/internal/coord"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// benchQueries is the number of requests that arrive while an earlier one is in flight.
const benchQueries = 100

// BenchmarkAdmission verifies 100 transactions with another broker, 99 of which share a request.
func BenchmarkAdmission(b *testing.B) {
	peers := &brokers{}
	a := NewAdmission(1, &ownCoordinator{}, func(int32) (int32, bool) { return 2, true }, peers, coord.Host{})
	replies := 0
	requests := make([]*VerifyPartitions, benchQueries)
	for i := range requests {
		requests[i] = &VerifyPartitions{ID: fmt.Sprint("transaction-", i), Producer: Producer{int64(i), 1},
			Partitions: []TopicPartition{{Topic: "t", Partition: int32(i)}}, Reply: func([]int16) { replies++ }}
	}
	answers := map[int]*kmsg.AddPartitionsToTxnResponse{}
	b.ReportAllocs()
	for b.Loop() {
		for _, r := range requests {
			a.VerifyPartitions(r)
		}
		for len(peers.asked) > 0 {
			q := peers.asked[0]
			peers.asked = peers.asked[:copy(peers.asked, peers.asked[1:])]
			n := len(q.req.(*kmsg.AddPartitionsToTxnRequest).Transactions)
			if answers[n] == nil {
				respondToAdmission(sentRequest{req: q.req, done: func(r kmsg.Response, _ error) {
					answers[n] = r.(*kmsg.AddPartitionsToTxnResponse)
				}}, every(nil))
			}
			q.done(answers[n], nil)
		}
	}
	if replies != b.N*benchQueries {
		b.Fatalf("%d replies", replies)
	}
}

// BenchmarkClusterMarkers writes the markers of ten transactions into ten partitions each of another broker. Nine
// transactions share a request.
func BenchmarkClusterMarkers(b *testing.B) {
	peers := &brokers{}
	c := NewClusterMarkers(1, nil, func(TopicPartition) (int32, int32, bool) { return 2, 0, true }, peers)
	done := 0
	count := func(_ TopicPartition, err error) {
		if err == nil {
			done++
		}
	}
	tps := make([]TopicPartition, 10)
	for i := range tps {
		tps[i] = TopicPartition{Topic: "t", Partition: int32(i)}
	}
	answers := map[int]*kmsg.WriteTxnMarkersResponse{}
	b.ReportAllocs()
	for b.Loop() {
		for i := range int64(10) {
			c.WriteMarkers(tps, coord.Marker{ProducerID: i, Commit: true}, count)
		}
		for len(peers.asked) > 0 {
			q := peers.asked[0]
			peers.asked = peers.asked[:copy(peers.asked, peers.asked[1:])]
			n := len(q.req.(*kmsg.WriteTxnMarkersRequest).Markers)
			if answers[n] == nil {
				respondToMarkers(sentRequest{req: q.req, done: func(r kmsg.Response, _ error) {
					answers[n] = r.(*kmsg.WriteTxnMarkersResponse)
				}}, nil)
			}
			q.done(answers[n], nil)
		}
	}
	if done != b.N*100 {
		b.Fatalf("%d done", done)
	}
}

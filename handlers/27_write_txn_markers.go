package handlers

import (
	"errors"
	"sync"
	"time"

	"github.com/kbroker/kbroker/cluster/interbroker"
	"github.com/kbroker/kbroker/internal/coord"
	"github.com/kbroker/kbroker/internal/txncoord"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/wire"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// WriteTxnMarkers (key 27), versions 1 and 2. A transaction coordinator sends it to the leaders of a transaction's
// partitions, and an operator sends it to abort a hanging transaction (rule TXN-32 in kafka-rules.md). Success is
// reported for a partition only after its marker is committed.
//
//	v2  the transaction version (KIP-1228)
func (h *Handlers) writeTxnMarkers(r *wire.Request) {
	req := r.Body.(*kmsg.WriteTxnMarkersRequest)
	resp := req.ResponseKind().(*kmsg.WriteTxnMarkersResponse)
	rejected := !h.hasClusterPermission(r, kmsg.ACLOperationAlter) && !h.mayCluster(r, kmsg.ACLOperationClusterAction)
	code := kerr.RequestTimedOut.Code // this code is sent unless the marker's result arrives in time
	if rejected {
		code = kerr.ClusterAuthorizationFailed.Code
	}
	rows := 0
	for _, m := range req.Markers {
		marker := kmsg.NewWriteTxnMarkersResponseMarker()
		marker.ProducerID = m.ProducerID
		for _, t := range m.Topics {
			topic := kmsg.NewWriteTxnMarkersResponseMarkerTopic()
			topic.Topic = t.Topic
			for _, n := range t.Partitions {
				row := kmsg.NewWriteTxnMarkersResponseMarkerTopicPartition()
				row.Partition, row.ErrorCode = n, code
				topic.Partitions = append(topic.Partitions, row)
				rows++
			}
			marker.Topics = append(marker.Topics, topic)
		}
		resp.Markers = append(resp.Markers, marker)
	}
	response := &markersResponse{remaining: rows, reply: func() { r.Reply(resp) }}
	if rejected || rows == 0 {
		response.reply()
		return
	}
	if !r.Internal() {
		h.writeMarkers(req, resp, response)
		return
	}
	response.timeout = h.Host.AfterFunc(markersTimeout, response.expire)
	if !h.markerOrder.Write(r.ClientID, r.Conn.ID(), func() { h.writeMarkers(req, resp, response) }) {
		response.expire() // skip the markers: the coordinator has since used a newer connection
	}
}

// writeMarkers appends the markers and records their results in resp. It stops early if the request has timed out and
// its response was already sent, because the coordinator then retries the remaining markers. Without the early stop,
// many retried requests would all write the same markers after a long disk stall.
func (h *Handlers) writeMarkers(req *kmsg.WriteTxnMarkersRequest, resp *kmsg.WriteTxnMarkersResponse,
	response *markersResponse) {
	epochs := interbroker.MarkerEpochs(req)
	for i, m := range req.Markers {
		marker := coord.Marker{
			ProducerID: m.ProducerID, Epoch: m.ProducerEpoch, Commit: m.Committed, CoordinatorEpoch: m.CoordinatorEpoch,
			RaisedEpoch: m.TransactionVersion >= txncoord.ProtocolV2,
		}
		for j, t := range m.Topics {
			for k, n := range t.Partitions {
				if response.sent() {
					return
				}
				if marker.LeaderEpoch = nil; len(epochs) > 0 {
					marker.LeaderEpoch, epochs = &epochs[0], epochs[1:]
				}
				row := &resp.Markers[i].Topics[j].Partitions[k]
				h.Markers.WriteMarker(storage.TopicPartition{Topic: t.Topic, Partition: n}, marker,
					func(err error) { response.done(&row.ErrorCode, h.markerCode(err)) })
			}
		}
	}
}

// markersTimeout is how long an inter-broker request waits for its markers to be committed. The response is then sent
// with the results so far, and the coordinator retries the remaining markers. This keeps one slow partition from
// blocking transactions in other partitions.
const markersTimeout = time.Second

// markersResponse collects the per-partition results of a WriteTxnMarkers request.
type markersResponse struct {
	reply   func()
	timeout coord.Alarm // nil if there is no timeout

	mu        sync.Mutex
	remaining int
	responded bool
}

// done records the result for one partition, and sends the response if all partitions now have a result.
func (a *markersResponse) done(row *int16, code int16) {
	a.mu.Lock()
	if a.responded {
		a.mu.Unlock()
		return
	}
	*row = code
	a.remaining--
	a.responded = a.remaining == 0
	last := a.responded
	a.mu.Unlock()
	if last {
		if a.timeout != nil {
			a.timeout.Stop()
		}
		a.reply()
	}
}

// sent reports whether the response has been sent.
func (a *markersResponse) sent() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.responded
}

// expire sends the response with the results that have arrived so far.
func (a *markersResponse) expire() {
	a.mu.Lock()
	responded := a.responded
	a.responded = true
	a.mu.Unlock()
	if !responded {
		a.reply()
	}
}

func (h *Handlers) markerCode(err error) int16 {
	switch {
	case errors.Is(err, txncoord.ErrMarkerNotNeeded):
		return kerr.UnknownTopicOrPartition.Code
	case errors.Is(err, coord.ErrLoading), errors.Is(err, coord.ErrNotCoordinator):
		return kerr.NotLeaderForPartition.Code
	case errors.Is(err, coord.ErrTimeout):
		return kerr.RequestTimedOut.Code
	}
	return h.code(err)
}

package txncoord

import (
	"maps"
	"slices"

	"github.com/kbroker/kbroker/cluster/interbroker"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/coord"
	"github.com/kbroker/kbroker/storage"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	// maxQueuedMarkers is the maximum number of markers queued for one broker.
	maxQueuedMarkers = 50_000
	// maxMarkersPerRequest is the maximum number of markers in one request. A marker counts once for each of its
	// partitions.
	maxMarkersPerRequest = 2_000
	// markersVersion is the inter-broker version of WriteTxnMarkers. It is the first one that carries the transaction
	// version.
	markersVersion = 2
)

// MarkerWriter writes a transaction's marker into a partition that this broker leads.
type MarkerWriter interface {
	// WriteMarker calls done once: with nil when the marker is committed, or with the error.
	WriteMarker(tp TopicPartition, m coord.Marker, done func(error))
}

// ClusterMarkers is the MarkersWriter of a cluster. It sends WriteTxnMarkers requests to remote partition leaders, and
// concurrently appends to the partitions that this broker leads.
//
// ClusterMarkers doesn't retry. When the caller retries, the marker goes to the partition's current leader.
type ClusterMarkers struct {
	nodeID int32
	local  MarkerWriter
	leader LeaderLookup
	remote interbroker.Queue[queuedMarker]
}

// LeaderLookup returns the broker that leads a partition, or -1 if it has no leader, and the leader epoch. ok is false
// if the partition doesn't exist.
type LeaderLookup func(tp TopicPartition) (node, epoch int32, ok bool)

// NewClusterMarkers returns a ClusterMarkers. local writes into this broker's partitions.
func NewClusterMarkers(nodeID int32, local MarkerWriter, leader LeaderLookup,
	peers interbroker.Requester) *ClusterMarkers {
	c := &ClusterMarkers{nodeID: nodeID, local: local, leader: leader}
	c.remote.Peers, c.remote.MaxWaiting = peers, maxQueuedMarkers
	c.remote.Request, c.remote.OnResponse = markersRequest, handleMarkersResponse
	return c
}

type queuedMarker struct {
	tp          TopicPartition
	m           coord.Marker
	done        func(tp TopicPartition, err error)
	leaderEpoch int32
}

// WriteMarkers implements MarkersWriter.
func (c *ClusterMarkers) WriteMarkers(tps []TopicPartition, m coord.Marker, done func(tp TopicPartition, err error)) {
	local := make([]TopicPartition, 0, len(tps))
	remote := map[int32][]queuedMarker{}
	for _, tp := range tps {
		leader, epoch, ok := c.leader(tp)
		switch {
		case !ok:
			done(tp, ErrMarkerNotNeeded)
		case leader == c.nodeID:
			local = append(local, tp)
		case leader < 0:
			done(tp, replica.ErrNotLeader)
		default:
			if remote[leader] == nil {
				remote[leader] = make([]queuedMarker, 0, min(len(tps), 16))
			}
			remote[leader] = append(remote[leader], queuedMarker{tp, m, done, epoch})
		}
	}
	for _, node := range slices.Sorted(maps.Keys(remote)) {
		c.remote.Enqueue(interbroker.Lane{Node: node}, remote[node]...)
	}
	for _, tp := range local {
		c.local.WriteMarker(tp, m, func(err error) { done(tp, err) })
	}
}

// handleMarkersResponse completes the callbacks of the markers in a WriteTxnMarkers request.
func handleMarkersResponse(markers []queuedMarker, resp kmsg.Response, err error) {
	var codes map[markerKey]int16
	if err == nil {
		codes = markerCodes(resp.(*kmsg.WriteTxnMarkersResponse))
	}
	for _, x := range markers {
		if err != nil {
			x.done(x.tp, err)
			continue
		}
		code, ok := codes[markerKey{x.m.ProducerID, x.tp}]
		if !ok {
			code = kerr.UnknownServerError.Code
		}
		x.done(x.tp, markerError(code))
	}
}

// markerKey identifies a marker in a response.
type markerKey struct {
	producerID int64
	tp         TopicPartition
}

// countForRequest returns how many of the waiting markers can go into one request. The response identifies a marker
// only by producer ID and partition, so a request can't carry two different markers for the same pair.
//
// The same pair can be queued twice: an earlier coordinator's marker may still be queued when a later coordinator's
// marker for the next transaction arrives. If both went into one request, the error for the fenced marker could be
// attributed to the other marker, which would then never be written.
func countForRequest(waiting []queuedMarker) (n int) {
	seen := map[markerKey]coord.Marker{}
	for n < min(len(waiting), maxMarkersPerRequest) {
		x := waiting[n]
		row := markerKey{x.m.ProducerID, x.tp}
		if other, ok := seen[row]; ok && other != x.m {
			return n
		}
		seen[row] = x.m
		n++
	}
	return n
}

// markersRequest builds a request from the first n markers. It groups partitions with the same marker.
func markersRequest(waiting []queuedMarker) (r kmsg.Request, n int) {
	n = countForRequest(waiting)
	req := kmsg.NewPtrWriteTxnMarkersRequest()
	req.Version = markersVersion
	type topicOf struct {
		m     coord.Marker
		topic string
	}
	markers, topics := map[coord.Marker]int{}, map[topicOf]int{}
	epochs := map[[2]int][]int32{} // by the indexes of marker and topic
	for _, x := range waiting[:n] {
		i, ok := markers[x.m]
		if !ok {
			m := kmsg.NewWriteTxnMarkersRequestMarker()
			m.ProducerID, m.ProducerEpoch, m.Committed, m.CoordinatorEpoch = x.m.ProducerID, x.m.Epoch, x.m.Commit,
				x.m.CoordinatorEpoch
			if x.m.RaisedEpoch {
				m.TransactionVersion = ProtocolV2
			}
			i = len(req.Markers)
			markers[x.m] = i
			req.Markers = append(req.Markers, m)
		}
		m := &req.Markers[i]
		j, ok := topics[topicOf{x.m, x.tp.Topic}]
		if !ok {
			t := kmsg.NewWriteTxnMarkersRequestMarkerTopic()
			t.Topic = x.tp.Topic
			j = len(m.Topics)
			topics[topicOf{x.m, x.tp.Topic}] = j
			m.Topics = append(m.Topics, t)
		}
		m.Topics[j].Partitions = append(m.Topics[j].Partitions, x.tp.Partition)
		epochs[[2]int{i, j}] = append(epochs[[2]int{i, j}], x.leaderEpoch)
	}
	listed := make([]int32, 0, n)
	for i := range req.Markers {
		for j := range req.Markers[i].Topics {
			listed = append(listed, epochs[[2]int{i, j}]...)
		}
	}
	interbroker.SetMarkerEpochs(req, listed)
	return req, n
}

func markerCodes(resp *kmsg.WriteTxnMarkersResponse) map[markerKey]int16 {
	codes := map[markerKey]int16{}
	for _, m := range resp.Markers {
		for _, t := range m.Topics {
			for _, p := range t.Partitions {
				codes[markerKey{m.ProducerID, TopicPartition{Topic: t.Topic, Partition: p.Partition}}] = p.ErrorCode
			}
		}
	}
	return codes
}

// markerError converts the error code in a partition leader's WriteTxnMarkers response to an error. It never returns
// ErrMarkerNotNeeded, because a leader that doesn't know a partition may just have stale metadata. Only this broker's
// own metadata can show that a partition was deleted.
func markerError(code int16) error {
	switch code {
	case 0:
		return nil
	case kerr.InvalidProducerEpoch.Code:
		return storage.ErrInvalidProducerEpoch
	case kerr.TransactionCoordinatorFenced.Code:
		return storage.ErrCoordinatorFenced
	default:
		return kerr.ErrorForCode(code)
	}
}

var _ MarkersWriter = (*ClusterMarkers)(nil)

package handlers

import (
	"cmp"
	"net"
	"strconv"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/quorum"
	"github.com/kbroker/kbroker/wire"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// controllerListener is the listener name that Kafka's tools expect for a metadata voter's endpoint.
const controllerListener = "CONTROLLER"

// DescribeQuorum (key 55) describes the metadata quorum (KIP-595). The leader epoch is the Raft term, and the offsets
// refer to the metadata log. If the request lists any partition other than __cluster_metadata-0, every partition in the
// request gets UNKNOWN_TOPIC_OR_PARTITION. A standalone broker reports no directory ID for its voter, as Kafka does
// with a static quorum.
//
//	v1  last fetch timestamps   v2  error messages; voter endpoints
func (h *Handlers) describeQuorum(r *wire.Request) {
	req := r.Body.(*kmsg.DescribeQuorumRequest)
	resp := req.ResponseKind().(*kmsg.DescribeQuorumResponse)
	if !h.mayCluster(r, kmsg.ACLOperationDescribe) {
		resp.ErrorCode, resp.ErrorMessage = clusterAuthorizationError()
		r.Reply(resp)
		return
	}
	resp.ErrorMessage = text("")
	described := onlyMetadataLog(req)
	var q quorum.Quorum
	if described {
		var err error
		if q, err = h.DescribeQuorum(h.Context); err != nil {
			resp.ErrorCode, resp.ErrorMessage = h.code(err), text(err.Error())
			r.Reply(resp)
			return
		}
	}
	for _, t := range req.Topics {
		topic := kmsg.NewDescribeQuorumResponseTopic()
		topic.Topic = t.Topic
		for _, p := range t.Partitions {
			row := kmsg.NewDescribeQuorumResponseTopicPartition()
			row.Partition = p.Partition
			if described {
				row = h.quorumRow(q)
			} else {
				row.ErrorCode, row.ErrorMessage = kerr.UnknownTopicOrPartition.Code,
					text("This server does not host this topic-partition.")
			}
			topic.Partitions = append(topic.Partitions, row)
		}
		resp.Topics = append(resp.Topics, topic)
	}
	if described {
		for _, id := range q.Voters {
			host, port, ok := h.voterEndpoint(r, id)
			if !ok {
				continue
			}
			listener := kmsg.NewDescribeQuorumResponseNodeListener()
			listener.Name, listener.Host, listener.Port = controllerListener, host, uint16(port)
			node := kmsg.NewDescribeQuorumResponseNode()
			node.NodeID, node.Listeners = id, append(node.Listeners, listener)
			resp.Nodes = append(resp.Nodes, node)
		}
	}
	r.Reply(resp)
}

// voterEndpoint returns a broker's client address, or a dedicated controller's internal address.
func (h *Handlers) voterEndpoint(r *wire.Request, id int32) (host string, port int32, ok bool) {
	c := h.Metadata.Image().Controller(id)
	if c == nil {
		return h.endpoint(r, id)
	}
	host, number, err := net.SplitHostPort(c.Internal)
	n, _ := strconv.Atoi(number)
	return host, int32(n), err == nil
}

func onlyMetadataLog(req *kmsg.DescribeQuorumRequest) bool {
	return len(req.Topics) == 1 && req.Topics[0].Topic == metadata.ClusterMetadataTopic &&
		len(req.Topics[0].Partitions) == 1 && req.Topics[0].Partitions[0].Partition == 0
}

func (h *Handlers) quorumRow(q quorum.Quorum) kmsg.DescribeQuorumResponseTopicPartition {
	row := kmsg.NewDescribeQuorumResponseTopicPartition()
	row.LeaderID, row.LeaderEpoch, row.HighWatermark, row.ErrorMessage = q.LeaderID, q.LeaderEpoch, q.HighWatermark,
		text("")
	replica := func(id int32) kmsg.DescribeQuorumResponseTopicPartitionReplicaState {
		r := kmsg.NewDescribeQuorumResponseTopicPartitionReplicaState()
		r.ReplicaID, r.LogEndOffset = id, -1
		if h.inCluster() {
			_, r.ReplicaDirectoryID, _ = voterDirectory(h.Metadata.Image(), id)
		}
		if id == q.LeaderID {
			r.LogEndOffset = q.LogEndOffset
			r.LastFetchTimestamp = cmp.Or(q.AsOfMillis(), h.WallMillis()) // a standalone broker reports no progress
			r.LastCaughtUpTimestamp = r.LastFetchTimestamp
		} else if p, known := q.Progress[id]; known && p.LastContactMillis > 0 {
			r.LogEndOffset, r.LastFetchTimestamp = int64(p.Match), p.LastContactMillis
			if r.LogEndOffset >= q.HighWatermark {
				r.LastCaughtUpTimestamp = r.LastFetchTimestamp
			}
		}
		return r
	}
	for _, id := range q.Voters {
		row.CurrentVoters = append(row.CurrentVoters, replica(id))
	}
	for _, id := range q.Learners {
		row.Observers = append(row.Observers, replica(id))
	}
	return row
}

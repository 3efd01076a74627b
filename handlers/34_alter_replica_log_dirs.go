package handlers

import (
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/dirs"
	"github.com/kbroker/kbroker/storage/vfs"
	"github.com/kbroker/kbroker/wire"
)

// AlterReplicaLogDirs (key 34, KIP-113) starts moving replicas to other log directories of this broker. It doesn't wait
// for the moves; DescribeLogDirs shows their progress. If a partition is listed more than once, the directory in its
// last entry is used.
func (h *Handlers) alterReplicaLogDirs(r *wire.Request) {
	req := r.Body.(*kmsg.AlterReplicaLogDirsRequest)
	resp := req.ResponseKind().(*kmsg.AlterReplicaLogDirsResponse)
	rows := map[string]int{}
	wanted := map[storage.TopicPartition]string{}
	for _, d := range req.Dirs {
		for _, t := range d.Topics {
			at, ok := rows[t.Topic]
			if !ok {
				at = len(resp.Topics)
				rows[t.Topic] = at
				topic := kmsg.NewAlterReplicaLogDirsResponseTopic()
				topic.Topic = t.Topic
				resp.Topics = append(resp.Topics, topic)
			}
			for _, n := range t.Partitions {
				tp := storage.TopicPartition{Topic: t.Topic, Partition: n}
				if _, ok := wanted[tp]; !ok {
					row := kmsg.NewAlterReplicaLogDirsResponseTopicPartition()
					row.Partition = n
					resp.Topics[at].Partitions = append(resp.Topics[at].Partitions, row)
				}
				wanted[tp] = d.Dir
			}
		}
	}
	allowed := h.mayCluster(r, kmsg.ACLOperationAlter)
	for i, t := range resp.Topics {
		for j, row := range t.Partitions {
			if !allowed {
				resp.Topics[i].Partitions[j].ErrorCode = kerr.ClusterAuthorizationFailed.Code
				continue
			}
			tp := storage.TopicPartition{Topic: t.Topic, Partition: row.Partition}
			resp.Topics[i].Partitions[j].ErrorCode = h.moveError(h.Replicas.MoveReplica(tp.Topic, tp.Partition,
				vfs.Slashed(wanted[tp])))
		}
	}
	// The response omits topics that were listed without partitions.
	resp.Topics = slices.DeleteFunc(resp.Topics,
		func(t kmsg.AlterReplicaLogDirsResponseTopic) bool { return len(t.Partitions) == 0 })
	r.Reply(resp)
}

// moveError converts an error from MoveReplica to a Kafka error code.
func (h *Handlers) moveError(err error) int16 {
	switch {
	case errors.Is(err, dirs.ErrDirNotFound):
		return kerr.LogDirNotFound.Code
	case errors.Is(err, dirs.ErrDirCordoned):
		return kerr.InvalidReplicaAssignment.Code
	case errors.Is(err, dirs.ErrDirNameTooLong):
		return kerr.InvalidTopicException.Code
	case errors.Is(err, replica.ErrNotLeader), errors.Is(err, storage.ErrClosed):
		return kerr.ReplicaNotAvailable.Code
	}
	return h.code(err)
}

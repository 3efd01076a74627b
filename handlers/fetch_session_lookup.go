package handlers

import (
	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/share"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// SessionPartition is a partition of a fetch session. The topic is identified by name or by ID, as in the client's
// requests.
type SessionPartition struct {
	Topic     string
	TopicID   metadata.TopicID
	Partition int32
}

// SessionOf lists the partitions in the session of a Fetch or ShareFetch request. An incremental request reads these
// partitions even though it doesn't list them.
func (h *Handlers) SessionOf(fetch kmsg.Request) (all []SessionPartition) {
	switch req := fetch.(type) {
	case *kmsg.FetchRequest:
		if req.Version < fetchSessionsSince || req.SessionEpoch <= initialEpoch {
			return nil
		}
		if all, ok := h.replicas.partitionsOf(max(req.ReplicaID, req.ReplicaState.ID), req.SessionID); ok {
			return all
		}
		s := h.fetches.find(req.SessionID)
		if s == nil {
			return nil
		}
		s.mu.Lock()
		defer s.mu.Unlock()
		for i := range s.order {
			if p := &s.order[i]; !p.removed {
				t := &s.topics[p.topic]
				all = append(all, SessionPartition{t.topic, t.id, p.partition})
			}
		}
	case *kmsg.ShareFetchRequest:
		if req.ShareSessionEpoch == share.OpenEpoch || req.GroupID == nil || req.MemberID == nil {
			return nil
		}
		for _, k := range h.SharePartitions.Session(*req.GroupID, *req.MemberID) {
			all = append(all, SessionPartition{TopicID: k.Topic, Partition: k.Partition})
		}
	}
	return all
}

// partitionsOf lists the partitions in a follower's session. ok is false if the follower has no session with this ID.
func (c *replicaSessions) partitionsOf(replica, id int32) (all []SessionPartition, ok bool) {
	c.mu.Lock()
	s := c.byReplica[replica]
	c.mu.Unlock()
	if s == nil || s.id != id {
		return nil, false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for k := range s.partitions {
		all = append(all, SessionPartition{k.topic, k.id, k.partition})
	}
	return all, true
}

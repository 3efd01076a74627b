package server

import (
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/handlers"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Mistakes lists bugs that a simulation can inject into the handlers, to prove that it detects them.
type Mistakes struct {
	// LostWakeUps drops the wake-ups of one in ten fetches and follower session partitions.
	LostWakeUps bool
	// ForgetfulSessions occasionally drops a requested partition from a fetch session.
	ForgetfulSessions bool
	// AckBeforeCommit acknowledges a record as soon as the leader has written it.
	AckBeforeCommit bool
}

// mistakenPartition wraps a partition to inject the Mistakes.
type mistakenPartition struct {
	handlers.Partition
	s *Server
}

func (p mistakenPartition) deaf() bool { return p.s.Mistakes.LostWakeUps && p.s.w.Chance(0.1) }

func (p mistakenPartition) Watch(w replica.Watcher) {
	if !p.deaf() {
		p.Partition.Watch(w)
	}
}

func (p mistakenPartition) WatchEnd(w replica.Watcher) {
	if !p.deaf() {
		p.Partition.WatchEnd(w)
	}
}

func (p mistakenPartition) Committed(offset int64, leaderEpoch int32) bool {
	return p.s.Mistakes.AckBeforeCommit || p.Partition.Committed(offset, leaderEpoch)
}

// forgetPartition changes a session request so that it removes its first partition again.
func (s *Server) forgetPartition(req *kmsg.FetchRequest) {
	if s.Mistakes.ForgetfulSessions && req.SessionEpoch > 0 && len(req.Topics) > 0 && s.w.Chance(0.05) {
		t := req.Topics[0]
		req.ForgottenTopics = append(req.ForgottenTopics, kmsg.FetchRequestForgottenTopic{Topic: t.Topic,
			TopicID: t.TopicID, Partitions: []int32{t.Partitions[0].Partition}})
	}
}

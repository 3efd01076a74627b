package broker

import (
	"context"
	"slices"
	"time"

	"github.com/kbroker/kbroker/cluster/quorum"
	"github.com/kbroker/kbroker/internal/base/wake"
	"github.com/kbroker/kbroker/internal/config"
)

const (
	// majorityCheckInterval is how often a broker checks that its cluster has a controller. After majorityWarningDelay
	// without one, it logs the way out. An election takes less time.
	majorityCheckInterval = 500 * time.Millisecond
	majorityWarningDelay  = 5 * time.Second

	noMajorityRemedy = "start the stopped voters with their data (docker compose up -d --no-deps SERVICE), or delete " +
		"the data of all brokers (docker compose down -v). To keep the records without those voters, use kbroker adopt"
)

// votePolicy returns where this broker's vote may go when it stops. Votes move only in the dev profile, in a cluster
// that has met through ZooKeeper. m may be nil.
func (m *meetingLoop) votePolicy() quorum.VotePolicy {
	switch {
	case m == nil || m.cfg.Profile != config.ProfileDev:
		return quorum.VotesStay
	case m.cfg.ZooKeeper.Cluster.AssignNodeID:
		return quorum.VotesToAnyBroker
	}
	return quorum.VotesToFounder
}

// watchMajority logs a warning each time the cluster has lost the majority of its voters, until ctx is done.
func (s *state) watchMajority(ctx context.Context) {
	m := s.membership
	hadControllerAt, warned := time.Now(), false
	for wake.Sleep(ctx, majorityCheckInterval) {
		q := s.node.Quorum()
		if q.LeaderID >= 0 {
			hadControllerAt, warned = time.Now(), false
			continue
		}

		running := append(m.discovered(), m.formed.NodeID)
		stopped := slices.DeleteFunc(slices.Clone(q.Voters), func(id int32) bool { return slices.Contains(running, id) })
		lacksMajority := len(stopped) > 0 && 2*len(stopped) >= len(q.Voters)
		if warned || !lacksMajority || time.Since(hadControllerAt) < majorityWarningDelay {
			continue
		}
		warned = true
		m.log.Warn("the cluster serves no clients, because a majority of its voters isn't running", "voters", q.Voters,
			"stopped", stopped, "remedy", noMajorityRemedy)
	}
}

package quorum_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/quorum"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// foundedCluster returns a cluster that node 0 has founded, and that the others have joined.
func foundedCluster(t *testing.T, brokers int32, policy quorum.VotePolicy) *cluster {
	c := newCluster(t)
	c.votePolicy = policy
	c.form(1)
	for id := int32(1); id < brokers; id++ {
		n := c.add(id)
		joined, _, err := c.join(quorum.JoinRequest{NodeID: id, Directory: n.directory, New: true})
		testkit.Check(t, err)
		n.start(func(cfg *quorum.MemberConfig) { cfg.Voters, cfg.JoinedExisting = joined.Voters, true })
	}
	c.run(5 * time.Second)
	return c
}

// stopCleanly lets each node exit as soon as its controlled shutdown has ended, and returns how long that took.
func (c *cluster) stopCleanly(nodes ...*node) time.Duration {
	c.t.Helper()
	for _, n := range nodes {
		n.life.Stop(c.now)
	}
	return c.await("the brokers have stopped", patience, func() bool {
		for _, n := range nodes {
			if n.Member != nil && n.life.State() == quorum.BrokerMayStop {
				n.exit()
			}
		}
		return !slices.ContainsFunc(nodes, func(n *node) bool { return n.Member != nil })
	})
}

// runOrder starts (+) or stops (-) the nodes of each step at once.
func (c *cluster) runOrder(order string) {
	c.t.Helper()
	for step := range strings.FieldsSeq(order) {
		var nodes []*node
		for _, id := range step[1:] {
			nodes = append(nodes, c.nodes[id-'0'])
		}
		if step[0] == '-' {
			c.stopCleanly(nodes...)
		} else {
			for _, n := range nodes {
				n.start()
			}
		}
		c.run(8 * time.Second)
	}
}

// voters returns the controller's voters, or nil if there is no controller.
func (c *cluster) voters() []int32 {
	if n := c.controller(); n != nil {
		return n.Quorum().Voters
	}
	return nil
}

func TestVotesFollowCleanStops(t *testing.T) {
	const fixed, assigned = quorum.VotesToFounder, quorum.VotesToAnyBroker
	for name, test := range map[string]struct {
		brokers int32
		policy  quorum.VotePolicy
		order   string
		want    []int32
	}{
		"the founder starts alone":         {3, fixed, "-2 -1 -0 +0", []int32{0}},
		"two brokers stop at once":         {3, fixed, "-12", []int32{0}},
		"the controller stops":             {3, fixed, "-0 +0 -2 -1", []int32{0}},
		"five brokers stop in turn":        {5, fixed, "-4 -3 -2 -1", []int32{0}},
		"five voters are restored":         {5, fixed, "-4 -3 -2 -1 +1 +2 +3 +4", []int32{0, 1, 2, 3, 4}},
		"two brokers restore three voters": {3, fixed, "-2 -1 -0 +0 +1", []int32{0, 1, 2}},
		"the founder is dispensable again": {3, fixed, "-2 -1 +2 -0 +1", []int32{0, 1, 2}},
		"a founder with an ID keeps it":    {2, fixed, "-0", nil},
		"a rolling update":                 {2, assigned, "-0", []int32{1}},
		"the founder returns":              {2, assigned, "-0 +0", []int32{0}},
		"the founder is scaled away":       {3, assigned, "-02", []int32{1}},
		"other clusters keep their voters": {3, quorum.VotesStay, "-2 -1", nil},
	} {
		t.Run(name, func(t *testing.T) {
			c := foundedCluster(t, test.brokers, test.policy)
			c.runOrder(test.order)
			expect.Equal(t, "the voters after "+test.order, c.voters(), test.want)
			expect.Equal(t, "whether the running brokers may lead", c.healthy(), test.want != nil)
		})
	}
}

func TestVotesMoveWithinASecond(t *testing.T) {
	c := foundedCluster(t, 2, quorum.VotesToAnyBroker)
	if took := c.stopCleanly(c.nodes[0]); took > time.Second {
		t.Errorf("the founder's controlled shutdown: got %v, want at most 1s", took)
	}
}

func TestVotesStayIfTheFounderStopsShortlyAfterTheOthers(t *testing.T) {
	c := foundedCluster(t, 3, quorum.VotesToFounder)
	c.nodes[1].life.Stop(c.now)
	c.nodes[2].life.Stop(c.now)
	c.run(400 * time.Millisecond)
	c.stopCleanly(c.nodes...)

	c.runOrder("+12")
	expect.Equal(t, "the voters", c.voters(), []int32{0, 1, 2})
}

func TestVotesStayIfTheFounderCouldAcceptNoWrites(t *testing.T) {
	for minISR, want := range map[string][]int32{"1": {0}, "2": {0, 1, 2}} {
		c := foundedCluster(t, 3, quorum.VotesToFounder)
		testkit.Check(t, c.controller().do(metadata.CreateTopics{Topics: []metadata.NewTopic{{Name: "orders", Partitions: 1,
			ReplicationFactor: 3, Configs: []metadata.ConfigValue{{Key: metadata.MinInsyncReplicas, Value: &minISR}}}}}))
		c.runOrder("-2 -1")
		expect.Equal(t, "the voters with min.insync.replicas="+minISR, c.nodes[0].Quorum().Voters, want)
	}
}

func TestVotesStayWhereAnOperatorHasPutThem(t *testing.T) {
	c := foundedCluster(t, 3, quorum.VotesToFounder)
	testkit.Check(t, c.controller().do(metadata.PinVoter{NodeID: 1, Pin: metadata.VoterAdded, Voters: c.voters()}))
	c.runOrder("-2 -1")
	expect.Equal(t, "the founder's voters", c.nodes[0].Quorum().Voters, []int32{0, 1, 2})
}

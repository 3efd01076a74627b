package quorum_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/metadata/metadatatest"
	"github.com/kbroker/kbroker/cluster/quorum"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/dirs"
)

func TestOnlyTheControllerDecidesAndAllNodesApply(t *testing.T) {
	c := newCluster(t).form(3)
	controller, follower := c.nodes[0], c.nodes[1]
	p := controller.propose(quorum.NewProposal(t.Context(), createTopic("orders")))
	testkit.Check(t, c.outcome(p))
	result, index, _ := p.Outcome()
	for _, n := range c.nodes {
		on := fmt.Sprint(" on node ", n.id)
		expect.Equal(t, "the topic exists"+on, n.has("orders"), true)
		expect.Equal(t, "index of the image"+on, n.image.Index, index)
		expect.Equal(t, "cluster ID"+on, n.image.ClusterID, clusterID)
		expect.Equal(t, "formation"+on, n.Formation(), controller.Formation())
	}
	if controller.Formation() == "" {
		t.Error("formation: got none, want one")
	}
	if created, _ := result.([]metadata.CreatedTopic); len(created) != 1 {
		t.Errorf("result of CreateTopics: got %#v, want one CreatedTopic", result)
	}

	again := controller.propose(quorum.NewProposal(t.Context(), createTopic("orders")))
	_, againIndex, err := again.Outcome()
	expect.Equal(t, "an operation without records finishes immediately", finished(again), true)
	expect.ErrorIs(t, "an operation without records", err, nil)
	expect.Equal(t, "index of an operation without records", againIndex, index)

	canceled, cancel := context.WithCancel(t.Context())
	cancel()
	expect.ErrorIs(t, "a canceled proposal", c.outcome(controller.propose(quorum.NewProposal(canceled, createTopic("a")))),
		context.Canceled)

	expect.ErrorIs(t, "a follower's proposal", follower.do(createTopic("b")), quorum.ErrNotController)
	_, _, err = follower.JoinStep(quorum.JoinRequest{NodeID: 9})
	expect.ErrorIs(t, "a follower's JoinStep", err, quorum.ErrNotController)
	expect.Equal(t, "a follower's heartbeat status", follower.Heartbeat(quorum.Heartbeat{}).Status,
		quorum.HeartbeatNotController)
	expect.Equal(t, "a follower's successor", follower.Successor(), nil)

	q := testkit.Must(controller.DescribeQuorum())
	expect.Equal(t, "progress of the follower", q.Progress[1],
		quorum.ReplicaProgress{Match: index, LastContactMillis: c.now + wallOffset})
	expect.Equal(t, "last contact with the controller itself", q.Progress[0].LastContactMillis, c.now+wallOffset)
	expect.Equal(t, "high watermark", q.HighWatermark, int64(index))
	expect.Equal(t, "log end offset", q.LogEndOffset, int64(index))

	c.run(10 * time.Second)
	after := controller.Quorum()
	expect.Equal(t, "all brokers of an idle cluster may lead", c.healthy(), true)
	expect.Equal(t, "leader epoch of an idle cluster", after.LeaderEpoch, q.LeaderEpoch)
	expect.Equal(t, "log end offset of an idle cluster", after.LogEndOffset, q.LogEndOffset)
	if wait := follower.UntilWake(); wait < time.Minute {
		t.Errorf("UntilWake of an idle follower: got %v, want at least 1m", wait)
	}
	if wait := controller.UntilWake(); wait <= time.Millisecond || wait > 250*time.Millisecond {
		t.Errorf("UntilWake of an idle controller: got %v, want more than 1ms and at most 250ms", wait)
	}
}

func TestVotersThatStartTogetherElectAControllerAtOnce(t *testing.T) {
	c := newCluster(t).form(3)
	testkit.Check(t, c.nodes[0].do(createTopic("orders")))
	formation := c.nodes[0].Formation()
	for _, n := range c.nodes {
		n.losePower()
	}

	for _, n := range c.nodes {
		n.start(func(cfg *quorum.MemberConfig) { cfg.SimultaneousStart = true })
		expect.Equal(t, fmt.Sprintf("CaughtUp of node %d before an election", n.id), n.CaughtUp(), false)
		expect.Equal(t, fmt.Sprintf("formation of node %d before an election", n.id), n.Formation(), formation)
	}
	c.await("all nodes have the topic", 300*time.Millisecond, func() bool {
		return c.nodes[0].has("orders") && c.nodes[1].has("orders") && c.nodes[2].has("orders")
	})
}

func TestAnExitIsHandledWithoutWaitingForATimeout(t *testing.T) {
	c := newCluster(t).form(5)
	c.run(time.Second)
	c.nodes[4].exit()
	c.await("a broker is fenced", 0, func() bool { return c.nodes[1].fences(4) })

	c.nodes[0].exit()
	c.await("the controller is replaced and fenced", 50*time.Millisecond, func() bool { return c.nodes[2].fences(0) })
	expect.Equal(t, "controller after node 0's exit", c.controllerID(), 1) // the first in line
	testkit.Check(t, c.nodes[1].do(createTopic("orders")))

	c.nodes[0].start()
	c.await("node 0 is back", time.Second, func() bool { return c.healthy() && c.nodes[0].has("orders") })
	expect.Equal(t, "controller after node 0's return", c.controllerID(), 1)

	c.nodes[1].Lost(quorum.ProcessExit{Node: 0, Instance: 1}) // a late report of the earlier process
	c.run(step)
	expect.Equal(t, "the new process is fenced after the late report", c.nodes[1].fences(0), false)
}

func TestAnIsolatedControllerLosesItsLeaseBeforeItIsFenced(t *testing.T) {
	c := newCluster(t).form(3)
	c.run(time.Second)
	old := c.nodes[0]
	old.isolated = true
	p := old.propose(quorum.NewProposal(t.Context(), createTopic("lost")))
	took := c.await("the isolated controller is fenced", patience, func() bool { return c.nodes[1].fences(0) })
	if took < 1900*time.Millisecond {
		t.Errorf("time until the isolated controller is fenced: got %v, want at least 1.9s", took)
	}
	expect.Equal(t, "its lease status when it is fenced", old.life.LeaseStatus(c.now), quorum.LeaseExpired)
	expect.ErrorIs(t, "the isolated controller's proposal", c.outcome(p), quorum.ErrControllerMoved)

	testkit.Check(t, c.controller().do(createTopic("orders")))
	old.isolated = false
	c.await("the former controller is back", patience, func() bool { return c.healthy() && old.has("orders") })

	old.losePower()
	old.start()
	c.await("the former controller has restarted", patience, old.CaughtUp)
	expect.Equal(t, "the former controller has the uncommitted topic", old.has("lost"), false)
	expect.Equal(t, "the former controller has the committed topic", old.has("orders"), true)
}

func TestNothingIsCommittedBeforeAMajorityHasSyncedIt(t *testing.T) {
	c := newCluster(t).form(3)
	c.nodes[1].diskHangs, c.nodes[2].diskHangs = true, true
	p := c.nodes[0].propose(quorum.NewProposal(t.Context(), createTopic("orders")))
	c.settle()
	c.run(5 * time.Second)
	expect.Equal(t, "the proposal has finished while two disks hang", finished(p), false)
	expect.Equal(t, "all brokers may lead while two disks hang", c.healthy(), true)
	expect.Equal(t, "DiskBusyMillis of a follower", c.nodes[1].DiskBusyMillis(), 5000)
	expect.Equal(t, "DiskBusyMillis of the controller", c.nodes[0].DiskBusyMillis(), 0)

	c.nodes[1].diskHangs = false
	testkit.Check(t, c.outcome(p))
	for i := range 3 { // these queue up for the third disk
		testkit.Check(t, c.nodes[0].do(createTopic(fmt.Sprint("more-", i))))
	}
	testkit.Check(t, c.nodes[2].Close(errUnreachable))
	c.nodes[2].losePower()
	expect.Equal(t, "topics that Close has stored", testkit.Must(quorum.ReadImage(c.nodes[2].fs, "/m", 2)).NumTopics(), 4)
}

func TestAControllerWithAStalledDiskHandsOver(t *testing.T) {
	t.Run("the metadata log hangs", func(t *testing.T) {
		c := newCluster(t).form(3)
		c.nodes[0].diskHangs = true
		c.nodes[0].propose(quorum.NewProposal(t.Context(), createTopic("orders")))
		took := c.await("node 0 hands over", patience, func() bool { return c.controller() != c.nodes[0] })
		expect.Equal(t, "time until the handover", took, time.Duration(quorum.StallMillis(c.static))*time.Millisecond)
		expect.Equal(t, "controller", c.controllerID(), 1)
	})
	t.Run("not to a broker with the same problem", func(t *testing.T) {
		c := newCluster(t).form(3)
		c.nodes[1].life.SetStalled(c.now, true)
		c.await("broker 1 is fenced", 100*time.Millisecond, func() bool { return c.nodes[0].fences(1) })
		c.nodes[1].SetDiskStalled(true)
		c.nodes[0].SetDiskStalled(true)
		c.await("node 2 takes over", 200*time.Millisecond, func() bool { return c.controller() == c.nodes[2] })
	})
	t.Run("not to an unreachable voter", func(t *testing.T) {
		c := newCluster(t).form(3)
		c.nodes[1].losePower()
		c.run(1600 * time.Millisecond)
		c.nodes[0].SetDiskStalled(true)
		c.await("node 2 takes over", 200*time.Millisecond, func() bool { return c.controller() == c.nodes[2] })
	})
}

func TestStalledBrokersAreFencedOnlyWhileTheyAreAMinority(t *testing.T) {
	c := newCluster(t).form(3)
	controller := c.nodes[0]
	stall := func(stalled bool, ids ...int) {
		for _, id := range ids {
			c.nodes[id].life.SetStalled(c.now, stalled)
			c.run(step)
		}
	}
	stalledDisks := func() []int32 { return testkit.Must(controller.DescribeQuorum()).StalledDisks }

	stall(true, 1, 2)
	expect.Equal(t, "stalled disks", stalledDisks(), []int32{1, 2})
	expect.Equal(t, "the first stalled broker is fenced", controller.fences(1), true)
	expect.Equal(t, "the second stalled broker is fenced", controller.fences(2), false)

	stall(false, 2)
	c.run(3 * time.Second)
	expect.Equal(t, "lease status of the stalled broker", c.nodes[1].life.LeaseStatus(c.now), quorum.LeaseFenced)

	stall(false, 1)
	if took := c.await("broker 1 is unfenced", 1500*time.Millisecond, c.healthy); took < 400*time.Millisecond {
		t.Errorf("time from the disk's recovery to the unfencing: got %v, want at least 400ms", took)
	}

	stall(true, 2)
	c.nodes[2].losePower()
	c.run(3 * time.Second)
	expect.Equal(t, "stalled disks after the stalled broker has stopped", stalledDisks(), nil)
}

func TestAControllerThatStopsNamesARunningSuccessor(t *testing.T) {
	c := newCluster(t).form(5)
	c.run(3 * time.Second)
	c.nodes[1].exit()
	change := c.nodes[0].Successor()
	if change == nil || change.Node < 2 {
		t.Fatalf("successor: got %+v, want one of the running nodes 2 to 4", change)
	}
	testkit.Check(t, c.outcome(c.nodes[0].propose(quorum.NewChange(t.Context(), change))))
	c.await("the successor takes over", 0, func() bool { return c.controller() == c.nodes[change.Node] })

	expect.Equal(t, "successor of the only voter", newCluster(t).form(1).nodes[0].Successor(), nil)
}

func TestAwaitLatestMetadataWaitsForWhatWasCommitted(t *testing.T) {
	c := newCluster(t).form(3)
	follower, waiting := c.nodes[2], errors.New("still waiting")
	await := func() *error {
		result := new(waiting)
		follower.reads.AwaitLatestMetadata(func(err error) { *result = err })
		c.settle()
		return result
	}
	expect.ErrorIs(t, "the wait on an up-to-date follower", *await(), nil)

	follower.isolated = true
	testkit.Check(t, c.nodes[0].do(createTopic("orders")))
	result := await()
	follower.isolated, follower.diskHangs = false, true
	c.run(500 * time.Millisecond)
	expect.ErrorIs(t, "the wait on a follower that is behind", *result, waiting)

	follower.diskHangs = false
	c.run(step)
	expect.ErrorIs(t, "the wait once the follower has caught up", *result, nil)
	expect.Equal(t, "the follower has the topic", follower.has("orders"), true)

	follower.isolated = true
	result = await()
	took := c.await("the wait times out", 2200*time.Millisecond, func() bool { return !errors.Is(*result, waiting) })
	if took < 2*time.Second {
		t.Errorf("duration of the wait on an isolated follower: got %v, want at least 2s", took)
	}
	expect.ErrorIs(t, "the wait on an isolated follower", *result, quorum.ErrNoController)

	result = await()
	testkit.Check(t, follower.Close(errUnreachable))
	follower.Member = nil
	expect.ErrorIs(t, "a wait that Close ends", *result, errUnreachable)
	expect.ErrorIs(t, "a wait after Close", *await(), errUnreachable)
}

func TestAFollowerBehindTheLogCatchesUpFromASnapshot(t *testing.T) {
	c := newCluster(t)
	c.configure = func(cfg *quorum.MemberConfig) { cfg.SnapshotEntries, cfg.KeptEntries = 5, 2 }
	controller, follower := c.form(3).nodes[0], c.nodes[2]
	follower.isolated = true
	for i := range 20 {
		testkit.Check(t, controller.do(createTopic(fmt.Sprint("topic-", i))))
	}

	follower.isolated = false
	c.await("the follower has caught up", time.Second, func() bool { return follower.has("topic-19") })
	testkit.Check(t, controller.do(createTopic("last")))

	for _, n := range c.nodes {
		n.losePower()
		expect.Equal(t, fmt.Sprint("topics stored on node ", n.id),
			testkit.Must(quorum.ReadImage(n.fs, "/m", n.id)).NumTopics(), 21)
	}
	expect.Equal(t, "snapshots that the controller keeps", checkpoints(controller), 2)
}

// join repeats JoinStep until the node is admitted.
func (c *cluster) join(r quorum.JoinRequest) (answer quorum.JoinResponse, changes int, err error) {
	c.t.Helper()
	for ; changes < 5; changes++ {
		change, answer, err := c.controller().JoinStep(r)
		if change == nil {
			return answer, changes, err
		}
		testkit.Check(c.t, c.outcome(c.controller().propose(quorum.NewChange(c.t.Context(), change))))
	}
	return answer, changes, errors.New("the node is never admitted")
}

func TestJoinStepAdmitsANodeOnlyWithAnIDThatIsFree(t *testing.T) {
	fresh, third, dedicated := metadatatest.ID(900), metadatatest.ID(102), metadatatest.ID(700)
	stopThird := func(c *cluster) { c.nodes[2].exit(); c.run(step) }
	addDedicated := func(c *cluster) {
		_, _, err := c.join(quorum.JoinRequest{NodeID: 3, Directory: dedicated, New: true})
		testkit.Check(t, err)
		testkit.Check(t, c.nodes[0].do(metadata.RegisterController{
			Controller: metadata.ControllerInfo{ID: 3, Directory: dedicated}}))
	}
	const taken = -1
	for name, test := range map[string]struct {
		before  func(*cluster)
		request quorum.JoinRequest
		id      int32
		changes int
	}{
		"any ID":                {nil, quorum.JoinRequest{NodeID: -1, Directory: fresh, New: true}, 3, 1},
		"a free ID":             {nil, quorum.JoinRequest{NodeID: 9, Directory: fresh, New: true}, 9, 1},
		"a member again":        {nil, quorum.JoinRequest{NodeID: 2, Directory: third}, 2, 0},
		"its directory's ID":    {nil, quorum.JoinRequest{NodeID: -1, Directory: third}, 2, 0},
		"the controller itself": {nil, quorum.JoinRequest{NodeID: 0, Directory: metadatatest.ID(100)}, 0, 0},
		"a running broker's ID": {nil, quorum.JoinRequest{NodeID: 2, Directory: fresh, New: true}, taken, 0},
		"the controller's ID":   {nil, quorum.JoinRequest{NodeID: 0, Directory: fresh}, taken, 0},
		"the controller's ID, without metadata": {nil,
			quorum.JoinRequest{NodeID: 0, Directory: metadatatest.ID(100), New: true}, taken, 0},
		"an earlier cluster":      {nil, quorum.JoinRequest{NodeID: 2, Directory: third, Formation: "other"}, taken, 0},
		"a new disk":              {stopThird, quorum.JoinRequest{NodeID: 2, Directory: fresh, New: true}, 2, 2},
		"lost metadata":           {stopThird, quorum.JoinRequest{NodeID: 2, Directory: third, New: true}, 2, 2},
		"a node that is replaced": {stopThird, quorum.JoinRequest{NodeID: 2, Directory: fresh}, taken, 0},
		"a dedicated controller":  {addDedicated, quorum.JoinRequest{NodeID: -1, Directory: dedicated}, 3, 0},
		"beside a dedicated one":  {addDedicated, quorum.JoinRequest{NodeID: -1, Directory: fresh, New: true}, 4, 1},
		"a dedicated one's disk":  {addDedicated, quorum.JoinRequest{NodeID: 3, Directory: fresh, New: true}, 3, 2},
		"a restored broker that has not registered yet": {func(c *cluster) {
			stopThird(c)
			restored := metadata.BrokerRecord{BrokerInfo: metadata.BrokerInfo{ID: 2, Fenced: true}}
			testkit.Check(t, c.nodes[0].do(metadatatest.Records(restored)))
		}, quorum.JoinRequest{NodeID: 2, Directory: third}, 2, 0},
		"an ID that was promised": {func(c *cluster) {
			_, _, _ = c.nodes[0].JoinStep(quorum.JoinRequest{NodeID: -1, Directory: dedicated, New: true})
		}, quorum.JoinRequest{NodeID: -1, Directory: fresh, New: true}, 4, 1},
	} {
		t.Run(name, func(t *testing.T) {
			c := newCluster(t).form(3)
			if test.before != nil {
				test.before(c)
			}
			if test.request.Formation == "" && !test.request.New {
				test.request.Formation = c.nodes[0].Formation()
			}

			answer, changes, err := c.join(test.request)
			if test.id == taken {
				expect.ErrorIs(t, "JoinStep", err, quorum.ErrNodeIDTaken)
			} else if expect.ErrorIs(t, "JoinStep", err, nil) {
				expect.Equal(t, "node ID", answer.NodeID, test.id)
				expect.Equal(t, "cluster ID", answer.ClusterID, clusterID)
				expect.Equal(t, "voters", len(answer.Voters), 3)
			}
			expect.Equal(t, "changes of the quorum", changes, test.changes)
		})
	}
}

func TestTheIDOfADedicatedControllerIsFreeAfterASessionOfSilence(t *testing.T) {
	c := newCluster(t).form(3)
	dedicated := metadatatest.ID(700)
	_, _, err := c.join(quorum.JoinRequest{NodeID: 3, Directory: dedicated, New: true})
	testkit.Check(t, err)
	testkit.Check(t, c.nodes[0].do(metadata.RegisterController{Controller: metadata.ControllerInfo{ID: 3,
		Directory: dedicated}}))
	c.nodes[0].Receive(3, raftMessage(raftpb.MsgHeartbeatResp, 3, 0, uint64(c.nodes[0].Quorum().LeaderEpoch)))

	replacement := quorum.JoinRequest{NodeID: 3, Directory: metadatatest.ID(900), New: true}
	c.run(time.Duration(quorum.SessionMillis(c.static))*time.Millisecond - step)
	_, _, err = c.nodes[0].JoinStep(replacement)
	expect.ErrorIs(t, "a replacement's join within the session", err, quorum.ErrNodeIDTaken)

	c.run(step)
	_, _, err = c.join(replacement)
	expect.ErrorIs(t, "a replacement's join after the session", err, nil)
}

func TestNodesThatJoinBecomeVoters(t *testing.T) {
	c := newCluster(t).form(1)
	for id := int32(1); id <= 2; id++ {
		n := c.add(id)
		answer, _, err := c.join(quorum.JoinRequest{NodeID: id, Directory: n.directory, New: true})
		testkit.Check(t, err)
		n.start(func(cfg *quorum.MemberConfig) { cfg.Voters, cfg.JoinedExisting = answer.Voters, true })
	}
	c.await("there are three voters", 10*time.Second,
		func() bool { return len(c.nodes[2].Quorum().Voters) == 3 && c.healthy() })

	for _, n := range c.nodes {
		n.losePower()
	}
	c.nodes[0].start()
	c.run(5 * time.Second)
	c.requireNoController("while only the first of three voters runs")

	c.nodes[0].losePower()
	c.nodes[1].start()
	c.nodes[2].start()
	c.await("the others elect a controller", patience, c.healthy)
}

func raftMessage(kind raftpb.MessageType, from, to int32, term uint64) []byte {
	return testkit.Must(proto.Marshal(&raftpb.Message{Type: &kind, From: new(uint64(from) + 1), To: new(uint64(to) + 1),
		Term: &term}))
}

func TestMessagesThatDoNotBelongToTheQuorumAreDropped(t *testing.T) {
	c := newCluster(t).form(3)
	controller := c.nodes[0]
	term := controller.Quorum().LeaderEpoch
	controller.Receive(1, []byte{0xff})
	controller.Receive(1, raftMessage(raftpb.MsgHeartbeat, 2, 0, 99))
	controller.Receive(1, raftMessage(raftpb.MsgHeartbeat, 1, 2, 99))
	controller.Receive(1, raftMessage(raftpb.MsgProp, 1, 0, 99))
	controller.Receive(7, raftMessage(raftpb.MsgHeartbeat, 7, 0, 99))
	c.run(time.Second)
	expect.RequireNoError(t, "the controller's loop", controller.failure)
	expect.Equal(t, "term", controller.Quorum().LeaderEpoch, term)
}

func TestANodeStopsRatherThanHarmTheCluster(t *testing.T) {
	t.Run("it is configured for another cluster", func(t *testing.T) {
		c := newCluster(t).form(3)
		for id, configured := range map[int]string{1: "", 2: "other"} {
			c.nodes[id].losePower()
			testkit.Check(t, c.nodes[id].open(func(cfg *quorum.MemberConfig) { cfg.ClusterID = configured }))
		}
		expect.ErrorIs(t, "start of a node with another cluster ID", c.nodes[2].StartInCluster(t.Context()),
			dirs.ErrForeignCluster)
		c.nodes[2].losePower()
		testkit.Check(t, c.nodes[1].StartInCluster(t.Context()))
		c.run(time.Second)
		expect.ErrorIs(t, "failure of a node without a cluster ID", c.nodes[1].failure, nil)
	})
	t.Run("it has formed a second cluster", func(t *testing.T) {
		c := newCluster(t)
		n := c.add(0)
		n.start(func(cfg *quorum.MemberConfig) { cfg.Voters = []int32{0} })
		c.settle()
		n.Receive(1, raftMessage(raftpb.MsgAppResp, 1, 0, 5))
		testkit.Check(t, n.Drive(t.Context()))
		n.Receive(1, raftMessage(raftpb.MsgPreVote, 1, 0, 5))
		expect.ErrorIs(t, "Drive of an empty cluster after another's vote request", n.Drive(t.Context()),
			quorum.ErrSecondCluster)

		n = newCluster(t).form(1).nodes[0]
		n.Receive(1, raftMessage(raftpb.MsgPreVote, 1, 0, 5))
		expect.ErrorIs(t, "Drive of a cluster with a broker after another's vote request", n.Drive(t.Context()), nil)
	})
}

func TestVotersWithFastDisksDoNotDeposeAWinnerWithASlowOne(t *testing.T) {
	c := newCluster(t).form(5)
	epoch := c.nodes[0].Quorum().LeaderEpoch
	c.nodes[1].diskHangs, c.nodes[2].diskHangs = true, true
	c.nodes[0].exit()
	c.run(time.Second)

	c.nodes[2].diskHangs = false
	c.settle()
	c.nodes[1].diskHangs = false
	c.settle()
	expect.Equal(t, "the controller", c.controllerID(), 1)
	expect.Equal(t, "its epoch", c.nodes[1].Quorum().LeaderEpoch, epoch+1)
}

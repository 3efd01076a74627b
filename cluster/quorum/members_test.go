package quorum_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/metadata/metadatatest"
	"github.com/kbroker/kbroker/cluster/quorum"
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
		if !n.has("orders") || n.image.Index != index || n.image.ClusterID != clusterID ||
			n.Formation() == "" || n.Formation() != controller.Formation() {
			t.Errorf("node %d is at index %d of cluster %s, want the topic at %d", n.id, n.image.Index, n.image.ClusterID, index)
		}
	}
	if created, _ := result.([]metadata.CreatedTopic); len(created) != 1 {
		t.Errorf("the result is %v", result)
	}
	again := controller.propose(quorum.NewProposal(t.Context(), createTopic("orders")))
	if _, at, err := again.Outcome(); !finished(again) || at != index || err != nil {
		t.Errorf("an operation without records ends at index %d with %v, want %d", at, err, index)
	}
	canceled, cancel := context.WithCancel(t.Context())
	cancel()
	wantErr(t, "canceled", c.outcome(controller.propose(quorum.NewProposal(canceled, createTopic("a")))), context.Canceled)
	wantErr(t, "a follower's proposal", follower.do(createTopic("b")), quorum.ErrNotController)
	_, _, err := follower.JoinStep(quorum.JoinRequest{NodeID: 9})
	wantErr(t, "a follower's JoinStep", err, quorum.ErrNotController)
	if follower.Heartbeat(quorum.Heartbeat{}).Status != quorum.HeartbeatNotController || follower.Successor() != nil {
		t.Error("a follower acts as the controller")
	}
	q := testkit.Must(controller.DescribeQuorum())
	if want := (quorum.ReplicaProgress{Match: index, LastContactMillis: c.now + wallOffset}); q.Progress[1] != want ||
		q.Progress[0].LastContactMillis != 0 || q.HighWatermark != int64(index) || q.LogEndOffset != int64(index) {
		t.Errorf("the quorum is %+v, want the progress %+v", q, want)
	}

	c.run(10 * time.Second)
	after := controller.Quorum()
	if !c.healthy() || after.LeaderEpoch != q.LeaderEpoch || after.LogEndOffset != q.LogEndOffset {
		t.Errorf("an idle cluster has changed from %+v to %+v", q, after)
	}
	if wait := follower.UntilWake(); wait < time.Minute {
		t.Errorf("an idle follower wakes after %v", wait)
	}
	if wait := controller.UntilWake(); wait <= time.Millisecond || wait > 250*time.Millisecond {
		t.Errorf("an idle controller wakes after %v", wait)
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
		if n.CaughtUp() || n.Formation() != formation {
			t.Errorf("before an election, node %d is caught up: %t, in formation %q", n.id, n.CaughtUp(), n.Formation())
		}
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
	if c.controller() != c.nodes[1] {
		t.Errorf("the controller is node %d, want the first in line", c.controller().id)
	}
	testkit.Check(t, c.nodes[1].do(createTopic("orders")))
	c.nodes[0].start()
	c.await("it is back", time.Second, func() bool { return c.healthy() && c.nodes[0].has("orders") })
	if c.controller() != c.nodes[1] {
		t.Error("a node that returns has caused an election")
	}

	c.nodes[1].Lost(quorum.ProcessExit{Node: 0, Instance: 1}) // a late report of the earlier process
	c.run(step)
	if c.nodes[1].fences(0) {
		t.Error("the new process is fenced")
	}
}

func TestAnIsolatedControllerLosesItsLeaseBeforeItIsFenced(t *testing.T) {
	c := newCluster(t).form(3)
	c.run(time.Second)
	old := c.nodes[0]
	old.isolated = true
	p := old.propose(quorum.NewProposal(t.Context(), createTopic("lost")))
	took := c.await("it is fenced", patience, func() bool { return c.nodes[1].fences(0) })
	if took < 1900*time.Millisecond || old.life.LeaseStatus(c.now) != quorum.LeaseExpired {
		t.Errorf("it is fenced after %v, with standing %v", took, old.life.LeaseStatus(c.now))
	}
	wantErr(t, "its proposal", c.outcome(p), quorum.ErrControllerMoved)
	testkit.Check(t, c.controller().do(createTopic("orders")))
	old.isolated = false
	c.await("it is back", patience, func() bool { return c.healthy() && old.has("orders") })
	old.losePower()
	old.start()
	c.await("it has restarted", patience, old.CaughtUp)
	if old.has("lost") || !old.has("orders") {
		t.Error("its log has kept the entry that wasn't committed")
	}
}

func TestNothingIsCommittedBeforeAMajorityHasSyncedIt(t *testing.T) {
	c := newCluster(t).form(3)
	c.nodes[1].diskHangs, c.nodes[2].diskHangs = true, true
	p := c.nodes[0].propose(quorum.NewProposal(t.Context(), createTopic("orders")))
	c.settle()
	c.run(5 * time.Second)
	if finished(p) || !c.healthy() || c.nodes[1].DiskBusyMillis() != 5000 || c.nodes[0].DiskBusyMillis() != 0 {
		t.Errorf("finished: %t; all have leases: %t; the disk is busy for %d ms", finished(p), c.healthy(),
			c.nodes[1].DiskBusyMillis())
	}
	c.nodes[1].diskHangs = false
	testkit.Check(t, c.outcome(p))
	for i := range 3 { // these queue up for the third disk
		testkit.Check(t, c.nodes[0].do(createTopic(fmt.Sprint("more-", i))))
	}
	testkit.Check(t, c.nodes[2].Close(errUnreachable))
	c.nodes[2].losePower()
	if img := testkit.Must(quorum.ReadImage(c.nodes[2].fs, "/m", 2)); img.NumTopics() != 4 {
		t.Errorf("Close has stored %d of 4 topics", img.NumTopics())
	}
}

func TestAControllerWithAStalledDiskHandsOver(t *testing.T) {
	t.Run("the metadata log hangs", func(t *testing.T) {
		c := newCluster(t).form(3)
		c.nodes[0].diskHangs = true
		c.nodes[0].propose(quorum.NewProposal(t.Context(), createTopic("orders")))
		took := c.await("another controller", patience, func() bool { return c.controller() != c.nodes[0] })
		if took != time.Duration(quorum.StallMillis(c.static))*time.Millisecond || c.controller() != c.nodes[1] {
			t.Errorf("it has handed over after %v", took)
		}
	})
	t.Run("not to a broker with the same problem", func(t *testing.T) {
		c := newCluster(t).form(3)
		c.nodes[1].life.SetStalled(c.now, true)
		c.await("it is fenced", 100*time.Millisecond, func() bool { return c.nodes[0].fences(1) })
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
	stall(true, 1, 2)
	if got := testkit.Must(controller.DescribeQuorum()).StalledDisks; !slices.Equal(got, []int32{1, 2}) ||
		!controller.fences(1) || controller.fences(2) {
		t.Errorf("the stalled disks are %v; fenced: %t, %t", got, controller.fences(1), controller.fences(2))
	}
	stall(false, 2)
	c.run(3 * time.Second)
	if got := c.nodes[1].life.LeaseStatus(c.now); got != quorum.LeaseFenced {
		t.Errorf("the stalled broker's standing is %v", got)
	}
	stall(false, 1)
	if took := c.await("it is unfenced", 1500*time.Millisecond, c.healthy); took < 400*time.Millisecond {
		t.Errorf("it is unfenced only %v after its disk has recovered", took)
	}
	stall(true, 2)
	c.nodes[2].losePower()
	c.run(3 * time.Second)
	if got := testkit.Must(controller.DescribeQuorum()).StalledDisks; got != nil {
		t.Errorf("a broker that has stopped still counts as stalled: %v", got)
	}
}

func TestAControllerThatStopsNamesARunningSuccessor(t *testing.T) {
	c := newCluster(t).form(5)
	c.run(3 * time.Second)
	c.nodes[1].exit()
	change := c.nodes[0].Successor()
	if change == nil || change.Node < 2 {
		t.Fatalf("the successor is %+v", change)
	}
	testkit.Check(t, c.outcome(c.nodes[0].propose(quorum.NewChange(t.Context(), change))))
	c.await("the handover", 0, func() bool { return c.controller() == c.nodes[change.Node] })
	if change := newCluster(t).form(1).nodes[0].Successor(); change != nil {
		t.Errorf("the only voter has the successor %+v", change)
	}
}

func TestAwaitNewestWaitsForWhatWasCommitted(t *testing.T) {
	c := newCluster(t).form(3)
	follower, waiting := c.nodes[2], errors.New("still waiting")
	await := func() *error {
		result := new(waiting)
		follower.reads.AwaitLatestMetadata(func(err error) { *result = err })
		c.settle()
		return result
	}
	wantErr(t, "an up-to-date follower", *await(), nil)
	follower.isolated = true
	testkit.Check(t, c.nodes[0].do(createTopic("orders")))
	result := await()
	follower.isolated, follower.diskHangs = false, true
	c.run(500 * time.Millisecond)
	wantErr(t, "a follower that is behind", *result, waiting)
	follower.diskHangs = false
	c.run(step)
	if *result != nil || !follower.has("orders") {
		t.Errorf("after catching up: %v", *result)
	}

	follower.isolated = true
	result = await()
	took := c.await("a timeout", 2200*time.Millisecond, func() bool { return !errors.Is(*result, waiting) })
	if took < 2*time.Second {
		t.Errorf("the wait has ended after %v", took)
	}
	wantErr(t, "an isolated follower", *result, quorum.ErrNoController)
	result = await()
	testkit.Check(t, follower.Close(errUnreachable))
	follower.Member = nil
	wantErr(t, "at Close", *result, errUnreachable)
	wantErr(t, "after Close", *await(), errUnreachable)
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
	c.await("it has caught up", time.Second, func() bool { return follower.has("topic-19") })
	testkit.Check(t, controller.do(createTopic("last")))
	for _, n := range c.nodes {
		n.losePower()
		if img := testkit.Must(quorum.ReadImage(n.fs, "/m", n.id)); img.NumTopics() != 21 {
			t.Errorf("node %d has stored %d of 21 topics", n.id, img.NumTopics())
		}
	}
	if got := checkpoints(controller); got != 2 {
		t.Errorf("the controller keeps %d snapshots, want 2", got)
	}
}

// join repeats JoinStep until the node is admitted.
func (c *cluster) join(r quorum.JoinRequest) (answer quorum.JoinResponse, changes int, err error) {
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
				wantErr(t, "JoinStep", err, quorum.ErrNodeIDTaken)
			} else if err != nil || answer.NodeID != test.id || answer.ClusterID != clusterID || len(answer.Voters) != 3 {
				t.Errorf("the answer is %+v, %v; want ID %d", answer, err, test.id)
			}
			if changes != test.changes {
				t.Errorf("the quorum has changed %d times, want %d", changes, test.changes)
			}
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
	wantErr(t, "within the session", err, quorum.ErrNodeIDTaken)
	c.run(step)
	_, _, err = c.join(replacement)
	wantErr(t, "after it", err, nil)
}

func TestNodesThatJoinBecomeVoters(t *testing.T) {
	c := newCluster(t).form(1)
	for id := int32(1); id <= 2; id++ {
		n := c.add(id)
		answer, _, err := c.join(quorum.JoinRequest{NodeID: id, Directory: n.directory, New: true})
		testkit.Check(t, err)
		n.start(func(cfg *quorum.MemberConfig) { cfg.Voters, cfg.JoinedExisting = answer.Voters, true })
	}
	c.await("three voters", 10*time.Second, func() bool { return len(c.nodes[2].Quorum().Voters) == 3 && c.healthy() })
	for _, n := range c.nodes {
		n.losePower()
	}
	c.nodes[0].start()
	c.run(5 * time.Second)
	if c.controller() != nil {
		t.Fatal("the first voter has elected itself alone")
	}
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
	if controller.failure != nil || controller.Quorum().LeaderEpoch != term {
		t.Errorf("the controller has failed with %v, or left term %d", controller.failure, term)
	}
}

func TestANodeStopsRatherThanHarmTheCluster(t *testing.T) {
	t.Run("it is configured for another cluster", func(t *testing.T) {
		c := newCluster(t).form(3)
		for id, configured := range map[int]string{1: "", 2: "other"} {
			c.nodes[id].losePower()
			testkit.Check(t, c.nodes[id].open(func(cfg *quorum.MemberConfig) { cfg.ClusterID = configured }))
		}
		wantErr(t, "a node with another ID", c.nodes[2].StartInCluster(t.Context()), dirs.ErrForeignCluster)
		c.nodes[2].losePower()
		testkit.Check(t, c.nodes[1].StartInCluster(t.Context()))
		c.run(time.Second)
		wantErr(t, "a node without a cluster ID", c.nodes[1].failure, nil)
	})
	t.Run("it has formed a second cluster", func(t *testing.T) {
		c := newCluster(t)
		n := c.add(0)
		n.start(func(cfg *quorum.MemberConfig) { cfg.Voters = []int32{0} })
		c.settle()
		n.Receive(1, raftMessage(raftpb.MsgAppResp, 1, 0, 5))
		testkit.Check(t, n.Drive(t.Context()))
		n.Receive(1, raftMessage(raftpb.MsgPreVote, 1, 0, 5))
		wantErr(t, "an empty cluster", n.Drive(t.Context()), quorum.ErrSecondCluster)

		n = newCluster(t).form(1).nodes[0]
		n.Receive(1, raftMessage(raftpb.MsgPreVote, 1, 0, 5))
		wantErr(t, "a cluster with a broker", n.Drive(t.Context()), nil)
	})
}

package quorum

import (
	"bytes"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/metadata/metadatatest"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/vfs"
)

// memberGroup runs Members whose clock moves only when a test moves it. Raft's clock never ticks, so node 0 leads.
type memberGroup struct {
	t        *testing.T
	now      int64
	members  []*Member
	jobs     []func()
	mail     []*raftpb.Message
	warnings bytes.Buffer
	// hung disks don't complete their jobs, and isolated nodes get no messages.
	hung, isolated map[int32]bool
}

func openMembers(t *testing.T, n int, change func(*MemberConfig)) *memberGroup {
	t.Helper()
	g := &memberGroup{t: t, now: 10_000, jobs: make([]func(), n), hung: map[int32]bool{}, isolated: map[int32]bool{}}
	for _, id := range firstIDs(n) {
		cfg := MemberConfig{NodeID: id, Voters: firstIDs(n), ClusterID: "AAAAAAAAAAAAAAAAAAAAAQ", Directory: someID(byte(id)),
			FS: vfs.NewMem(vfs.MemOptions{}), MetadataDir: "/m", Static: metadatatest.Static(t),
			Random:    rand.NewChaCha8([32]byte{byte(id)}),
			Logger:    slog.New(slog.NewTextHandler(&g.warnings, &slog.HandlerOptions{Level: slog.LevelWarn})),
			NowMillis: func() int64 { return g.now }, WallMillis: func() int64 { return g.now + 1_000_000 },
			Reads:      NewReadIndexQueue(),
			Background: func(f func()) { f() }, Disk: func(f func()) { g.jobs[id] = f }, Changed: func(Quorum) {},
			LoadImage: func(*metadata.Image) error { return nil },
			Send: func(_ int32, b []byte) {
				g.mail = append(g.mail, &raftpb.Message{})
				testkit.Check(t, proto.Unmarshal(b, g.mail[len(g.mail)-1]))
			},
			Apply: func(c Committed) {
				if c.Proposal != nil {
					c.Proposal.Finish(c.Result, nil)
				}
			}}
		change(&cfg)
		g.members = append(g.members, testkit.Must(OpenMember(cfg)))
		testkit.Check(t, g.members[id].StartInCluster(t.Context()))
	}
	return g
}

// formedMembers returns a group that has formatted its cluster, and whose nodes have all caught up.
func formedMembers(t *testing.T, n int) *memberGroup {
	t.Helper()
	g := openMembers(t, n, func(*MemberConfig) {})
	for range 3 {
		g.poll(g.members...)
	}
	for _, m := range g.members {
		expect.RequireEqual(t, fmt.Sprintf("CaughtUp of node %d in a new cluster", m.cfg.NodeID), m.CaughtUp(), true)
	}
	return g
}

func (g *memberGroup) poll(members ...*Member) {
	g.t.Helper()
	g.settle()
	for _, m := range members {
		testkit.Check(g.t, m.Poll(g.t.Context()))
		g.settle()
	}
}

func (g *memberGroup) settle() {
	g.t.Helper()
	for more := true; more; {
		more = false
		for id, m := range g.members {
			testkit.Check(g.t, m.Drive(g.t.Context()))
			if job := g.jobs[id]; job != nil && !g.hung[int32(id)] {
				g.jobs[id], more = nil, true
				job()
				m.DiskJobDone()
			}
		}
		mail := g.mail
		g.mail = nil
		for _, message := range mail {
			if to := nodeOfRaftID(message.GetTo()); int(to) < len(g.members) && !g.isolated[to] {
				g.members[to].Receive(nodeOfRaftID(message.GetFrom()), testkit.Must(proto.Marshal(message)))
				more = true
			}
		}
	}
}

func (g *memberGroup) commit(op metadata.Operation) *Proposal {
	g.t.Helper()
	p := NewProposal(g.t.Context(), op)
	g.members[0].Propose(p)
	g.settle()
	return p
}

// receive passes a message to a node without letting it respond.
func (g *memberGroup) receive(kind raftpb.MessageType, from, to int32, term uint64, reject bool) {
	g.members[to].Receive(from, testkit.Must(proto.Marshal(&raftpb.Message{Type: &kind, From: new(raftID(from)),
		To: new(raftID(to)), Term: &term, Reject: &reject})))
}

func (g *memberGroup) takeWarnings() int {
	defer g.warnings.Reset()
	return bytes.Count(g.warnings.Bytes(), []byte("\n"))
}

func topicOperation(n int) metadata.Operation {
	return metadatatest.Records(metadatatest.TopicRecords(fmt.Sprint("t", n), n, 1)...)
}

func TestMember_CampaignsAtItsStartOnlyAsTheFirstVoterOfANewQuorum(t *testing.T) {
	for _, c := range []struct {
		voters            []int32
		joined, campaigns bool
	}{{[]int32{0}, false, true}, {[]int32{0, 1, 2}, false, true}, {[]int32{1, 0, 2}, false, false},
		{[]int32{0}, true, false}} {
		g := openMembers(t, 1, func(cfg *MemberConfig) { cfg.Voters, cfg.JoinedExisting = c.voters, c.joined })
		sent := len(g.mail) > 0
		g.settle()
		with := fmt.Sprintf(" with the voters %v and JoinedExisting %v", c.voters, c.joined)
		expect.Equal(t, "node 0 campaigns"+with, sent || g.members[0].core.Leads(), c.campaigns)
		expect.Equal(t, "UntilWake while catching up"+with, g.members[0].UntilWake(), readIndexRetry)
	}

	g := formedMembers(t, 3)
	cfg := g.members[0].cfg
	expect.Equal(t, "warnings", g.takeWarnings(), 0)
	testkit.Check(t, g.members[0].Close(ErrNoController))
	restarted := testkit.Must(OpenMember(cfg))
	expect.Equal(t, "formation after a restart", restarted.Formation(), g.members[1].Formation())
	expect.Equal(t, "applied index after a restart", restarted.core.applied, 0)
	testkit.Check(t, restarted.StartInCluster(t.Context()))
	expect.Equal(t, "messages after a restart", len(g.mail), 0)
}

func TestMember_RepeatsAReadIndexRequestUntilItsTimeout(t *testing.T) {
	g := formedMembers(t, 3)
	m, start := g.members[1], g.now
	expect.Equal(t, "wait of an idle follower", m.UntilWake(), time.Hour)
	var results []error
	m.cfg.Reads.AwaitLatestMetadata(func(err error) { results = append(results, err) })
	for _, step := range []struct {
		millis, sent, wait int64
	}{{0, 1, 200}, {199, 0, 1}, {200, 1, 200}, {readIndexTimeoutMillis - 1, 1, 200},
		{readIndexTimeoutMillis, 0, 3_600_000}} {
		g.now, g.mail = start+step.millis, nil
		at := fmt.Sprintf(" at %d ms", step.millis)
		expect.Equal(t, "results before the poll"+at, results, nil)
		testkit.Check(t, m.Poll(t.Context()))
		expect.Equal(t, "read index requests"+at, int64(len(g.mail)), step.sent)
		expect.Equal(t, "milliseconds until the next wake"+at, m.UntilWake().Milliseconds(), step.wait)
	}
	expect.Equal(t, "results after the timeout", results, []error{ErrNoController})

	g = openMembers(t, 3, func(*MemberConfig) {})
	for _, step := range []struct{ millis, sent int64 }{{0, 1}, {199, 0}, {200, 1}} {
		g.settle()
		g.now = start + step.millis
		testkit.Check(t, g.members[1].Poll(t.Context()))
		expect.Equal(t, fmt.Sprintf("read index requests at %d ms while catching up", step.millis), int64(len(g.mail)),
			step.sent)
		g.mail = nil
	}
}

func TestMember_PausesItsSupervisorAfterAFailure(t *testing.T) {
	for cause, warnings := range map[error]int{nil: 0, ErrNotController: 0, ErrControllerMoved: 0, ErrProposalTooBig: 1} {
		g := formedMembers(t, 1)
		m := g.members[0]
		expect.Equal(t, "wait of an idle controller", m.UntilWake(), checkIntervalMillis*time.Millisecond)

		m.supervised, m.wakeAt = NewProposal(t.Context(), nil), 0
		m.supervised.Finish(nil, cause)
		g.poll(m)
		after := fmt.Sprintf(" after a proposal with the error %v", cause)
		expect.Equal(t, fmt.Sprintf("the wait of %v is the backoff%s", m.UntilWake(), after),
			m.UntilWake() == supervisorBackoff, cause != nil)
		expect.Equal(t, "warnings"+after, g.takeWarnings(), warnings)
		for range 2 {
			g.now += m.UntilWake().Milliseconds()
			g.poll(m)
			expect.Equal(t, "wait following the next check"+after, m.UntilWake(), checkIntervalMillis*time.Millisecond)
		}

		g.hung[0] = true
		g.commit(topicOperation(1))
		g.now += 70
		expect.Equal(t, "wait with a proposal in flight", m.UntilWake(), time.Hour)
		expect.Equal(t, "DiskBusyMillis with a proposal in flight", m.DiskBusyMillis(), 70)
	}
}

func TestMember_DropsMessagesThatNeedAnOverloadedDisk(t *testing.T) {
	for kind, needsDisk := range map[raftpb.MessageType]bool{raftpb.MsgApp: true, raftpb.MsgSnap: true,
		raftpb.MsgVote:    true,
		raftpb.MsgPreVote: true, raftpb.MsgHeartbeat: false} {
		for _, queued := range []int{maxQueuedDiskJobs - 1, maxQueuedDiskJobs} {
			g := formedMembers(t, 2)
			g.members[1].disk.queued = make([]diskJob, queued)
			g.now++
			g.receive(kind, 0, 1, 1, false)
			dropped := g.members[1].heard[0] != g.now
			expect.Equal(t, fmt.Sprintf("%v is dropped with %d queued disk jobs", kind, queued), dropped,
				needsDisk && queued == maxQueuedDiskJobs)
		}
	}
}

func TestMember_StopsOnlyAnEmptyOrOutgrownClusterThatAnotherOneClaims(t *testing.T) {
	broker := metadatatest.Records(metadata.BrokerRecord{BrokerInfo: metadata.BrokerInfo{ID: 1}})
	for name, c := range map[string]struct {
		nodes int
		op    metadata.Operation
		kind  raftpb.MessageType
		want  error
	}{
		"empty":        {1, metadatatest.Records(), raftpb.MsgVote, ErrSecondCluster},
		"a response":   {1, metadatatest.Records(), raftpb.MsgAppResp, nil},
		"with a topic": {1, topicOperation(1), raftpb.MsgVote, nil}, "with a broker": {1, broker, raftpb.MsgVote, nil},
		"under another controller": {1, broker, raftpb.MsgHeartbeat, errOutgrown},
		"with other voters":        {3, metadatatest.Records(), raftpb.MsgVote, nil},
	} {
		g := formedMembers(t, c.nodes)
		g.commit(c.op)
		g.receive(c.kind, 7, 0, 9, false)
		expect.ErrorIs(t, name+": Drive", g.members[0].Drive(t.Context()), c.want)
		expect.Equal(t, name+": stopped", g.members[0].stopped, c.want != nil)
	}
}

func TestMember_StopsAControllerWhoseFollowerHasCommittedMore(t *testing.T) {
	for ahead, want := range map[uint64]error{0: nil, 1: errOutdatedMajority} {
		g := formedMembers(t, 3)
		m := g.members[0]
		index := testkit.Must(m.core.storage.LastIndex()) + ahead
		m.Receive(2, testkit.Must(proto.Marshal(&raftpb.Message{Type: raftpb.MsgAppResp.Enum(), From: new(raftID(2)),
			To: new(raftID(0)), Term: new(m.core.currentTerm()), Index: &index})))
		expect.ErrorIs(t, fmt.Sprintf("Drive with a follower %d entries ahead", ahead), m.Drive(t.Context()), want)
	}
}

// A released node passes every message to Raft.
func TestRaft_IgnoresRemindersAndLineages(t *testing.T) {
	for _, m := range formedMembers(t, 3).members[:2] {
		sent := &raftpb.Message{Type: msgReminder.Enum(), From: new(raftID(2)), To: new(raftID(m.cfg.NodeID))}
		m.core.addEvidence(sent)
		received := &raftpb.Message{}
		testkit.Check(t, proto.Unmarshal(m.core.origin().appendTo(testkit.Must(proto.Marshal(sent))), received))
		term, leader := m.core.currentTerm(), m.core.Leader()
		testkit.Check(t, m.core.raft.Step(received))
		expect.Equal(t, fmt.Sprint("HasReady on node ", m.cfg.NodeID), m.core.raft.HasReady(), false)
		expect.Equal(t, fmt.Sprint("term on node ", m.cfg.NodeID), m.core.currentTerm(), term)
		expect.Equal(t, fmt.Sprint("leader on node ", m.cfg.NodeID), m.core.Leader(), leader)
	}
}

func TestMember_LeadsOnlyOnceItHasStoredItsTerm(t *testing.T) {
	g := openMembers(t, 3, func(*MemberConfig) {})
	m := g.members[0]
	g.isolated = map[int32]bool{1: true, 2: true}
	g.settle()
	g.hung[0] = true
	g.receive(raftpb.MsgPreVoteResp, 1, 0, 1, false)
	g.settle()
	g.receive(raftpb.MsgVoteResp, 1, 0, 1, false)
	g.receive(raftpb.MsgVoteResp, 2, 0, 1, false)
	g.settle()
	expect.Equal(t, "the leader while the disk hangs", m.core.Leader(), 0)

	g.hung[0] = false
	g.settle()
	expect.Equal(t, "the leader once the term is stored", m.core.Leader(), raftID(0))
}

func TestMember_CampaignsAgainOnlyAgainstACompetitor(t *testing.T) {
	for name, c := range map[string]struct {
		kind              raftpb.MessageType
		reject, contested bool
	}{"no competitor": {raftpb.MsgPreVoteResp, true, false}, "a request": {raftpb.MsgVote, false, true},
		"a denial": {raftpb.MsgVoteResp, true, true},
		"a vote":   {raftpb.MsgVoteResp, false, false}} {
		g := openMembers(t, 5, func(*MemberConfig) {})
		m := g.members[0]
		g.isolated = map[int32]bool{1: true, 2: true, 3: true, 4: true}
		g.settle()
		g.hung[0] = true
		g.receive(raftpb.MsgPreVoteResp, 1, 0, 1, false)
		g.receive(raftpb.MsgPreVoteResp, 2, 0, 1, false)
		g.receive(c.kind, 3, 0, 1, c.reject)
		g.poll(m)
		expect.Equal(t, name+": wait while the vote is being stored", m.UntilWake(), readIndexRetry)

		g.now += 300
		g.hung[0] = false
		g.poll(m)
		expect.Equal(t, name+": the node is a candidate", m.core.candidate(), true)
		expect.Equal(t, name+": a fast election is scheduled", m.fastElectionAt > 0, c.contested)
		expect.Equal(t, name+": milliseconds for which campaigns are held", m.peers.holdUntil-g.now, 300)

		g.now += 250
		g.poll(m)
		expect.Equal(t, fmt.Sprintf("%s: the wait of %v ends at the node's turn", name, m.UntilWake()),
			m.UntilWake() == 50*time.Millisecond, c.contested)
	}
}

func TestMember_WarnsOnceAboutEachElectionWithoutAWinner(t *testing.T) {
	g := formedMembers(t, 3)
	g.isolated = map[int32]bool{0: true, 2: true}
	m := g.members[1]
	testkit.Check(t, m.core.forgetLeader())
	for term, warnings := range []int{0, 1, 1} {
		g.receive(raftpb.MsgVote, 2, 1, uint64(term+2), false)
		g.settle()
		s := m.clockState()
		in := fmt.Sprint(" in term ", term+2)
		expect.Equal(t, "warnings"+in, g.takeWarnings(), warnings)
		expect.Equal(t, "leaderKnown"+in, s.leaderKnown, false)
		expect.Equal(t, "leads"+in, s.leads, false)
	}
	expect.Equal(t, "the leader's clock", g.members[0].clockState(),
		clockState{term: 1, leaderKnown: true, leads: true, slowdown: 1})
}

func TestMember_TransfersLeadershipOnlyToAVoterThatKeepsUp(t *testing.T) {
	for name, c := range map[string]struct {
		prepare func(*memberGroup)
		want    int32
	}{
		"the first": {func(*memberGroup) {}, 1},
		"one is behind": {func(g *memberGroup) {
			g.isolated[1] = true
			g.commit(topicOperation(1))
			g.isolated[1] = false
		}, 2},
		"one is silent":   {func(g *memberGroup) { g.members[0].heard[1] = g.now - voterLiveMillis }, 2},
		"both are silent": {func(g *memberGroup) { g.now += voterLiveMillis }, 0},
	} {
		g := formedMembers(t, 3)
		m := g.members[0]
		c.prepare(g)
		expect.Equal(t, name+": the leader resigns without a stall", m.resignIfStalled(g.now), false)

		m.SetDiskStalled(true)
		g.members[1].SetDiskStalled(true)
		expect.Equal(t, name+": the stalled leader resigns", m.resignIfStalled(g.now), c.want != 0)
		expect.Equal(t, name+": the stalled follower resigns", g.members[1].resignIfStalled(g.now), false)
		g.settle()
		expect.Equal(t, name+": leader", m.Quorum().LeaderID, c.want)
	}

	g := formedMembers(t, 3)
	m := g.members[0]
	m.stallMillis, g.hung[0] = 1000, true
	g.commit(topicOperation(1))
	start := g.now
	resigns := func(millis int64) bool {
		g.now, m.heard[1] = start+millis, start+millis
		return m.resignIfStalled(g.now)
	}
	flipsAt(t, "the leader resigns while a disk job hangs", 1000, resigns)
	flipsAt(t, "the leader tries to resign again", 1500, resigns)
	expect.Equal(t, "the supervisor's pause", m.pausedTo-g.now, supervisorBackoff.Milliseconds())
}

func TestMember_GivesUpASnapshotAfterItsTimeout(t *testing.T) {
	flipsAt(t, "the snapshot transfer is given up", snapshotTimeout.Milliseconds()+1, func(millis int64) bool {
		g := formedMembers(t, 1)
		m := g.members[0]
		m.send([]*raftpb.Message{{Type: raftpb.MsgSnap.Enum(), To: new(uint64(2))},
			{Type: raftpb.MsgApp.Enum(), To: new(uint64(3))}})
		g.now += millis
		m.Tick()
		return len(m.snapshotsTo) != 1
	})
}

func TestMember_TakesOneSnapshotAtATimeAndSurvivesAFailure(t *testing.T) {
	g := openMembers(t, 1, func(cfg *MemberConfig) { cfg.SnapshotEntries, cfg.KeptEntries = 2, 3 })
	m := g.members[0]
	g.poll(m, m)
	started := 0
	m.cfg.Background = func(f func()) { started++; f() }
	for round, want := range []struct{ started, first, warnings int }{{1, 1, 0}, {2, 1, 1}, {3, 4, 0}} {
		m.cfg.FS.(*vfs.Mem).SetFault(vfs.FailWhere(func(op vfs.Op) bool {
			return round == 1 && strings.Contains(op.Name, CheckpointSuffix)
		}, syscall.EIO))
		m.TakeSnapshot()
		g.commit(topicOperation(2*round + 1))
		g.commit(topicOperation(2*round + 2))
		m.TakeSnapshot()
		testkit.Check(t, m.SnapshotStored(<-m.Snapshots()))
		g.settle()

		after := fmt.Sprint(" after round ", round)
		expect.Equal(t, "started snapshots"+after, started, want.started)
		expect.Equal(t, "first index"+after, int(testkit.Must(m.core.storage.FirstIndex())), want.first)
		expect.Equal(t, "warnings"+after, g.takeWarnings(), want.warnings)
	}
}

func TestMember_StoresQueuedWritesWhenItIsClosed(t *testing.T) {
	for stopped, want := range map[bool]struct {
		topics int
		term   uint64
	}{false: {3, 9}, true: {1, 1}} {
		g := formedMembers(t, 3)
		m := g.members[1]
		g.hung[1] = true
		for n := range 3 {
			g.commit(topicOperation(n + 1))
		}
		m.disk.queued = append(m.disk.queued, diskJob{run: func() error { return nil }},
			diskJob{write: &raftWrite{logWrite: logWrite{newState: true, term: 9}}})
		m.stopped = stopped
		testkit.Check(t, m.Close(ErrNoController))

		after := fmt.Sprint(" after Close, with stopped ", stopped)
		expect.Equal(t, "stored topics"+after, testkit.Must(ReadImage(m.cfg.FS, "/m", 1)).NumTopics(), want.topics)
		expect.Equal(t, "stored term"+after, m.log.stored.Term, want.term)
	}
}

func TestMember_AssignsTheLowestFreeNodeIDOrThePreviousOne(t *testing.T) {
	g := formedMembers(t, 2)
	m := g.members[0]
	g.commit(metadatatest.Records(metadata.BrokerRecord{BrokerInfo: metadata.BrokerInfo{ID: 2, Directory: someID(20),
		Fenced: true}},
		metadata.BrokerRecord{BrokerInfo: metadata.BrokerInfo{ID: 7, Fenced: true}}))
	g.commit(metadata.RegisterController{Controller: metadata.ControllerInfo{ID: 3, Directory: someID(30)}})

	for i, c := range []struct {
		requested int32
		directory metadata.DirectoryID
		want      int32
	}{{-1, someID(20), 2}, {-1, someID(30), 3}, {-1, someID(40), 4}, {-1, metadata.DirectoryID{}, 5}, {-1, someID(40), 4},
		{9, someID(40), 9}, {-1, someID(50), 4}} {
		change, _, err := m.JoinStep(JoinRequest{NodeID: c.requested, Directory: c.directory, New: true})
		what := fmt.Sprintf("JoinStep %d, for ID %d and directory %x", i, c.requested, c.directory)
		expect.ErrorIs(t, what, err, nil)
		expect.Equal(t, what, change, &VoterChange{addLearner, c.want})
	}

	for name, c := range map[string]struct {
		r    JoinRequest
		want error
	}{
		"itself":                         {JoinRequest{Directory: someID(0)}, nil},
		"its ID, from another directory": {JoinRequest{Directory: someID(40)}, ErrNodeIDTaken},
		"its directory, emptied":         {JoinRequest{Directory: someID(0), New: true}, ErrNodeIDTaken},
		"the same formation":             {JoinRequest{NodeID: 1, Formation: m.Formation()}, nil},
		"another formation":              {JoinRequest{NodeID: 1, Formation: "other"}, ErrNodeIDTaken},
	} {
		_, _, err := m.JoinStep(c.r)
		expect.ErrorIs(t, "JoinStep with "+name, err, c.want)
	}
	flipsAt(t, "a dedicated controller's ID is free", SessionMillis(m.cfg.Static), func(millis int64) bool {
		m.heard[3] = g.now - millis
		_, _, err := m.JoinStep(JoinRequest{NodeID: 3, Directory: someID(60), New: true})
		return err == nil
	})

	unformatted := openMembers(t, 1, func(*MemberConfig) {})
	unformatted.settle()
	for name, m := range map[string]*Member{"a follower": g.members[1], "an unformatted node": unformatted.members[0]} {
		_, _, err := m.JoinStep(JoinRequest{NodeID: 5})
		expect.ErrorIs(t, "JoinStep on "+name, err, ErrNotController)
		expect.Equal(t, "heartbeat status on "+name, m.Heartbeat(Heartbeat{}).Status, HeartbeatNotController)
		expect.Equal(t, "successor of "+name, m.Successor(), nil)
	}

	progress := testkit.Must(m.DescribeQuorum()).Progress
	expect.Equal(t, "last contact with the controller itself", progress[0].LastContactMillis, m.cfg.WallMillis())
	expect.Equal(t, "last contact with the follower", progress[1].LastContactMillis, m.cfg.WallMillis())
}

func TestController_IgnoresWhatIsMeantForAPreviousNode(t *testing.T) {
	for _, c := range []struct {
		kind    raftpb.MessageType
		term    uint64
		joining bool
		want    error
	}{{raftpb.MsgHeartbeat, 1, false, ErrLogBehind}, {raftpb.MsgHeartbeat, 1, true, ErrLogBehind},
		{raftpb.MsgVote, 5, true, nil}, {raftpb.MsgTimeoutNow, 1, true, nil}} {
		q := newQuorum(t, 3)
		q.lead(0)
		follower := q.cores[1]
		follower.joining = c.joining
		err := follower.step(&raftpb.Message{Type: &c.kind, From: new(uint64(1)), Term: &c.term, Commit: new(uint64(2))})
		message := fmt.Sprintf("%v with joining %v", c.kind, c.joining)
		expect.ErrorIs(t, message, err, c.want)
		expect.Equal(t, "hasWork after "+message, follower.hasWork(), false)
	}

	for _, c := range []struct {
		index            uint64
		reject, previous bool
	}{{3, false, true}, {4, false, false}, {3, true, false}} {
		leader := &controller{awaitingResponse: map[uint64]uint64{2: 5}}
		previous := leader.isFromPreviousNode(&raftpb.Message{From: new(uint64(2)), Index: &c.index, Reject: &c.reject})
		response := fmt.Sprintf(" a response with index %d and reject %v", c.index, c.reject)
		expect.Equal(t, "isFromPreviousNode for"+response, previous, c.previous)
		expect.Equal(t, "the leader still awaits the new node after"+response, len(leader.awaitingResponse) == 1, c.previous)
	}

	for _, conf := range []*raftpb.ConfState{{Voters: []uint64{1}}, {Learners: []uint64{1}}, {}} {
		what := fmt.Sprintf("members after addSelfToSnapshot to the voters %v and learners %v", conf.Voters, conf.Learners)
		(&controller{id: 1}).addSelfToSnapshot(conf)
		expect.Equal(t, what, slices.Concat(conf.Voters, conf.Learners), []uint64{1})
	}

	flipsAt(t, "a silent leader is forgotten", 2*electionTicks, func(ticks int64) bool {
		q := newQuorum(t, 3)
		q.lead(0)
		q.cores[1].joining = true
		for range ticks {
			q.cores[1].Tick()
		}
		return q.cores[1].Leader() == 0
	})
}

func TestController_CountsNewPartitionsAndReportsItsOwnEntries(t *testing.T) {
	q := newQuorum(t, 3)
	q.lead(0)
	c := q.cores[0]
	records := metadatatest.TopicRecords("t", 1, 3)
	q.propose(0, metadatatest.Records(records[:2]...))
	expect.ErrorIs(t, "a change beside an operation", c.proposeChange(VoterChange{addLearner, 5}), ErrNotController)
	expect.ErrorIs(t, "a change on a follower", q.cores[1].proposeChange(VoterChange{transferLeader, 2}), ErrNotController)

	q.settle()
	expect.Equal(t, "entries since the last snapshot", c.sinceSnapshotEntries, 2)
	expect.Equal(t, "bytes since the last snapshot", c.sinceSnapshotBytes, len(metadata.EncodeRecords(nil, records[:2])))
	expect.Equal(t, "new partitions", testkit.Must(c.decide(metadatatest.Records(records[1:]...),
		metadata.Env{})).newPartitions, 2)

	testkit.Check(t, c.proposeChange(VoterChange{addLearner, 5}))
	q.cut[raftID(5)] = true
	own, lost := q.settle()
	expect.Equal(t, "committed voter changes", own, 1)
	expect.Equal(t, "lost voter changes", lost, 0)

	for _, e := range []*raftpb.Entry{{Data: []byte{0xff}}, {Type: raftpb.EntryConfChange.Enum(), Data: []byte{0xff}},
		{Type: raftpb.EntryConfChangeV2.Enum()}, {Index: new(uint64(9)), Data: metadata.EncodeRecords(nil, records[:1])}} {
		if _, ok, err := c.apply(e); ok || err == nil {
			t.Errorf("applying the invalid entry %v: got ok %v and the error %v, want false and an error", e, ok, err)
		}
	}
}

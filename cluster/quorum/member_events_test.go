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
	g := openMembers(t, n, func(*MemberConfig) {})
	for range 3 {
		g.poll(g.members...)
	}
	for _, m := range g.members {
		if !m.CaughtUp() {
			t.Fatalf("node %d hasn't caught up", m.cfg.NodeID)
		}
	}
	return g
}

func (g *memberGroup) poll(members ...*Member) {
	g.settle()
	for _, m := range members {
		testkit.Check(g.t, m.Poll(g.t.Context()))
		g.settle()
	}
}

func (g *memberGroup) settle() {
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
		wantEqual(t, fmt.Sprint(c), sent || g.members[0].core.Leads(), c.campaigns)
		wantEqual(t, "wait while it catches up", g.members[0].UntilWake(), readIndexRetry)
	}
	g := formedMembers(t, 3)
	cfg := g.members[0].cfg
	wantEqual(t, "warnings", g.takeWarnings(), 0)
	testkit.Check(t, g.members[0].Close(ErrNoController))
	restarted := testkit.Must(OpenMember(cfg))
	wantEqual(t, "formation before anything is applied", []any{restarted.Formation(), restarted.core.applied},
		[]any{g.members[1].Formation(), uint64(0)})
	testkit.Check(t, restarted.StartInCluster(t.Context()))
	wantEqual(t, "messages after a restart", len(g.mail), 0)
}

func TestMember_RepeatsAReadIndexRequestUntilItsTimeout(t *testing.T) {
	g := formedMembers(t, 3)
	m, start := g.members[1], g.now
	wantEqual(t, "wait of an idle follower", m.UntilWake(), time.Hour)
	var results []error
	m.cfg.Reads.AwaitLatestMetadata(func(err error) { results = append(results, err) })
	for _, step := range []struct {
		millis, sent, wait int64
	}{{0, 1, 200}, {199, 0, 1}, {200, 1, 200}, {readIndexTimeoutMillis - 1, 1, 200},
		{readIndexTimeoutMillis, 0, 3_600_000}} {
		g.now, g.mail = start+step.millis, nil
		wantEqual(t, "results", len(results), 0)
		testkit.Check(t, m.Poll(t.Context()))
		wantEqual(t, fmt.Sprint(step), []int64{int64(len(g.mail)), m.UntilWake().Milliseconds()},
			[]int64{step.sent, step.wait})
	}
	wantEqual(t, "results", results, []error{ErrNoController})

	g = openMembers(t, 3, func(*MemberConfig) {})
	for _, step := range []struct{ millis, sent int64 }{{0, 1}, {199, 0}, {200, 1}} {
		g.settle()
		g.now = start + step.millis
		testkit.Check(t, g.members[1].Poll(t.Context()))
		wantEqual(t, fmt.Sprint("requests while it catches up ", step), int64(len(g.mail)), step.sent)
		g.mail = nil
	}
}

func TestMember_PausesItsSupervisorAfterAFailure(t *testing.T) {
	for cause, warnings := range map[error]int{nil: 0, ErrNotController: 0, ErrControllerMoved: 0, ErrProposalTooBig: 1} {
		g := formedMembers(t, 1)
		m := g.members[0]
		wantEqual(t, "wait of an idle controller", m.UntilWake(), checkIntervalMillis*time.Millisecond)
		m.supervised, m.wakeAt = NewProposal(t.Context(), nil), 0
		m.supervised.Finish(nil, cause)
		g.poll(m)
		wantEqual(t, fmt.Sprint(cause), []any{m.UntilWake() == supervisorBackoff, g.takeWarnings()},
			[]any{cause != nil, warnings})
		for range 2 {
			g.now += m.UntilWake().Milliseconds()
			g.poll(m)
			wantEqual(t, "wait after the next check", m.UntilWake(), checkIntervalMillis*time.Millisecond)
		}
		g.hung[0] = true
		g.commit(topicOperation(1))
		g.now += 70
		wantEqual(t, "with a proposal in flight", []any{m.UntilWake(), m.DiskBusyMillis()}, []any{time.Hour, int64(70)})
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
			wantEqual(t, fmt.Sprint(kind, queued), g.members[1].heard[0] != g.now, needsDisk && queued == maxQueuedDiskJobs)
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
		wantError(t, name, g.members[0].Drive(t.Context()), c.want)
		wantEqual(t, "stopped", g.members[0].stopped, c.want != nil)
	}
}

func TestMember_StopsAControllerWhoseFollowerHasCommittedMore(t *testing.T) {
	for ahead, want := range map[uint64]error{0: nil, 1: errOutdatedMajority} {
		g := formedMembers(t, 3)
		m := g.members[0]
		index := testkit.Must(m.core.storage.LastIndex()) + ahead
		m.Receive(2, testkit.Must(proto.Marshal(&raftpb.Message{Type: raftpb.MsgAppResp.Enum(), From: new(raftID(2)),
			To: new(raftID(0)), Term: new(m.core.currentTerm()), Index: &index})))
		wantError(t, fmt.Sprint(ahead, " ahead"), m.Drive(t.Context()), want)
	}
}

// A released node passes every message to Raft.
func TestRaft_IgnoresRemindersAndLineages(t *testing.T) {
	for _, m := range formedMembers(t, 3).members[:2] {
		sent := &raftpb.Message{Type: msgReminder.Enum(), From: new(raftID(2)), To: new(raftID(m.cfg.NodeID))}
		m.core.addEvidence(sent)
		received := &raftpb.Message{}
		testkit.Check(t, proto.Unmarshal(originalLineage.appendTo(testkit.Must(proto.Marshal(sent))), received))
		term, leader := m.core.currentTerm(), m.core.Leader()
		testkit.Check(t, m.core.raft.Step(received))
		wantEqual(t, "has work", m.core.raft.HasReady(), false)
		wantEqual(t, "term and leader", []uint64{m.core.currentTerm(), m.core.Leader()}, []uint64{term, leader})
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
	wantEqual(t, "the leader while the disk hangs", m.core.Leader(), 0)
	g.hung[0] = false
	g.settle()
	wantEqual(t, "the leader afterwards", m.core.Leader(), raftID(0))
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
		wantEqual(t, name+", while it stores its vote", m.UntilWake(), readIndexRetry)
		g.now += 300
		g.hung[0] = false
		g.poll(m)
		wantEqual(t, name, []any{m.core.candidate(), m.fastElectionAt > 0, m.peers.holdUntil - g.now},
			[]any{true, c.contested, int64(300)})
		g.now += 250
		g.poll(m)
		wantEqual(t, name+": waits for its turn", m.UntilWake() == 50*time.Millisecond, c.contested)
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
		wantEqual(t, "warnings, leader", []any{g.takeWarnings(), s.leaderKnown, s.leads}, []any{warnings, false, false})
	}
	wantEqual(t, "the leader's clock", g.members[0].clockState(),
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
		wantEqual(t, "without a stall", m.resignIfStalled(g.now), false)
		m.SetDiskStalled(true)
		g.members[1].SetDiskStalled(true)
		wantEqual(t, name, []bool{m.resignIfStalled(g.now), g.members[1].resignIfStalled(g.now)}, []bool{c.want != 0, false})
		g.settle()
		wantEqual(t, name, m.Quorum().LeaderID, c.want)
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
	flipsAt(t, "a job has hung for too long", 1000, resigns)
	flipsAt(t, "it tries again", 1500, resigns)
	wantEqual(t, "the supervisor's pause", m.pausedTo-g.now, supervisorBackoff.Milliseconds())
}

func TestMember_GivesUpASnapshotAfterItsTimeout(t *testing.T) {
	flipsAt(t, "given up", snapshotTimeout.Milliseconds()+1, func(millis int64) bool {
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
		wantEqual(t, "snapshots, first entry, warnings",
			[]int{started, int(testkit.Must(m.core.storage.FirstIndex())), g.takeWarnings()},
			[]int{want.started, want.first, want.warnings})
	}
}

func TestMember_StoresQueuedWritesWhenItIsClosed(t *testing.T) {
	for _, stopped := range []bool{false, true} {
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
		wantEqual(t, "topics and term", []any{testkit.Must(ReadImage(m.cfg.FS, "/m", 1)).NumTopics(), m.log.stored.Term},
			map[bool][]any{false: {3, uint64(9)}, true: {1, uint64(1)}}[stopped])
	}
}

func TestMember_AssignsTheLowestFreeNodeIDOrThePreviousOne(t *testing.T) {
	g := formedMembers(t, 2)
	m := g.members[0]
	g.commit(metadatatest.Records(metadata.BrokerRecord{BrokerInfo: metadata.BrokerInfo{ID: 2, Directory: someID(20),
		Fenced: true}},
		metadata.BrokerRecord{BrokerInfo: metadata.BrokerInfo{ID: 7, Fenced: true}}))
	g.commit(metadata.RegisterController{Controller: metadata.ControllerInfo{ID: 3, Directory: someID(30)}})
	for _, c := range []struct {
		requested int32
		directory metadata.TopicID
		want      int32
	}{{-1, someID(20), 2}, {-1, someID(30), 3}, {-1, someID(40), 4}, {-1, metadata.TopicID{}, 5}, {-1, someID(40), 4},
		{9, someID(40), 9}, {-1, someID(50), 4}} {
		change, _, err := m.JoinStep(JoinRequest{NodeID: c.requested, Directory: c.directory, New: true})
		wantEqual(t, fmt.Sprint(c), []any{change, err}, []any{&VoterChange{addLearner, c.want}, nil})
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
		wantError(t, name, err, c.want)
	}
	flipsAt(t, "a dedicated controller's ID is free", SessionMillis(m.cfg.Static), func(millis int64) bool {
		m.heard[3] = g.now - millis
		_, _, err := m.JoinStep(JoinRequest{NodeID: 3, Directory: someID(60), New: true})
		return err == nil
	})
	unformatted := openMembers(t, 1, func(*MemberConfig) {})
	unformatted.settle()
	for _, m := range []*Member{g.members[1], unformatted.members[0]} {
		_, _, err := m.JoinStep(JoinRequest{NodeID: 5})
		wantError(t, "JoinStep", err, ErrNotController)
		wantEqual(t, "heartbeat, successor", []any{m.Heartbeat(Heartbeat{}).Status, m.Successor() == nil},
			[]any{HeartbeatNotController, true})
	}
	progress := testkit.Must(m.DescribeQuorum()).Progress
	wantEqual(t, "contacts", []int64{progress[0].LastContactMillis, progress[1].LastContactMillis},
		[]int64{0, m.cfg.WallMillis()})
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
		wantError(t, c.kind.String(), follower.step(&raftpb.Message{Type: &c.kind, From: new(uint64(1)), Term: &c.term,
			Commit: new(uint64(2))}), c.want)
		wantEqual(t, "work", follower.hasWork(), false)
	}
	for _, c := range []struct {
		index            uint64
		reject, previous bool
	}{{3, false, true}, {4, false, false}, {3, true, false}} {
		leader := &controller{awaitingResponse: map[uint64]uint64{2: 5}}
		previous := leader.isFromPreviousNode(&raftpb.Message{From: new(uint64(2)), Index: &c.index, Reject: &c.reject})
		wantEqual(t, fmt.Sprint(c), []bool{previous, len(leader.awaitingResponse) == 1}, []bool{c.previous, c.previous})
	}
	for _, conf := range []*raftpb.ConfState{{Voters: []uint64{1}}, {Learners: []uint64{1}}, {}} {
		(&controller{id: 1}).addSelfToSnapshot(conf)
		wantEqual(t, "members of a snapshot", slices.Concat(conf.Voters, conf.Learners), []uint64{1})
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
	wantError(t, "a change beside an operation", c.proposeChange(VoterChange{addLearner, 5}), ErrNotController)
	wantError(t, "a change on a follower", q.cores[1].proposeChange(VoterChange{transferLeader, 2}), ErrNotController)
	q.settle()
	wantEqual(t, "towards a snapshot", []int{c.sinceSnapshotEntries, c.sinceSnapshotBytes},
		[]int{2, len(metadata.EncodeRecords(nil, records[:2]))})
	wantEqual(t, "new partitions", testkit.Must(c.decide(metadatatest.Records(records[1:]...),
		metadata.Env{})).newPartitions, 2)
	testkit.Check(t, c.proposeChange(VoterChange{addLearner, 5}))
	q.cut[raftID(5)] = true
	own, lost := q.settle()
	wantEqual(t, "own and lost entries", []int{own, lost}, []int{1, 0})
	for _, e := range []*raftpb.Entry{{Data: []byte{0xff}}, {Type: raftpb.EntryConfChange.Enum(), Data: []byte{0xff}},
		{Type: raftpb.EntryConfChangeV2.Enum()}, {Index: new(uint64(9)), Data: metadata.EncodeRecords(nil, records[:1])}} {
		if _, ok, err := c.apply(e); ok || err == nil {
			t.Errorf("the entry %v is applied", e)
		}
	}
}

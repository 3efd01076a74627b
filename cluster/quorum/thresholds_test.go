package quorum

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/metadata/metadatatest"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/vfs"
)

// flipsAt checks that a condition is false just before a value, and true from it on.
func flipsAt(t *testing.T, what string, at int64, holds func(int64) bool) {
	t.Helper()
	if before, then := holds(at-1), holds(at); before || !then {
		t.Errorf("%s: got %t at %d and %t at %d, want false and true", what, before, at-1, then, at)
	}
}

func TestLifecycle_ActsExactlyAtItsThresholds(t *testing.T) {
	refusal := metadata.NewAPIError(kerr.DuplicateBrokerRegistration, "taken")
	flipsAt(t, "the broker gives up registering", RegisterRejectedMillis, func(after int64) bool {
		l := NewLifecycle(2, 250, 2500)
		l.Registered(1, 0, refusal)
		l.Registered(1+after, 0, refusal)
		return l.Err() != nil
	})
	flipsAt(t, "the broker asks the next node for the controller", 1400, func(now int64) bool {
		l := aliveBroker(t)
		l.OnHeartbeatResponse(1300, l.Next(1300).Sent, 7, HeartbeatResponse{Status: HeartbeatNotController})
		return l.Next(now).Heartbeat != nil
	})
	flipsAt(t, "the broker registers at a new controller", 20, func(now int64) bool {
		l := NewLifecycle(2, 250, 2500)
		l.Registered(10, 0, ErrNoController)
		l.ControllerMoved(20)
		return l.Next(now).Register
	})
	flipsAt(t, "a response counts", 1050, func(sent int64) bool {
		l := aliveBroker(t)
		l.OnHeartbeatResponse(1100, sent, 7, HeartbeatResponse{Fenced: true})
		return !l.MayLead(1100)
	})
	flipsAt(t, "a registered broker drains", 0, func(epoch int64) bool {
		l := NewLifecycle(2, 250, 2500)
		l.Registered(10, epoch, nil)
		l.Stop(10)
		return l.Next(10).Heartbeat != nil && l.State() == BrokerDraining
	})
	flipsAt(t, "another's shutdown counts", 0, func(epoch int64) bool {
		l := aliveBroker(t)
		l.OnBrokerStopping(3, epoch) // before the metadata have it
		l.SetOtherBrokers(map[int32]int64{3: epoch})
		return l.AllOthersStopping()
	})
	flipsAt(t, "an unknown broker's shutdown is dropped", maxStopping, func(known int64) bool {
		l := aliveBroker(t)
		for id := range int32(known) {
			l.OnBrokerStopping(10+id, 1)
		}
		l.OnBrokerStopping(3, 5)
		l.SetOtherBrokers(map[int32]int64{3: 5})
		dropped := !l.AllOthersStopping()
		l.OnBrokerStopping(3, 5)
		return dropped && l.AllOthersStopping()
	})
}

func TestSupervisor_ActsExactlyAtItsThresholds(t *testing.T) {
	const start, session = 10_000, 2000
	img := metadatatest.Image(t, 3)
	with := func(cfg supervisorConfig) *supervisor {
		cfg.NodeID, cfg.SessionMillis = 1, session
		return newSupervisor(cfg, start, img)
	}
	beat := func(s *supervisor, after int64, id int32) HeartbeatResponse {
		s.advance(start + after/2)
		return s.heartbeat(start+after, img, Heartbeat{BrokerID: id, BrokerEpoch: 1})
	}
	flipsAt(t, "a heartbeat disproves an exit", lostGuardMillis, func(after int64) bool {
		return beat(with(supervisorConfig{Lost: []int32{2}}), after, 2).LeaseMillis > 0
	})
	flipsAt(t, "others are overdue", session/4+1, func(after int64) bool {
		return len(beat(with(supervisorConfig{}), after, 2).Overdue) == 2
	})

	for epoch, counts := range map[int64]bool{0: true, 1: true, 2: false} {
		s := with(supervisorConfig{Overdue: []OverdueBroker{{BrokerID: 9, BrokerEpoch: 1},
			{BrokerID: 3, BrokerEpoch: epoch, Millis: 900}}})
		overdue := beat(s, 0, 2).Overdue
		expect.Equal(t, fmt.Sprintf("an inherited report of epoch %d counts (overdue: %v)", epoch, overdue),
			len(overdue) == 1, counts)
	}
	for _, h := range []Heartbeat{{BrokerID: 9}, {BrokerID: 2, BrokerEpoch: 5}} {
		if a := with(supervisorConfig{}).heartbeat(start, img, h); !a.Fenced || a.Status == HeartbeatAccepted {
			t.Errorf("response to %+v: got %+v, want Fenced and an error status", h, a)
		}
	}

	flipsAt(t, "formatting is proposed again", proposalRetryMillis, func(after int64) bool {
		empty := &metadata.Image{}
		s := newSupervisor(supervisorConfig{Format: metadata.FormatCluster{}}, start, empty)
		first, _, _ := s.next(start, empty, Quorum{})
		second, _, wakeAt := s.next(start+after, empty, Quorum{})
		return first != nil && second != nil || wakeAt < start+after
	})
	flipsAt(t, "a fencing is proposed again", proposalRetryMillis, func(after int64) bool {
		s := with(supervisorConfig{Lost: []int32{2}})
		s.forBroker(img, img.Broker(2))
		s.advance(start + after)
		op, _ := s.forBroker(img, img.Broker(2))
		return op != nil
	})
	flipsAt(t, "an event is no longer recent", recentWindowMillis,
		func(at int64) bool { return recentTimes{0}.recent(at) == 0 })

	s := with(supervisorConfig{})
	for want, b := range map[slog.Level]*brokerSession{slog.LevelInfo: {drainFrom: 1}, slog.LevelWarn: {}} {
		level, _ := s.fenceReason(b)
		expect.Equal(t, fmt.Sprintf("log level for fencing a broker with drainFrom %d", b.drainFrom), level, want)
	}

	leading := metadatatest.Image(t, 2, metadatatest.TopicRecords("orders", 1, 1)...)
	s = newSupervisor(supervisorConfig{}, start, leading)
	expect.Equal(t, "drained for a broker that leads a partition", s.drained(leading, 1, s.brokers[1]), false)
}

func TestSessionBackoff_ActsExactlyAtItsThresholds(t *testing.T) {
	type change struct {
		at     int64
		broker int32
		fenced bool
	}
	premature := func(changes ...change) bool {
		b, img := newSessionBackoff(metadatatest.Static(t)), metadatatest.Image(t, 2)
		b.observe(0, img)
		for _, c := range changes {
			img, _ = metadatatest.Apply(t, img,
				metadata.BrokerRecord{BrokerInfo: metadata.BrokerInfo{ID: c.broker, Epoch: 1, Fenced: c.fenced}})
			b.observe(c.at, img)
		}
		return len(b.premature) > 0
	}
	const quick = quickReturnSessions * 2000
	flipsAt(t, "a return is late", quick+1, func(at int64) bool {
		return !premature(change{0, 1, true}, change{at, 1, false})
	})
	flipsAt(t, "two fencings are apart", quick+1, func(at int64) bool {
		return !premature(change{0, 1, true}, change{at, 2, true}, change{9 * quick, 2, false})
	})
}

func TestPeerTracker_ActsExactlyAtItsThresholds(t *testing.T) {
	const start = 10_000
	img, q := metadatatest.Image(t, 0), Quorum{LeaderID: 0, Voters: []int32{0, 1, 2}}
	afterExit := func() *peerTracker { // of the controller, seen by the second in line
		p := newPeerTracker(2)
		p.recordMessage(start, 0, true)
		p.onLost(start, ProcessExit{Node: 0}, img, q)
		return p
	}
	const turn = fastElectionDelayMillis + electionTurnMillis
	flipsAt(t, "a message disproves an exit", staleMessageMillis, func(after int64) bool {
		p := afterExit()
		p.recordMessage(start+after, 0, true)
		return !p.hasExited(0, img)
	})
	flipsAt(t, "a second report keeps the turn", turn, func(after int64) bool {
		p := afterExit()
		p.onLost(start+20, ProcessExit{Node: 0}, img, q)
		return p.Due(start+after, q, false).Campaign
	})
	flipsAt(t, "a slow vote delays the campaign", electionTurnMillis, func(took int64) bool {
		p := afterExit()
		p.voteStored(start, took)
		return p.Due(start, q, false).WakeAt == start+took+electionTurnMillis
	})
	forgets := func(after int64) bool {
		p := afterExit()
		p.Due(start+turn, q, false)
		return p.Due(start+after, q, false).Forget
	}
	flipsAt(t, "the leader is no longer forgotten", staleMessageMillis+1,
		func(after int64) bool { return !forgets(after) })
	flipsAt(t, "the leader is forgotten for the next attempt", turn+electionRetryMillis, forgets)
	flipsAt(t, "an exit is too old for a new controller", exitMemoryMillis, func(after int64) bool {
		silent, lost := afterExit().takeover(start+after, img)
		return len(lost) == 0 && slices.Equal(silent, []OverdueBroker{{BrokerID: 0, Millis: after}})
	})
}

func TestCriticalRack_IsTheLargestThatHoldsHalfOfTheVoters(t *testing.T) {
	for racks, want := range map[string]struct {
		rack  string
		count int
	}{"abc": {"", 0}, "aab": {"a", 2}, "bbaa": {"a", 2}, "ab": {"a", 1}, "abbb": {"b", 3}, "aabbc": {"", 0}} {
		var records []metadata.Record
		var voters []int32
		for id, rack := range racks {
			voters = append(voters, int32(id))
			records = append(records, metadata.BrokerRecord{BrokerInfo: metadata.BrokerInfo{ID: int32(id),
				Rack: new(string(rack))}})
		}
		img := metadatatest.Image(t, 0, records...)
		for range 20 { // in any order of a map
			rack, count := criticalRack(img, voters)
			expect.RequireEqual(t, "critical rack of "+racks, rack, want.rack)
			expect.RequireEqual(t, "voters in the critical rack of "+racks, count, want.count)
		}
	}
}

func TestMakeOdd_MovesTowardsTheWantedNumber(t *testing.T) {
	for wanted, want := range map[int]string{3: "demote true", 4: "add false", 5: "promote true"} {
		c := voterChoice{img: metadatatest.Image(t, 5), wanted: wanted, ready: []quorumMember{{id: 5, live: true}}}
		for id := range int32(4) {
			c.voters = append(c.voters, quorumMember{id: id + 1, live: true, self: id == 0})
		}
		change, ok := c.makeOdd(false)
		expect.Equal(t, fmt.Sprintf("kind and ok of the change from 4 to %d voters", wanted),
			fmt.Sprint(change.Kind, " ", ok), want)
	}
}

func TestController_SubmitsADecisionOnlyOnTheImageThatItWasMadeOn(t *testing.T) {
	decide := func(c *controller, name string) decision {
		return testkit.Must(c.decide(metadatatest.Records(metadatatest.TopicRecords(name, int(name[0]), 1)...),
			metadatatest.Env()))
	}
	for name, meanwhile := range map[string]func(*quorum){
		"another is in flight": func(q *quorum) { testkit.Check(t, q.cores[0].submit(decide(q.cores[0], "b"))) },
		"another is committed": func(q *quorum) { testkit.Check(t, q.cores[0].submit(decide(q.cores[0], "b"))); q.settle() },
		"another node leads":   func(q *quorum) { q.cores[0].transferLeadership(1); q.settle() },
	} {
		q := newQuorum(t, 3)
		q.lead(0)
		d := decide(q.cores[0], "a")
		meanwhile(q)
		expect.ErrorIs(t, "submitting a decision after "+name, q.cores[0].submit(d), ErrNotController)
	}
}

func TestController_MarksWritesWithANewTermOrVote(t *testing.T) {
	c := newQuorum(t, 3).cores[0]
	for _, step := range []struct {
		term, vote, commit uint64
		want               bool
	}{{1, 0, 0, true}, {1, 2, 0, true}, {1, 2, 1, false}, {2, 2, 1, true}} {
		w := c.writeOf(raft.Ready{HardState: &raftpb.HardState{Term: &step.term, Vote: &step.vote, Commit: &step.commit}})
		what := fmt.Sprintf("isVote for term %d, vote %d and commit %d", step.term, step.vote, step.commit)
		expect.Equal(t, what, w.isVote, step.want)
	}
}

func TestSnapshotDue_AfterEnoughEntriesOrBytes(t *testing.T) {
	flipsAt(t, "a snapshot is due by entries", 5, func(n int64) bool {
		return (&controller{SnapshotEntries: 5, sinceSnapshotEntries: int(n)}).snapshotDue()
	})
	for last, due := range map[int]int64{0: minSnapshotBytes, 2 * minSnapshotBytes: 2 * minSnapshotBytes} {
		flipsAt(t, fmt.Sprintf("a snapshot is due by bytes after one of %d", last), due, func(n int64) bool {
			return (&controller{SnapshotEntries: 5, lastSnapshotBytes: last, sinceSnapshotBytes: int(n)}).snapshotDue()
		})
	}
}

func TestNeverWritten_NeedsAZeroHeaderOrAZeroSector(t *testing.T) {
	zeroed := func(from, to int) []byte {
		b := bytes.Repeat([]byte{1}, 3*sectorBytes)
		clear(b[from:to])
		return b
	}
	flipsAt(t, "neverWritten with a zero header", batch.HeaderSize, func(n int64) bool {
		return neverWritten(zeroed(100, 100+int(n)), 100, 999)
	})
	flipsAt(t, "neverWritten with zeros to a sector's end", 20, func(n int64) bool {
		return neverWritten(zeroed(sectorBytes-20, sectorBytes-20+int(n)), sectorBytes-20, 999)
	})
	flipsAt(t, "neverWritten with a zero offset and length across sectors", batch.Overhead, func(n int64) bool {
		return neverWritten(zeroed(sectorBytes-2, sectorBytes-2+int(n)), sectorBytes-2, 999)
	})
	flipsAt(t, "neverWritten with a later zero sector", 3*sectorBytes, func(to int64) bool {
		return neverWritten(zeroed(2*sectorBytes, 3*sectorBytes), 100, int(to))
	})
}

func TestMetadataLog_RejectsAnUnusableQuorumStateOfAVoterAmongOthers(t *testing.T) {
	const dir = "/data/" + MetadataTopic + "-0"
	for contents, valid := range map[string]bool{`{"version":1,"term":1,"voters":[1,2]}`: true,
		`{"version":2,"term":1,"voters":[1,2]}`: false, `{"version":1,"term":1}`: false, `{`: false} {
		for _, entry := range [][]byte{registration(1), []byte("no records")} {
			fs := vfs.NewMem(vfs.MemOptions{})
			s := openStored(t, fs, true)
			s.append(registration(0))
			s.append(entry)
			testkit.Check(t, errors.Join(s.Close(), vfs.ReplaceFile(fs, dir, QuorumStateFile, []byte(contents))))
			_, _, err := openMetadataLog(fs, dir, 1, nil, false, true, func() int64 { return 1 }, slog.New(slog.DiscardHandler))
			what := fmt.Sprintf("errVoteLost with the state %s and the entry %q (error: %v)", contents, entry, err)
			expect.Equal(t, what, errors.Is(err, errVoteLost), !valid)
		}
	}
}

func TestMetadataLog_SyncsOnlyWhatIsNew(t *testing.T) {
	fs := vfs.NewMem(vfs.MemOptions{})
	s := openStored(t, fs, true)
	s.vote(1, 1)
	s.append(registration(0))
	testkit.Check(t, s.Write(&logWrite{changed: 1}))

	before := fs.Ops()
	s.vote(1, 1)
	testkit.Check(t, s.Write(&logWrite{changed: 1}))
	expect.Equal(t, "file operations of the repeated writes", fs.Ops()-before, 0)
	expect.Equal(t, "stored commit index", s.stored.Committed, 1)
}

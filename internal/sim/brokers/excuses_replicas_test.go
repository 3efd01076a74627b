package brokers

import (
	"fmt"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/scrub"
	"github.com/kbroker/kbroker/internal/sim/history"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
)

// scene is a healthy world, with the leader and one follower of firstLog.
type scene struct {
	*world
	t                *testing.T
	tp               storage.TopicPartition
	leads, follows   *life
	leading, replica *hostedReplica
}

// newScene runs a world until all replicas of firstLog know that all of its batches are committed.
func newScene(t *testing.T) scene {
	t.Helper()
	tp := firstLog()
	w := healthyWorld(t, Config{}, func(w *world) bool {
		isBehind := func(n *node) bool {
			return w.replicaOn(n.id, tp).highWatermark < w.leader(tp).replicas[tp].p.LogEndOffset()
		}
		return hasCommitted(w) && w.committedEnd[tp] > 10 && !slices.ContainsFunc(w.nodes, isBehind)
	})
	leads, follows := w.leader(tp), w.follower(tp)
	return scene{w, t, tp, leads, follows, leads.replicas[tp], follows.replicas[tp]}
}

// expectBroken checks whether a call finds that an invariant is broken.
func (s scene) expectBroken(what, invariant string, want bool, check func()) {
	s.t.Helper()
	s.Violations = nil
	check()
	got := slices.ContainsFunc(s.Violations, func(v history.Violation) bool { return v.Invariant == invariant })
	expect.Equal(s.t, fmt.Sprintf("whether %s breaks %q (%v)", what, invariant, s.Violations), got, want)
}

// loseTail takes the last batch from the follower.
func (s scene) loseTail() {
	testkit.Check(s.t, s.replica.log().TruncateTo(s.replica.p.LogEndOffset()-1))
}

// changed returns an image with a change of the partition.
func (s scene) changed(img *metadata.Image, change func(*metadata.PartitionInfo)) *metadata.Image {
	next := *img.Partition(s.tp.Topic, s.tp.Partition)
	change(&next)
	next.PartitionEpoch++
	after, _, err := img.Apply(img.Index+1,
		[]metadata.Record{metadata.PartitionRecord{TopicID: s.replica.p.TopicID(), PartitionInfo: next}})
	testkit.Check(s.t, err)
	return after
}

// electFollower returns the check of an unclean election that the follower wins, after the ISR and ELR were these.
func (s scene) electFollower(isr, elr []int32) (check func()) {
	before := s.changed(s.newest, func(p *metadata.PartitionInfo) { p.Leader, p.ISR, p.ELR = -1, isr, elr })
	after := s.changed(before, func(p *metadata.PartitionInfo) {
		p.Leader, p.ISR, p.ELR, p.Recovering = s.follows.n.id, []int32{s.follows.n.id}, nil, true
		p.LeaderEpoch++
	})
	return func() { s.checkElection(s.tp, before, after) }
}

func TestExcuse_permitsUncleanElection_none_that_nobody_has_asked_for(t *testing.T) {
	s := newScene(t)
	s.leads.n.uncleanRequests = []storage.TopicPartition{table}
	s.expectBroken("an election without a request", "Needless loss", true, s.electFollower(nil, nil))
	s.stats.Damages++
	s.expectBroken("one that may overrule a conflict", "Needless loss", false, s.electFollower(nil, nil))
	expect.Equal(t, "whether those excuse a loss", s.losses[s.tp] != nil, false)

	s.leads.n.uncleanRequests = []storage.TopicPartition{s.tp}
	s.expectBroken("a requested election", "Needless loss", false, s.electFollower(nil, nil))
	expect.Equal(t, "whether that excuses a loss", s.losses[s.tp] != nil, true)
}

func TestExcuse_passedOver_no_running_member_of_the_ISR_or_ELR(t *testing.T) {
	s := newScene(t)
	s.stats.Damages++
	running := []int32{s.leads.n.id}
	s.expectBroken("a running member of the ISR", "Needless loss", true, s.electFollower(running, nil))
	s.expectBroken("a running member of the ELR", "Needless loss", true, s.electFollower(nil, running))
	s.damaged = s.leads.n
	s.expectBroken("a damaged member", "Needless loss", false, s.electFollower(running, nil))
}

func TestExcuse_mustBeCompared_no_longer_log_that_the_controller_knows_of(t *testing.T) {
	s := newScene(t)
	s.stats.Damages++
	delivered := deliveredReport{s.leading.epoch, s.leads.member.q.Quorum().LeaderEpoch}
	s.leading.reported = delivered
	s.expectBroken("an equal log", "Needless loss", false, s.electFollower(nil, nil))
	s.loseTail()
	s.expectBroken("a longer log", "Needless loss", true, s.electFollower(nil, nil))
	s.leading.reported.term--
	s.expectBroken("one that only an earlier controller knew", "Needless loss", false, s.electFollower(nil, nil))
	s.cfg.swarm.uncleanElections, s.cfg.swarm.automaticElections = true, true
	s.expectBroken("the same in an automatic election", "Needless loss", true, s.electFollower(nil, nil))
}

func TestExcuse_isUndamaged_only_the_damaged_broker_and_the_partition_of_a_script(t *testing.T) {
	s := newScene(t)
	s.loseTail()
	check := func() { s.checkEligibleReplicas(s.tp) }
	s.damaged, s.removed.tp = s.leads.n, table
	s.expectBroken("a lost tail beside other damage", "In sync", true, check)
	s.damaged = s.follows.n
	s.expectBroken("a lost tail on the damaged broker", "In sync", false, check)
	s.damaged, s.removed.tp = nil, s.tp
	s.expectBroken("a lost tail after a script", "In sync", false, check)
}

func TestExcuse_checkOnAllISR_only_a_follower_that_knows_of_its_removal(t *testing.T) {
	s := newScene(t)
	last := s.committed[s.tp][s.committedEnd[s.tp]-1]
	s.loseTail()
	check := func() { s.checkOnAllISR(s.leads, s.leading, last) }
	s.follows.img = s.changed(s.follows.img, func(p *metadata.PartitionInfo) { p.LeaderEpoch++ })
	s.expectBroken("a missing record in a later epoch", "In sync", true, check)
	s.follows.img = s.changed(s.follows.img, func(p *metadata.PartitionInfo) { p.ISR = []int32{s.leads.n.id} })
	s.expectBroken("a missing record after a removal", "In sync", false, check)
}

func TestExcuse_inCurrentHistory_ends_once_a_replica_has_followed_the_winner(t *testing.T) {
	s := newScene(t)
	s.losses[s.tp] = &permittedLoss{epoch: s.replica.epoch + 1, measured: true}
	s.loseTail()
	check := func() { s.checkEligibleReplicas(s.tp) }
	s.expectBroken("a shorter log of the old history", "In sync", false, check)
	s.follows.n.agreed[s.tp]++
	s.expectBroken("a shorter log of the new history", "In sync", true, check)
}

func TestExcuse_forfeit_no_record_of_an_intact_winner(t *testing.T) {
	for name, c := range map[string]struct {
		prepare   func(scene)
		forfeited bool
	}{
		"is intact":                 {func(scene) {}, false},
		"is beside a damaged one":   {func(s scene) { s.damaged = s.follows.n }, false},
		"is damaged":                {func(s scene) { s.damaged = s.leads.n }, true},
		"has missed an election":    {missElection, false},
		"has also missed trimmings": {func(s scene) { missElection(s); s.cfg.Retention = true }, true},
	} {
		t.Run(name, func(t *testing.T) {
			s := newScene(t)
			c.prepare(s)
			s.permitLoss(s.tp, s.leading.epoch)
			s.leads.measureLoss(s.leading)
			expect.RequireEqual(t, "whether the loss is measured", s.losses[s.tp].measured, true)
			expect.Equal(t, "whether earlier records are excused", s.uncheckedBelow(s.tp) > 0, c.forfeited)
		})
	}
}

// missElection adds an earlier unclean election, whose winner the leader has never followed.
func missElection(s scene) {
	s.losses[s.tp] = &permittedLoss{epoch: -1, cuts: []cut{{Truncation: &history.Truncation{}, epoch: 1}}}
}

func TestExcuse_excuseTransactionsInTail_only_one_whose_marker_is_dropped(t *testing.T) {
	s := newScene(t)
	const open = 777
	first := s.leading.p.LogEndOffset()
	b := batch.NewBuilder().SetProducer(open, 0, 0).SetTransactional().Append(wallMillis, nil, nil)
	parsed := testkit.Must(batch.Parse(b.Build()))
	testkit.Must(s.leading.log().AppendAsLeader(storage.LeaderAppend{NowMillis: wallMillis, Batch: parsed}))
	excused := func(from, producer int64) []int64 {
		clear(s.History.MarkerLost)
		s.markers[s.tp] = []record{{offset: s.leading.p.LogEndOffset(), producer: producer}}
		s.excuseTransactionsInTail(s.leading, cut{Truncation: &history.Truncation{From: from}, epoch: s.leading.epoch + 1})
		return offsetsOf(s.History.MarkerLost)
	}
	expect.Equal(t, "with its marker", excused(first, open), []int64{first})
	expect.Equal(t, "with another producer's marker", excused(first, open+1), nil)
	expect.Equal(t, "in front of the tail", excused(first+1, open), nil)
}

func TestExcuse_mayKeepCompactedTransaction_only_a_follower_below_the_unchecked_offset(t *testing.T) {
	s := newScene(t)
	_, _, lastStable := s.replica.p.Offsets()
	s.losses[s.tp] = &permittedLoss{uncheckedBelow: lastStable + 1}
	expect.Equal(t, "without compaction", s.mayKeepCompactedTransaction(s.replica), false)
	s.cfg.Compaction = true
	expect.Equal(t, "a follower", s.mayKeepCompactedTransaction(s.replica), true)
	expect.Equal(t, "the leader", s.mayKeepCompactedTransaction(s.leading), false)
	s.losses[s.tp].uncheckedBelow = lastStable
	expect.Equal(t, "a transaction at a checked offset", s.mayKeepCompactedTransaction(s.replica), false)
}

func TestExcuse_hasSkippedMarker_no_replica_that_serves_consumers(t *testing.T) {
	s := newScene(t)
	s.losses[s.tp] = &permittedLoss{forfeited: true}
	s.WithLoss[s.tp], s.givenUp[s.tp] = true, offsets(0, s.committedEnd[s.tp])
	expect.Equal(t, "the leader", s.hasSkippedMarker(s.leading), false)
	expect.Equal(t, "a follower that serves them", s.hasSkippedMarker(s.replica), false)
}

func TestExcuse_hadOnlyCopy_no_record_that_is_committed_or_fetched(t *testing.T) {
	s := newScene(t)
	end := s.leading.p.LogEndOffset()
	expect.Equal(t, "an intact leader", s.leads.hadOnlyCopy(s.leading, end), false)
	s.damaged = s.leads.n
	expect.Equal(t, "a record that only it had", s.leads.hadOnlyCopy(s.leading, end), true)
	expect.Equal(t, "a committed record", s.leads.hadOnlyCopy(s.leading, end-1), false)
	s.expectBroken("giving that up", "Lost write", true, func() { s.leads.checkLoss(s.leading, offsets(end-1, end)) })
	s.follows.Die(false)
	s.follows.onExit()
	expect.Equal(t, "a record that a stopped follower may have", s.leads.hadOnlyCopy(s.leading, end), false)
}

func TestExcuse_endsInLostBatch_only_the_producer_of_that_batch(t *testing.T) {
	s := newScene(t)
	id := s.committed[s.tp][0].producer
	last := s.leading.log().LastOffsetOf(id)
	s.unreplicated[s.tp] = offsets(last+1, last+2)
	expect.Equal(t, "another batch is lost", s.endsInLostBatch(s.leading, id), false)
	s.unreplicated[s.tp] = offsets(last, last+1)
	expect.Equal(t, "its last batch is lost", s.endsInLostBatch(s.leading, id), true)
}

func TestExcuse_acceptedLosses_only_the_holes_of_a_damaged_winner(t *testing.T) {
	s := newScene(t)
	const firstByteOfChecksum = 17
	overwrite(t, s.leads.n, s.tp, firstByteOfChecksum, 0xde, 0xad, 0xbe, 0xef)
	s.stats.Damages++
	testkit.Check(t, s.leading.log().Verify(storage.VerifyRequest{VerifiedBeforeMillis: 2 * wallMillis}))
	s.Healing = true
	accepted := func(failure error) bool {
		return len(s.leads.acceptedLosses([]scrub.Damage{{Partition: s.tp.String(), Error: failure.Error()}})) > 0
	}
	expect.Equal(t, "without an election", accepted(scrub.ErrNoCopy), false)
	s.losses[s.tp] = &permittedLoss{forfeited: true}
	expect.Equal(t, "without a copy", accepted(scrub.ErrNoCopy), true)
	expect.Equal(t, "with a copy that hasn't responded", accepted(errUnreachable), false)
}

func TestExcuse_a_high_watermark_falls_only_across_what_compaction_has_removed(t *testing.T) {
	s := newScene(t)
	s.cfg.Compaction = true
	k, end := s.follows.fetchers[s.leads.n.id], s.replica.highWatermark
	s.follows.forgetGapBelowHighWatermark(s.tp)
	expect.Equal(t, "the high watermark behind a record", s.replica.highWatermark, end)
	expect.Equal(t, "whether the leader may lack the epoch of a record", k.mayLackEpochAt(s.replica, end-1), false)
	expect.Equal(t, "whether a complete copy may miss a marker", k.maySeemToMissMarker(s.replica, end), false)
	s.deletionsRemovedBelow[s.tp] = 1
	expect.Equal(t, "the same once a marker may be removed", k.maySeemToMissMarker(s.replica, end), true)
}

func TestExcuse_mustKeepBelow_only_from_the_first_gap_of_a_longer_log_after_an_election_with_damage(t *testing.T) {
	s := newScene(t)
	log, before := s.replica.log(), s.follows.img
	gap := log.LogEndOffset()
	for _, offset := range []int64{gap + 1, gap + 2} {
		b := batch.NewBuilder().SetBaseOffset(offset).SetLeaderEpoch(log.LatestEpoch())
		b.Append(s.follows.n.wall(), nil, nil)
		testkit.Must(log.AppendAsFollower(s.follows.n.wall(), b.Build()))
	}
	elected := s.changed(s.changed(before, func(p *metadata.PartitionInfo) { p.Leader, p.ISR = -1, nil }),
		func(p *metadata.PartitionInfo) {
			p.Leader, p.ISR, p.Recovering = s.leads.n.id, []int32{s.leads.n.id}, true
			p.LeaderEpoch++
		})

	for name, c := range map[string]struct {
		change func()
		want   int64
	}{
		"all conditions":         {func() {}, gap},
		"no unclean election":    {func() { s.follows.img = before }, gap + 2},
		"no damage":              {func() { s.stats.Damages = 0 }, gap + 2},
		"no compaction":          {func() { s.follows.n.supersededUpTo[s.tp] = 0 }, gap + 2},
		"only committed records": {func() { s.committedEnd[s.tp]++ }, gap + 3},
	} {
		s.follows.img, s.stats.Damages, s.committedEnd[s.tp] = elected, 1, gap+2
		s.follows.n.supersededUpTo[s.tp] = gap + 2
		c.change()
		expect.Equal(t, "what must be kept with "+name, s.follows.mustKeepBelow(s.replica), c.want)
	}
}

func TestExcuse_checkRestartedCopy_only_after_a_storage_fault(t *testing.T) {
	s := newScene(t)
	check := func() {
		s.replica.copiedCleaned = 1
		s.follows.fetchers[s.leads.n.id].checkRestartedCopy(s.tp)
	}
	s.expectBroken("a needless copy", "Progress", true, check)
	s.stats.PowerCuts++
	s.expectBroken("a copy after a power failure", "Progress", false, check)
}

func TestExcuse_trackRestart_no_follower_that_has_kept_its_records(t *testing.T) {
	s := newScene(t)
	s.cfg.Retention = true
	testkit.Check(t, s.replica.log().AdvanceLogStart(2))
	s.trackRestart(s.replica.p, 2)
	expect.Equal(t, "what is forgotten after a deletion", s.History.Forgotten[s.tp.String()], 0)
	s.trackRestart(s.replica.p, 1)
	expect.Equal(t, "what is forgotten after skipping a record", s.History.Forgotten[s.tp.String()], 2)
}

func TestExcuse_checkLogStart_only_what_a_leader_has_deleted(t *testing.T) {
	s := newScene(t)
	testkit.Check(t, s.replica.log().AdvanceLogStart(2))
	for expired, broken := range map[int64]bool{1: true, 2: false} {
		s.Expired[s.tp] = expired
		s.expectBroken(fmt.Sprint("a deletion below ", expired), "Evidence", broken,
			func() { s.follows.checkLogStart(s.replica) })
	}
}

func TestExcuse_checkEpochs_only_after_damage(t *testing.T) {
	s := newScene(t)
	first := testkit.Must(s.replica.log().Read(0, s.replica.p.LogEndOffset(), 1, true))
	first.Release()
	testkit.Check(t, s.replica.log().TruncateTo(first.Next))
	overwrite(t, s.follows.n, s.tp, leaderEpochAt, 0, 0, 0, 9)
	check := func() { s.follows.checkEpochs(s.replica) }
	s.stats.PowerCuts++
	s.expectBroken("a wrong epoch after a power failure", "Leader epochs", true, check)
	s.stats.Damages++
	s.expectBroken("a wrong epoch after damage", "Leader epochs", false, check)
}

func TestExcuse_mayAlarm_only_after_a_storage_fault_or_within_an_expected_call(t *testing.T) {
	s := newScene(t)
	alarm := func() { s.follows.alarm("has lost records") }
	s.stats.Kills++
	s.expectBroken("an expected alarm", "No false alarm", false, func() { s.follows.expectAlarmIf(true, alarm) })
	s.expectBroken("the next alarm", "No false alarm", true, alarm)
	s.stats.FullDisks++
	s.expectBroken("an alarm after a full disk", "No false alarm", false, alarm)
}

func TestExcuse_maySetAside_only_a_whole_log_after_a_crash(t *testing.T) {
	s := newScene(t)
	s.follows.crashed = false
	expect.Equal(t, "the whole log without a crash", s.follows.maySetAside(s.replica.log(), 0), false)
	s.follows.crashed = true
	expect.Equal(t, "the whole log", s.follows.maySetAside(s.replica.log(), 0), true)
	expect.Equal(t, "its tail", s.follows.maySetAside(s.replica.log(), 1), false)
}

func TestExcuse_movesUncomparedReplica_none_without_such_an_election(t *testing.T) {
	s := newScene(t)
	change := metadata.PartitionChange{Topic: s.newest.Topic(topicName),
		Old: &metadata.PartitionInfo{Replicas: []int32{s.follows.n.id}}, New: &metadata.PartitionInfo{}}
	expect.Equal(t, "an out-of-sync replica that moves", s.follows.movesUncomparedReplica(change), false)
}

// The only in-sync replica restarts and is elected alone. Anything else is no reason to skip the comparison.
func TestExcuse_checkUncompared_only_after_a_restart_of_the_only_in_sync_replica(t *testing.T) {
	s := newScene(t)
	id, topic := s.leads.n.id, s.replica.p.TopicID()
	env := metadata.Env{Static: s.static, Observed: &metadata.Observations{}}
	alone := s.changed(s.newest, func(p *metadata.PartitionInfo) {
		p.Leader, p.ISR, p.LastKnownELR = -1, nil, []int32{id}
	})
	for _, other := range s.nodes {
		if other.id != id {
			alone = applied(t, alone, metadata.UnregisterBroker{BrokerID: other.id}, env)
		}
	}
	report := metadata.ReportLogs{BrokerID: id, BrokerEpoch: s.leads.ownEpoch,
		Logs: []metadata.LogReport{{TopicID: topic, LeaderEpoch: alone.Partition(topicName, 0).LeaderEpoch}}}
	env.Observed.Record(alone, report)
	elected := applied(t, alone, report, env)

	s.expectBroken("no restart", "No false alarm", true, func() { s.checkUncompared(s.tp, alone, elected) })
	s.leads.n.lives++
	s.expectBroken("a restart", "No false alarm", false, func() { s.checkUncompared(s.tp, alone, elected) })
	s.expectBroken("a full ISR", "No false alarm", true, func() { s.checkUncompared(s.tp, s.newest, elected) })
}

func applied(t *testing.T, img *metadata.Image, op metadata.Operation, env metadata.Env) *metadata.Image {
	t.Helper()
	after, _, err := img.Apply(img.Index+1, testkit.Must(op.Decide(img, env)).Records)
	testkit.Check(t, err)
	return after
}

func TestExcuse_onConflict_only_on_the_damaged_broker(t *testing.T) {
	s := newScene(t)
	s.damaged = s.leads.n
	s.expectBroken("a conflict with a damaged leader", "In sync", true, s.follows.onConflict)
	s.damaged = s.follows.n
	s.expectBroken("a conflict of a damaged follower", "In sync", false, s.follows.onConflict)
}

func TestExcuse_checkJoins_only_a_fetch_without_a_broker_epoch(t *testing.T) {
	s := newScene(t)
	before := s.changed(s.newest, func(p *metadata.PartitionInfo) { p.ISR = []int32{s.leads.n.id} })
	after := s.changed(before, func(p *metadata.PartitionInfo) { p.ISR = []int32{s.leads.n.id, s.follows.n.id} })
	for _, withoutEpoch := range []bool{false, true} {
		s.fetches[followership{leadership{s.tp, s.leading.epoch}, s.follows.n.id}] = seenFetches{withoutEpoch: withoutEpoch}
		s.expectBroken(fmt.Sprint("an old fetch, withoutEpoch ", withoutEpoch), "In sync", !withoutEpoch,
			func() { s.checkJoins(s.tp, before, after) })
	}
}

func TestExcuse_mustProgress_no_partition_with_enough_healthy_replicas(t *testing.T) {
	s := newScene(t)
	s.follows.n.broken = isolated
	expect.Equal(t, "with one broken node", s.mustProgress(s.tp), true)
	s.damaged = s.leads.n
	expect.Equal(t, "with a damaged one too", s.mustProgress(s.tp), false)
}

func TestExcuse_fetched_hides_no_offset_of_the_latest_leader_above_a_deletion(t *testing.T) {
	s := newScene(t)
	recorded := func(l *life, logStart, lastStable int64) (marks [][2]int64) {
		s.History.Marks = nil
		l.fetched(s.tp, &kmsg.FetchResponseTopicPartition{LogStartOffset: logStart, LastStableOffset: lastStable,
			PreferredReadReplica: -1})
		for _, m := range s.History.Marks {
			marks = append(marks, [2]int64{m.LogStart, m.LastStable})
		}
		return marks
	}
	s.Expired[s.tp] = 2
	expect.Equal(t, "offsets above the deletion", recorded(s.leads, 2, 3), [][2]int64{{2, 3}})
	expect.Equal(t, "offsets within it", recorded(s.leads, 1, 2), [][2]int64{{-1, -1}})
	expect.Equal(t, "a follower's offsets", recorded(s.follows, 2, 3), nil)
}

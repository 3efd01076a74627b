package metadata

import (
	"slices"

	"github.com/kbroker/kbroker/internal/config"
)

// fault names the event that a rule exists for.
type fault string

const (
	faultCrash        fault = "crash or shutdown"
	faultPowerLoss    fault = "power loss"
	faultFlippedBits  fault = "flipped bits"
	faultFullDisk     fault = "full disk"
	faultLostDisk     fault = "lost or replaced disk"
	faultOldSnapshot  fault = "old snapshot of one broker"
	faultDeletedFiles fault = "files deleted by hand"
)

// electionRules decide who leads a partition. The first rule that chooses a leader wins.
var electionRules = []struct {
	name   string
	fault  fault
	choose func(*election) choice
}{
	{"an eligible replica", faultCrash, (*election).healthyEligible},
	{"an eligible replica with a damaged log", faultFlippedBits, (*election).eligibleWithSpace},
	{"an eligible replica without free space", faultFullDisk, (*election).anyEligible},
	{"the last leader, if no log can be compared", faultCrash, (*election).lastLeader},
	{"the most complete log, once enough are compared", faultPowerLoss, (*election).winnerOfComparison},
	{"the only in-sync replica", faultCrash, (*election).onlyInSync},
	{"unclean: the most complete running log", faultLostDisk, (*election).uncleanMostComplete},
	{"unclean: any running replica", faultLostDisk, (*election).uncleanAny},
}

// offlineRules explain why no election rule has chosen a leader. The first rule that names brokers applies, and they
// replace BROKERS in its texts.
var offlineRules = []struct {
	fault         fault
	brokers       func(*election) []int32
	cause, remedy string
	// passes is set if waiting is enough, so that no unclean election is suggested.
	passes bool
}{
	{fault: faultCrash, brokers: (*election).stoppedCandidates,
		cause: "the latest records may be only on BROKERS, which the controller cannot reach", remedy: "start BROKERS"},
	{fault: faultCrash, brokers: (*election).recovering, passes: true,
		cause: "the logs on BROKERS are still being opened", remedy: "wait for the recovery to finish"},
	{fault: faultFullDisk, brokers: (*election).postponed,
		cause:  "BROKERS cannot open the log for lack of disk space or file descriptors",
		remedy: "free disk space on BROKERS, or raise the limit of open files"},
	{fault: faultLostDisk, brokers: (*election).unreadableCandidates,
		cause: "the log or its data directory on BROKERS is unreadable", remedy: "repair the disk and restart BROKERS"},
	{fault: faultDeletedFiles, brokers: (*election).stoppedBesideDamage,
		cause: "the last in-sync log has holes, and BROKERS may have the missing records", remedy: "start BROKERS"},
	{fault: faultOldSnapshot, brokers: (*election).stoppedOnRequest,
		cause: config.StopOnDataLoss + " requires a comparison with the log on BROKERS", remedy: "start BROKERS"},
	{fault: faultLostDisk, brokers: (*election).stopped,
		cause: "no running replica is known to have all records", remedy: "start BROKERS"},
	{fault: faultLostDisk, brokers: (*election).replicas,
		cause:  "no replica on BROKERS is known to have all records, because a disk was lost or replaced",
		remedy: "if the disk is only unmounted, mount it and restart its broker"},
}

// exclusionRules decide which logs can't be the most complete one, however long they are. Each rule sees the logs that
// the rules before it have left.
var exclusionRules = []struct {
	name     string
	fault    fault
	excludes func(e *elections, log comparedLog, logs []comparedLog) bool
}{
	{"a leader has replaced its end", faultOldSnapshot, (*elections).superseded},
	{"more credible logs contradict its last epoch", faultOldSnapshot, (*elections).endsInAbandonedEpoch},
	{"it was emptied before an unclean election", faultOldSnapshot, (*elections).emptiedInAbandonedHistory},
	{"it never learned of commits that retention has deleted", faultCrash, (*elections).behindEmptiedCandidate},
	{"only its last epoch speaks for it", faultFlippedBits, (*elections).hasFalseEpoch},
	{"the longest log has holes, and a candidate has none", faultDeletedFiles, (*elections).yieldsToIntactCandidate},
}

// election is the choice of one partition's leader. next is the partition's proposed state.
type election struct {
	*elections
	old, next  *PartitionInfo
	kind       electionKind
	comparison *comparison // nil until a rule needs it
}

// choice is the outcome of an election.
type choice struct {
	leader int32
	// unclean is set if the leader may be missing committed records.
	unclean bool
	// inSync are the other replicas that are known to have the same records as the leader.
	inSync []int32
	// uncompared is set if the leader's log couldn't be compared with enough others.
	uncompared UncomparedEpochs
}

func nobody() choice { return choice{leader: noBroker} }

// decide applies the electionRules.
func (e *election) decide() choice {
	for _, rule := range electionRules {
		if chosen := rule.choose(e); chosen.leader != noBroker {
			return chosen
		}
	}
	return nobody()
}

// mostComplete applies the exclusionRules, and returns the best remaining log. There must be at least one log.
func (e *elections) mostComplete(logs []comparedLog) comparedLog {
	for _, rule := range exclusionRules {
		logs = slices.DeleteFunc(slices.Clone(logs), func(l comparedLog) bool { return rule.excludes(e, l, logs) })
	}
	return e.best(logs)
}

// compared returns the comparison of the partition's logs. It is empty for an only replica, which reports nothing.
func (e *election) compared() comparison {
	if len(e.next.Replicas) < 2 {
		return comparison{}
	}
	if e.comparison == nil {
		e.comparison = new(e.compareLogs(e.old, e.next))
	}
	return *e.comparison
}

// candidates returns the replicas that had all committed records when they last ran.
func (e *election) candidates() []int32 {
	return unionIDs(unionIDs(e.next.ISR, e.next.ELR), e.next.LastKnownELR)
}

func (e *election) healthyEligible() choice {
	return e.pick(func(id int32) bool { return e.mayLeadWithSpace(e.next, id) && !e.damaged(id) })
}

func (e *election) eligibleWithSpace() choice {
	return e.pick(func(id int32) bool { return e.mayLeadWithSpace(e.next, id) })
}

func (e *election) anyEligible() choice {
	return e.pick(func(id int32) bool { return e.mayLead(e.next, id) })
}

// pick chooses among equally good replicas: the preferred one on request, then the current leader, then the first.
func (e *election) pick(ok func(int32) bool) choice {
	switch {
	case e.kind == electPreferred && ok(e.next.Replicas[0]):
		return choice{leader: e.next.Replicas[0]}
	case ok(e.old.Leader):
		return choice{leader: e.old.Leader}
	}
	return choice{leader: firstID(e.next.Replicas, ok)}
}

// lastLeader applies if the last leader is the only replica, or runs a version that doesn't report its logs.
func (e *election) lastLeader() choice {
	p, c := e.next, e.compared()
	onlyLastKnown := len(p.ISR)+len(p.ELR) == 0 && len(p.LastKnownELR) > 0
	if !e.elrEnabled || !onlyLastKnown || len(c.awaited) > 0 {
		return nobody()
	}

	last := p.LastKnownELR[0]
	cannotReport := len(p.Replicas) == 1 || e.env.Observed.older(last)
	if !cannotReport || !e.present(p, last) {
		return nobody()
	}

	// If enough other candidates have reported their logs, the rules that compare logs decide.
	enough := 1
	if c.disputed { // one readable candidate may be just the follower that started the dispute
		enough = 2
	}
	if c.readableCandidates() >= enough {
		return nobody()
	}
	return choice{leader: last, unclean: true}
}

func (e *election) winnerOfComparison() choice {
	c := e.compared()
	if !c.conclusive() || c.needsThirdLog(e.mostComplete(c.logs)) {
		return nobody()
	}
	return e.chooseMostComplete(c)
}

// onlyInSync doesn't wait for brokers that are down, like Kafka. A running replica with more records still wins.
func (e *election) onlyInSync() choice {
	if len(e.candidates()) != 1 || e.stopOnLoss {
		return nobody()
	}
	c := e.compared()
	intact := slices.ContainsFunc(c.logs, func(l comparedLog) bool { return l.candidate && !l.Damaged })
	if !intact || len(c.awaited) > 0 {
		return nobody()
	}

	chosen := e.chooseMostComplete(c)
	chosen.uncompared = UncomparedEpochs{From: e.mostComplete(c.logs).LastEpoch, Before: e.old.LeaderEpoch + 1}
	return chosen
}

// mayBeUnclean reports whether an operator or the topic's config allows an unclean election now.
func (e *election) mayBeUnclean() bool {
	automatic := e.kind == electAny && e.unclean && len(e.compared().awaited) == 0
	requested := e.kind == electUnclean && len(e.unheard(e.next)) == 0
	return requested || automatic
}

func (e *election) uncleanMostComplete() choice {
	logs := e.compared().logs
	if !e.mayBeUnclean() || len(logs) == 0 {
		return nobody()
	}
	return choice{leader: e.mostComplete(logs).broker, unclean: true}
}

func (e *election) uncleanAny() choice {
	if !e.mayBeUnclean() {
		return nobody()
	}
	p := e.next
	// Replicas that a reassignment is adding come last, because they may have no records yet.
	order := slices.Concat(p.ELR, p.LastKnownELR, p.originalReplicas(), p.Replicas)
	return choice{leader: firstID(order, func(id int32) bool { return e.present(p, id) }), unclean: true}
}

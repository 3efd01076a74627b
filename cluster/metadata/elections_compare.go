package metadata

import (
	"cmp"
	"slices"
)

// This file compares the logs of a partition whose in-sync replicas were all down, for the rules in election_rules.go.
// The candidates are the replicas in the ELR and in LastKnownELR: each had every committed record when its broker
// stopped, but may have lost some since. At most one broker's storage is assumed to be bad. One of the compared logs is
// therefore intact if they include a verified candidate (LogReport.Verified), or two candidates. If all replicas are
// compared, there is no better copy to wait for.

// comparedLog is the log of one replica in a comparison.
type comparedLog struct {
	LogReport
	broker    int32
	candidate bool
}

// comparison holds what is known about the logs of a partition that has no leader.
type comparison struct {
	// logs are the readable logs on live brokers, in the order of the replicas.
	logs []comparedLog
	// candidates is the number of candidates that have nothing more to report.
	candidates int
	// awaited are the active brokers that have yet to report.
	awaited []int32
	// incomplete is set if any broker has yet to report.
	incomplete bool
	// candidateDown is set if one of the brokers that have yet to report is a candidate.
	candidateDown bool
	// disputed is set if a replica has reported a conflict.
	disputed bool
}

// compareLogs collects the reports about a partition. next is its proposed state.
func (e *elections) compareLogs(old, next *PartitionInfo) (c comparison) {
	for _, id := range next.Replicas {
		candidate := slices.Contains(next.ELR, id) || slices.Contains(next.LastKnownELR, id)
		report, reported := e.env.Observed.report(e.img, id, e.partition)
		c.disputed = c.disputed || report.Conflict

		// The log is out of reach for now. Even an unregistered broker may return with it.
		postponed := report.Postponed && report.LeaderEpoch == old.LeaderEpoch
		if !e.active(id) || postponed {
			// A replica that is being added may have been in sync, but it isn't awaited once its broker is unregistered.
			givenUp := !candidate && slices.Contains(next.Adding, id) && e.img.Broker(id) == nil
			c.incomplete = c.incomplete || !givenUp
			c.candidateDown = c.candidateDown || candidate
			continue
		}

		// Only a report from an epoch without a leader counts, because the log can't change in such an epoch.
		neverReports := slices.Contains(next.Offline, id) || e.env.Observed.older(id)
		final := reported && old.Leader == noBroker && report.LeaderEpoch == old.LeaderEpoch
		if !neverReports && (!final || e.env.Observed.absent(id)) {
			c.awaited = append(c.awaited, id)
			c.incomplete = true
			continue
		}

		if candidate {
			c.candidates++
		}
		corruptEpoch := report.LastEpoch > old.LeaderEpoch // no checksum covers a batch's epoch
		if !neverReports && !report.Unreadable && !corruptEpoch {
			c.logs = append(c.logs, comparedLog{LogReport: report, broker: id, candidate: candidate})
		}
	}
	return c
}

// conclusive reports whether electing the most complete of the logs loses no record that an intact replica has. Unless
// a log is verified, it waits for all active brokers, because several may have lost records in a power failure.
func (c comparison) conclusive() bool {
	if !c.disputed && slices.ContainsFunc(c.logs, func(l comparedLog) bool { return l.candidate && l.Verified }) {
		return true
	}
	enough := c.candidates >= 2 || !c.incomplete
	return len(c.awaited) == 0 && enough && c.readableCandidates() > 0
}

// needsThirdLog reports whether the best log would make a candidate drop records, only because of a leader epoch
// that no other log has, while another candidate could settle that. The epoch may be corrupt or abandoned.
func (c comparison) needsThirdLog(best comparedLog) bool {
	confirms := func(l comparedLog) bool { return l.broker != best.broker && l.LastEpoch >= best.LastEpoch }
	loses := func(l comparedLog) bool {
		truncates := l.End > best.End || l.contradictsLastEpoch(best)
		return l.candidate && truncates
	}
	return c.candidateDown && !c.disputed && !best.Verified &&
		slices.ContainsFunc(c.logs, loses) && !slices.ContainsFunc(c.logs, confirms)
}

func (c comparison) readableCandidates() (n int) {
	for _, l := range c.logs {
		if l.candidate {
			n++
		}
	}
	return n
}

// compareEnds orders logs by how up to date they are, as Raft does: a log whose last record has a later epoch holds
// everything that was committed before that epoch. A log that retention has emptied has no last epoch.
func compareEnds(a, b LogPosition) int {
	if a.LastEpoch < 0 || b.LastEpoch < 0 {
		return cmp.Compare(a.End, b.End)
	}
	return cmp.Or(cmp.Compare(a.LastEpoch, b.LastEpoch), cmp.Compare(a.End, b.End))
}

// compareHistories orders logs with the same offsets and last epoch. If one has older epochs further back, an older
// file among newer ones may have brought back a tail that was truncated.
func compareHistories(a, b LogReport) int {
	if a.LogPosition != b.LogPosition {
		return 0
	}
	return cmp.Compare(b.EpochAge, a.EpochAge)
}

// compareCompleteness orders logs by how well they would lead.
func (e *elections) compareCompleteness(a, b comparedLog) int {
	return cmp.Or(
		compareEnds(a.LogPosition, b.LogPosition),
		preferTrue(!a.Damaged, !b.Damaged),
		preferTrue(!a.StartUnverified, !b.StartUnverified),
		preferTrue(a.End > a.Start, b.End > b.Start), // it has records
		preferTrue(a.candidate, b.candidate),
		compareHistories(a.LogReport, b.LogReport),
		preferTrue(!e.full(a.broker), !e.full(b.broker)),
	)
}

// best returns the most complete of the logs, if all of them are believed.
func (e *elections) best(logs []comparedLog) comparedLog {
	return slices.MaxFunc(logs, e.compareCompleteness)
}

// yieldsToIntactCandidate reports whether the longest log is the bad one, and log isn't one of the intact candidates
// that must then have all committed records. The holes may lie beyond their ends, where nobody could repair them.
func (e *elections) yieldsToIntactCandidate(log comparedLog, logs []comparedLog) bool {
	longest := e.best(logs)
	lostStart := lostItsStart(longest, logs)
	intact := func(l comparedLog) bool {
		hasCommitted := lostStart || l.End >= longest.HighWatermark
		return l.broker != longest.broker && l.candidate && !l.Damaged && hasCommitted
	}
	bad := longest.Damaged || lostStart
	return bad && !intact(log) && slices.ContainsFunc(logs, intact)
}

// superseded reports whether a leader has reported a log's last epoch as abandoned, or has written over it after an
// election without that log.
func (e *elections) superseded(log comparedLog, logs []comparedLog) bool {
	abandoned := e.img.abandonedEpochs(e.partition)
	uncompared := e.img.UncomparedEpochs(e.partition.id, e.partition.partition)
	return slices.ContainsFunc(logs, func(l comparedLog) bool {
		return abandoned.supersedes(l.LogPosition, log.LogPosition) || uncompared.overrules(l, log)
	})
}

// contradictsLastEpoch reports whether l has records of an earlier epoch where the other log has those of its last one,
// of which none is known to be committed.
func (l comparedLog) contradictsLastEpoch(other comparedLog) bool {
	uncommitted := other.HighWatermark <= other.End-other.LastEpochLength
	return uncommitted && l.overlapsLastEpoch(other)
}

// overlapsLastEpoch is like contradictsLastEpoch, even if the other log's records were committed.
func (l comparedLog) overlapsLastEpoch(other comparedLog) bool {
	earlierEpoch := l.LastEpoch >= 0 && l.LastEpoch < other.LastEpoch
	return other.LastEpochLength > 0 && earlierEpoch && l.End > other.End-other.LastEpochLength
}

// endsInAbandonedEpoch reports whether a log's last epoch must not count. Unlike in Raft, a leader commits the records
// of earlier epochs without writing any. They can therefore be committed after a leader in between has written others
// in their place, and has failed. That is assumed if the logs with the earlier records are more credible.
func (e *elections) endsInAbandonedEpoch(log comparedLog, logs []comparedLog) bool {
	// A later unclean election may have dropped even committed records of a replica that is out of sync.
	mayBeDropped := !log.candidate && log.LastEpoch < e.img.UncleanEpoch(e.partition.id, e.partition.partition)

	objections := 0
	for _, l := range logs {
		contradicts := l.contradictsLastEpoch(log) || (mayBeDropped && l.overlapsLastEpoch(log))
		if !l.candidate || l.Conflict || !contradicts {
			continue
		}
		outranks := !log.candidate && !l.Damaged
		if l.Verified || outranks {
			return true
		}
		objections++
	}
	return objections >= 2
}

// emptiedInAbandonedHistory reports whether an empty log's end must not count. It has no epoch, so it may be from
// before an unclean election that has given its deleted offsets to other records. That is assumed unless more
// candidates have deleted those offsets than would lose records to it.
func (e *elections) emptiedInAbandonedHistory(log comparedLog, logs []comparedLog) bool {
	hasRecords := log.End > log.Start
	believed := log.candidate && log.Verified
	if hasRecords || believed {
		return false
	}
	if e.img.UncleanEpoch(e.partition.id, e.partition.partition) < 0 {
		return false // there has been no unclean election
	}

	var agree, lose int
	for _, l := range logs {
		if !l.candidate {
			continue
		}
		switch {
		case l.Start >= log.Start:
			agree++
		case l.End > l.Start:
			lose++
		}
	}
	return lose > 0 && lose >= agree
}

// behindEmptiedCandidate reports whether an out-of-sync log is longer than a candidate's only by a tail that may have
// diverged. A log that retention has emptied has no epoch to show that. But all offsets below its start were committed,
// so a replica that doesn't know that has stopped following before.
func (*elections) behindEmptiedCandidate(log comparedLog, logs []comparedLog) bool {
	return !log.candidate && slices.ContainsFunc(logs, func(l comparedLog) bool {
		emptied := l.Start == l.End && !l.Damaged && !l.StartUnverified
		return l.candidate && emptied && log.HighWatermark < l.Start
	})
}

// lostItsStart reports whether a log seems to have lost its first segments, and starts beyond the end of all other
// logs. Their replicas couldn't repair it, and would drop their records to follow it. A high watermark at its start
// shows nothing, because it is never lower.
func lostItsStart(log comparedLog, logs []comparedLog) bool {
	reaches := func(l comparedLog) bool { return l.broker != log.broker && l.End >= log.Start }
	return log.StartUnverified && log.HighWatermark <= log.Start && !slices.ContainsFunc(logs, reaches)
}

// hasFalseEpoch reports whether the log with the latest epoch must not be believed. No checksum covers an epoch, so one
// that no other replica has doesn't outweigh longer logs that must hold all committed records: those of two candidates,
// or that of one whose high watermark shows that records are missing. One isn't enough if it has started the dispute,
// or may be a copy from before an unclean election. Nor does the epoch outweigh two equal candidates of any length, if
// following it would cost them committed records.
func (e *elections) hasFalseEpoch(latest comparedLog, logs []comparedLog) bool {
	if latest.broker != e.best(logs).broker {
		return false
	}

	uncleanEpoch := e.img.UncleanEpoch(e.partition.id, e.partition.partition)
	longerCandidates := 0
	missesCommitted := false
	for _, l := range logs {
		if l.broker == latest.broker {
			continue
		}
		if l.LastEpoch == latest.LastEpoch {
			return false // another replica confirms the epoch
		}
		if confirmedConflict(l, logs) {
			missesCommitted = true
		}
		if l.candidate && !l.Damaged && l.End > latest.End {
			longerCandidates++
			credible := !l.Conflict && l.LastEpoch >= uncleanEpoch
			if credible && l.HighWatermark > latest.End {
				missesCommitted = true
			}
		}
	}

	needed := 2
	if latest.LastEpoch == latest.LeaderEpoch { // the current epoch has no leader
		needed = 1
	}
	return longerCandidates >= needed || missesCommitted
}

// confirmedConflict reports whether a log is in conflict, and another candidate has reported a conflict too or ends at
// the same place.
func confirmedConflict(log comparedLog, logs []comparedLog) bool {
	return log.Conflict && slices.ContainsFunc(logs, func(l comparedLog) bool {
		agrees := l.Conflict || compareEnds(l.LogPosition, log.LogPosition) == 0
		return l.broker != log.broker && l.candidate && agrees
	})
}

func preferTrue(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return 1
	}
	return -1
}

// chooseMostComplete returns the outcome of a conclusive comparison. The election is unclean if it overrules a replica
// that has reported a conflict, because that replica must then truncate records that it considers committed.
func (e *elections) chooseMostComplete(c comparison) choice {
	best := e.mostComplete(c.logs)
	chosen := choice{leader: best.broker}
	for _, l := range c.logs {
		if l.broker == best.broker {
			continue
		}
		if l.End != best.End || l.LastEpoch != best.LastEpoch {
			chosen.unclean = chosen.unclean || l.Conflict
			continue
		}

		hasStart := !l.StartUnverified || l.Start <= best.Start
		if l.candidate && !l.Damaged && hasStart {
			chosen.inSync = append(chosen.inSync, l.broker)
		}
	}
	return chosen
}

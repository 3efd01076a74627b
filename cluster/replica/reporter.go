package replica

import (
	"iter"
	"slices"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/storage"
)

const (
	// maxReportedLogs is the largest number of logs in one request.
	maxReportedLogs = 2000
	// maxRememberedReports limits the reports that are remembered although their replicas may have left the broker.
	maxRememberedReports = 100_000
)

// replicaKey identifies a partition. Unlike its name, it is never reused.
type replicaKey struct {
	topic     metadata.TopicID
	partition int32
}

// Reporter decides what a broker tells the controller about its logs (metadata.ReportLogs). The controller keeps
// reports only in memory, so each new controller gets all of them again. A Reporter has no goroutine, clock or I/O, and
// isn't safe for concurrent use.
type Reporter struct {
	nodeID int32
	// previous holds the logs that had all committed records when the broker's previous process stopped.
	previous map[replicaKey]metadata.LogPosition
	// sent holds the reports that the controller has received during session.
	sent    map[replicaKey]metadata.LogReport
	session ReportSession
	// resignations are those in the latest result of Next.
	resignations []*resignation
}

// ReportSession identifies the registration and the controller that reports are valid for.
type ReportSession struct {
	BrokerEpoch     int64
	ControllerEpoch int32
}

// NewReporter returns the Reporter of a process that has not registered yet. previousEpoch is the broker's epoch in the
// cluster's current metadata. A record from another epoch is ignored: the directory is an older copy, or the previous
// process crashed.
func NewReporter(nodeID int32, record ShutdownRecord, previousEpoch int64) *Reporter {
	r := &Reporter{nodeID: nodeID, sent: map[replicaKey]metadata.LogReport{}}
	if record.brokerEpoch == previousEpoch {
		r.previous = record.logs
	}
	return r
}

// Next returns the reports that the controller doesn't have yet. Call Sent once it has received them. opening is set if
// a partition without a leader can't be reported until its log is open.
func (r *Reporter) Next(session ReportSession, partitions iter.Seq[*Partition]) (op metadata.ReportLogs, opening bool) {
	if session != r.session {
		r.session = session
		clear(r.sent)
	}
	op = metadata.ReportLogs{BrokerID: r.nodeID, BrokerEpoch: session.BrokerEpoch}
	r.resignations = nil
	kept := r.toWithdraw()
	for p := range partitions {
		sent, known := r.sent[p.key]
		if !known && !p.needsReport() {
			continue
		}
		report, ok := r.report(p)
		opening = opening || !ok
		wanted := p.needsReport() || needsWithdrawal(sent)
		if known && wanted {
			kept[p.key] = sent
		}
		if ok && wanted && (!known || report != sent) && len(op.Logs) < maxReportedLogs {
			op.Logs = append(op.Logs, report)
			if resigned := p.findings.resignationIn(report.PartitionEpoch); report.Resigns && resigned != nil {
				r.resignations = append(r.resignations, resigned)
			}
		}
	}
	r.sent = kept
	return op, opening
}

// needsWithdrawal reports whether the controller acts on a report until it gets another one about the same replica.
func needsWithdrawal(sent metadata.LogReport) bool {
	return sent.Damaged || sent.Conflict || sent.Scrubbed
}

// toWithdraw returns the sent reports that need a withdrawal. That includes those of replicas that were moved away,
// because the controller would apply them to a replica that is moved back.
func (r *Reporter) toWithdraw() map[replicaKey]metadata.LogReport {
	reports := map[replicaKey]metadata.LogReport{}
	for key, sent := range r.sent {
		if needsWithdrawal(sent) && len(reports) < maxRememberedReports {
			reports[key] = sent
		}
	}
	return reports
}

// Sent records the controller's response to the result of the latest call of Next. It returns the number of
// resignations that the controller has ignored.
func (r *Reporter) Sent(op metadata.ReportLogs, response metadata.ReportedLogs) (ignored int) {
	for _, report := range op.Logs {
		r.sent[replicaKey{report.TopicID, report.Partition}] = report
	}

	for _, resigned := range r.resignations {
		resigned.ignored.Store(!response.Resignations)
	}
	if response.Resignations {
		return 0
	}
	return len(r.resignations)
}

// needsReport reports whether the controller needs to know about this replica's log.
func (p *Partition) needsReport() bool {
	s, l := p.state.Load(), p.opened.Load()
	if s.err != nil || len(s.info.Replicas) < 2 {
		return false
	}
	damaged := l != nil && len(l.Integrity().Unresolved()) > 0
	return s.info.Leader < 0 || damaged || p.guard.conflict.Load() != nil || p.findings.current(s.info)
}

// report describes a replica's log. ok is false while the log is being opened.
func (r *Reporter) report(p *Partition) (report metadata.LogReport, ok bool) {
	// The state is loaded first. If it has no leader, all appends and truncations have completed.
	s, l := p.state.Load(), p.opened.Load()
	report = metadata.LogReport{TopicID: p.key.topic, Partition: p.tp.Partition, LeaderEpoch: s.info.LeaderEpoch}
	if l == nil || l.Err() != nil || p.offline.Load() != nil {
		report.Unreadable = true
		if p.offline.Load() != nil {
			return report, true
		}
		if l != nil {
			report.Postponed = !storage.BlamesStorage(l.Err())
			return report, true
		}
		ok, report.Postponed = p.opener.failed()
		return report, ok
	}
	// First, so that Damaged includes what the scrub has found. A lost start shows only beside another replica.
	report.Scrubbed = p.findings.scrubbedIn(s.info.PartitionEpoch) && !StartInDoubt(l, s.remote())
	report.Damaged = len(l.Integrity().Unresolved()) > 0
	report.Abandoned = p.findings.abandonedIn(s.info.LeaderEpoch)
	if p.findings.resignationIn(s.info.PartitionEpoch) != nil {
		report.Resigns, report.PartitionEpoch = true, s.info.PartitionEpoch
	}
	if report.Damaged && len(s.info.ISR) < s.minISR { // the high watermark can't advance
		report.HighWatermark = p.highWatermark.Load()
	}
	if c := p.guard.conflict.Load(); c != nil {
		// A conflict with an earlier leader says nothing about the current one.
		report.Conflict = s.info.Leader < 0 || c.leaderEpoch == s.info.LeaderEpoch
	}
	if s.info.Leader < 0 {
		report.LogPosition, report.HighWatermark = logPosition(l), p.highWatermark.Load()
		if previous := l.EndOffsetForEpoch(report.LastEpoch - 1); report.LastEpoch > 0 && previous.EndOffset >= 0 {
			report.LastEpochLength = report.End - previous.EndOffset
		}
		report.EpochAge = l.EpochAge()
		report.StartUnverified = StartInDoubt(l, s.remote())
		report.Damaged = report.Damaged || r.changedWhileDown(p, l)
		before, recorded := r.previous[p.key]
		report.Verified = !report.Damaged && recorded && report.LogPosition == before
	}
	return report, true
}

// changedWhileDown reports whether a log doesn't end where the previous process left it. A shorter log has lost files.
// In a longer one, the last batch's offset is corrupt, which no checksum covers.
func (r *Reporter) changedWhileDown(p *Partition, l *storage.Log) bool {
	if l.LogEndOffset() != p.found.end {
		return false // it has led or followed since
	}
	if before, recorded := r.previous[p.key]; recorded {
		return p.found.end != before.End
	}
	return p.found.end < p.found.checkpointedEnd // a crash takes nothing below the recovery point
}

func logPosition(l *storage.Log) metadata.LogPosition {
	at := positionOf(l)
	return metadata.LogPosition{Start: at.Start, End: at.End, LastEpoch: at.LastEpoch}
}

// ShutdownRecord returns the record for the next process. The broker must be registered with brokerEpoch, and the
// partitions must be stopped.
func (r *Reporter) ShutdownRecord(brokerEpoch int64, partitions iter.Seq[*Partition]) ShutdownRecord {
	record := ShutdownRecord{brokerEpoch: brokerEpoch, logs: map[replicaKey]metadata.LogPosition{}}
	for p := range partitions {
		info, l := p.state.Load().info, p.opened.Load()
		before, known := r.previous[p.key]
		switch {
		case len(info.Replicas) < 2:
		case slices.Contains(info.ISR, r.nodeID) || slices.Contains(info.ELR, r.nodeID):
			if l != nil && l.Err() == nil {
				record.logs[p.key] = logPosition(l)
			}
		case known && slices.Contains(info.LastKnownELR, r.nodeID):
			// This process was never in sync, so it can only pass on what it was told. The next one then finds the same damage.
			if l == nil || logPosition(l) == before || r.changedWhileDown(p, l) {
				record.logs[p.key] = before
			}
		}
	}
	return record
}

package brokers

import (
	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/quorum"
	"github.com/kbroker/kbroker/cluster/replica"
)

// registered reports whether this process's metadata has its own registration.
func (l *life) registered() bool {
	b := l.img.Broker(l.n.id)
	return b != nil && b.Incarnation == quorum.IncarnationOf(l.instance())
}

// eachPartition yields the hosted partitions in a fixed order.
func (l *life) eachPartition(yield func(*replica.Partition) bool) {
	for _, r := range l.sorted() {
		if !yield(r.p) {
			return
		}
	}
}

// report sends what the controller doesn't know about the logs yet.
func (l *life) report() {
	if l.reporting || l.ownEpoch == 0 {
		return
	}
	session := replica.ReportSession{BrokerEpoch: l.ownEpoch, ControllerEpoch: l.member.q.Quorum().LeaderEpoch}
	op, _ := l.reporter.Next(session, l.eachPartition)
	if len(op.Logs) == 0 {
		return
	}
	l.w.Note("node %d reports %+v", l.n.id, op.Logs)
	sent := op
	if l.w.cfg.Faulty.HideHoles {
		sent.Logs = nil
		for _, r := range op.Logs {
			r.Damaged = false
			sent.Logs = append(sent.Logs, r)
		}
	}
	l.reporting = true
	l.Decide(sent, func(result any, err error) {
		l.reporting = false
		if err == nil {
			l.reporter.Sent(op, result.(metadata.ReportedLogs))
			l.trackReports(op, session.ControllerEpoch)
			l.report()
		}
	})
}

// deliveredReport says for which leader epoch a log was reported, and to the controller of which term.
type deliveredReport struct{ leaderEpoch, term int32 }

func (l *life) trackReports(op metadata.ReportLogs, term int32) {
	for _, r := range l.sorted() {
		for _, report := range op.Logs {
			if report.TopicID == r.p.TopicID() && report.Partition == r.tp.Partition {
				r.reported = deliveredReport{report.LeaderEpoch, term}
			}
		}
	}
}

// onConflict implements replica.Host.OnConflict.
func (l *life) onConflict() {
	// Elections must get by without this safeguard. Only a bad disk may have a wrong high watermark. After a
	// blackout, no comparison of only some logs is sure to include the longest.
	if l.n != l.w.damaged && l.w.stats.Blackouts == 0 && !l.w.cfg.Faulty.TrustRestarted {
		l.w.Broken("In sync", "a leader lacks records that are committed on node %d", l.n.id)
	}
	l.w.stats.Conflicts++
	l.Later(0, "conflict", l.report)
}

// onResignation implements replica.Host.OnResignation.
func (l *life) onResignation() {
	l.w.stats.Resignations++
	l.Later(0, "resignation", l.report)
}

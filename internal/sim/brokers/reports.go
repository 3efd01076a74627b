package brokers

import (
	"math"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/quorum"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/storage"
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
	l.Decide(sent, func(_ any, err error) {
		l.reporting = false
		if err == nil {
			l.reporter.Sent(op)
			l.report()
		}
	})
}

// alwaysUnclean reports an unclean election after every leader epoch, which permits every truncation.
type alwaysUnclean struct{ replica.Metadata }

func (alwaysUnclean) UncleanEpoch(metadata.TopicID, int32) int32 { return math.MaxInt32 }

// guardTruncations connects a replica's host to the reports, and to the evidence that a truncation needs.
func (l *life) guardTruncations(host *replica.Host, tp storage.TopicPartition) {
	w := l.w
	if !w.cfg.Faulty.ServeUnregistered {
		host.Registered = func() bool { return l.ownEpoch != 0 }
	}
	host.OnAbandonedEpochs = func() { l.Later(0, "abandoned epochs", l.report) }
	if w.cfg.Faulty.TruncateCommitted {
		host.Metadata = alwaysUnclean{host.Metadata}
		return
	}
	host.OnConflict = func() {
		// Elections must get by without this safeguard. Only a bad disk may have a wrong high watermark.
		if l.n != w.damaged && !w.cfg.Faulty.TrustRestarted {
			w.Broken("In sync", "%v: the leader lacks records that are committed on node %d", tp, l.n.id)
		}
		l.Later(0, "conflict", l.report)
	}
	host.KeepTruncated = func(log *storage.Log, from int64) {
		// After a crash, a log without any committed record looks like a directory that was put back.
		if wholeLog := l.crashed && from <= log.LogStartOffset(); !wholeLog {
			l.alarm("sets %v aside from offset %d", tp, from)
		}
		if _, err := l.manager.KeepTruncated(log, from); err != nil {
			w.Note("node %d keeps no copy of %v: %v", l.n.id, tp, err)
		}
	}
}

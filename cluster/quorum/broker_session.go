package quorum

import (
	"slices"

	"github.com/kbroker/kbroker/cluster/metadata"
)

// brokerSession is the controller's in-memory state for a registered broker. Its times are on the supervisor's clock
// (supervisor.at).
type brokerSession struct {
	epoch int64
	// fenced and full are the image's values at the last check.
	fenced bool
	full   bool
	since  int64 // when the broker was last fenced or unfenced
	// contact is the time of the broker's last valid heartbeat.
	contact int64
	// grantedMillis is the length of the session that the last valid heartbeat started.
	grantedMillis int64
	// applied is the index up to which the broker has applied the metadata.
	applied uint64
	ready   bool
	// heard is set once the broker has sent a heartbeat to this controller in this epoch.
	heard bool
	// reportsLogs, votePolicy and delaysLeadership are those of its last heartbeat.
	reportsLogs      bool
	votePolicy       VotePolicy
	delaysLeadership bool

	lost   bool // set if the broker's process is reported to have exited
	lostAt int64
	alarms []int64 // when the broker's exit was falsely reported, up to falseAlarms times

	wantDrain bool
	drainedAt uint64 // metadata index at which the stopping broker first led no partition, or 0
	drainFrom int64  // when its controlled shutdown started, or 0
	mayStop   bool   // set once the broker was told that its controlled shutdown is complete

	// stalled is set while the broker reports a stalled disk. stalledAt is the time of its last such report, or 0.
	stalled   bool
	stalledAt int64
	stalls    recentTimes // times of recent disk stalls

	reportsFull bool
	// fullAt is when the broker last reported a full disk, or when this controller first saw the broker.
	fullAt int64

	fencings      recentTimes // times of recent fencings, except for controlled shutdowns
	diskFullTimes recentTimes // times at which its disk recently became full
	proposedAt    int64       // when an operation for this broker was last proposed
	proposed      metadata.Operation
}

// recordFalseAlarm records that the broker's process is running, although its exit was reported.
func (b *brokerSession) recordFalseAlarm(at int64) {
	b.lost = false
	b.alarms = append(b.alarms, at)
	if len(b.alarms) > falseAlarms {
		b.alarms = slices.Delete(b.alarms, 0, 1)
	}
}

// recordHeartbeat records what the broker reports about itself.
func (b *brokerSession) recordHeartbeat(at int64, h Heartbeat) {
	b.heard = true
	b.applied = h.Applied
	b.ready = h.Ready
	b.wantDrain = h.WantDrain
	b.reportsLogs = h.ReportsLogs
	b.votePolicy = h.VotePolicy
	b.delaysLeadership = h.DelaysLeadership

	if h.Stalled {
		if !b.stalled {
			b.stalls.add(at)
		}
		b.stalledAt = at
	}
	b.stalled = h.Stalled

	b.reportsFull = h.Full
	if h.Full {
		b.fullAt = at
	}
}

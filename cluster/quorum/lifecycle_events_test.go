package quorum

import (
	"fmt"
	"testing"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/testutil/expect"
)

// The broker of aliveBroker has sent a heartbeat at 1050, and sends the next at 1300.
func TestLifecycle_SendsAHeartbeatEarlyOnlyAfterARelevantEvent(t *testing.T) {
	unchanged, newer := &metadata.BrokerInfo{ID: 2, Epoch: 7}, &metadata.BrokerInfo{ID: 2, Epoch: 9}
	for name, c := range map[string]struct {
		event func(*Lifecycle)
		next  int64
	}{
		"nothing":            {func(*Lifecycle) {}, 1300},
		"other metadata":     {func(l *Lifecycle) { l.MetadataApplied(1100, 9, unchanged) }, 1300},
		"ready again":        {func(l *Lifecycle) { l.SetReady(1100) }, 1300},
		"still not stalled":  {func(l *Lifecycle) { l.SetStalled(1100, false) }, 1300},
		"a late failure":     {func(l *Lifecycle) { l.Failed(1100, 1050) }, 1300},
		"a stalled disk":     {func(l *Lifecycle) { l.SetStalled(1100, true) }, 1100},
		"another's shutdown": {func(l *Lifecycle) { l.OnReportRequested(1100) }, 1100},
		"a new controller":   {func(l *Lifecycle) { l.Next(1300); l.ControllerMoved(1100) }, 1100},
		"its removal":        {func(l *Lifecycle) { l.MetadataApplied(1100, 9, nil) }, 1100},
		"a newer process":    {func(l *Lifecycle) { l.MetadataApplied(1100, 9, newer) }, 1100},
		"no response":        {func(l *Lifecycle) { l.Next(1300) }, 1800},
		"a failure":          {func(l *Lifecycle) { l.Failed(1310, l.Next(1300).Sent) }, 1410},
		"an earlier failure": {func(l *Lifecycle) { l.Next(1300); l.Failed(1310, 1050) }, 1800},
		"a timely response": {func(l *Lifecycle) { l.OnHeartbeatResponse(2300, l.Next(2290).Sent, 7, HeartbeatResponse{}) },
			2540},
		"a response too late": {func(l *Lifecycle) { l.OnHeartbeatResponse(2301, l.Next(2290).Sent, 7, HeartbeatResponse{}) },
			2301},
	} {
		l := aliveBroker(t)
		c.event(l)

		early, due := l.Next(c.next-1), l.Next(c.next)
		expect.Equal(t, name+": time of the next heartbeat", early.WakeAt, c.next)
		expect.Equal(t, fmt.Sprintf("%s: heartbeat at %d", name, c.next-1), early.Heartbeat, nil)
		requireHeartbeat(t, fmt.Sprintf("at %d (%s)", c.next, name), due)
	}
}

func TestLifecycle_LeaseStatusFollowsTheLease(t *testing.T) {
	l := NewLifecycle(2, 250, 2500)
	l.Registered(10, 0, nil)
	l.OnHeartbeatResponse(10, l.Next(10).Sent, 0, HeartbeatResponse{Fenced: true})
	expect.Equal(t, "lease status before the first lease", l.LeaseStatus(10), LeaseCurrent)
	expect.Equal(t, "state before the first lease", l.State(), BrokerFenced)

	l = aliveBroker(t)
	expect.Equal(t, "lease status just before the lease ends", l.LeaseStatus(3549), LeaseCurrent)
	expect.Equal(t, "lease status when the lease ends", l.LeaseStatus(3550), LeaseExpired)

	l.OnHeartbeatResponse(3600, l.Next(3600).Sent, 7, HeartbeatResponse{Fenced: true})
	expect.Equal(t, "lease status of a fenced broker", l.LeaseStatus(3600), LeaseFenced)
}

package quorum

import (
	"testing"

	"github.com/kbroker/kbroker/cluster/metadata"
)

// The broker of aliveBroker has sent a heartbeat at 1050, and sends the next at 1300.
func TestLifecycle_SendsAHeartbeatEarlyOnlyForNews(t *testing.T) {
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
		if early, due := l.Next(c.next-1), l.Next(c.next); early.Heartbeat != nil || early.WakeAt != c.next ||
			due.Heartbeat == nil {
			t.Errorf("%s: got %+v and then %+v, want the next heartbeat at %d", name, early, due, c.next)
		}
	}
}

func TestLifecycle_StandingFollowsTheLease(t *testing.T) {
	l := NewLifecycle(2, 250, 2500)
	l.Registered(10, 0, nil)
	l.OnHeartbeatResponse(10, l.Next(10).Sent, 0, HeartbeatResponse{Fenced: true})
	if l.LeaseStatus(10) != LeaseCurrent || l.State() != BrokerFenced {
		t.Errorf("before its first lease, the broker is %v with standing %v", l.State(), l.LeaseStatus(10))
	}
	l = aliveBroker(t)
	if l.LeaseStatus(3549) != LeaseCurrent || l.LeaseStatus(3550) != LeaseExpired {
		t.Error("the standing doesn't change when the lease ends")
	}
	l.OnHeartbeatResponse(3600, l.Next(3600).Sent, 7, HeartbeatResponse{Fenced: true})
	if l.LeaseStatus(3600) != LeaseFenced {
		t.Errorf("a fenced broker's standing is %v", l.LeaseStatus(3600))
	}
}

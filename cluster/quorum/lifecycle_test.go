package quorum

import (
	"errors"
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/testutil/expect"
)

// requireHeartbeat returns the heartbeat of a step, and ends the test if it has none.
func requireHeartbeat(t *testing.T, when string, s lifecycleStep) Heartbeat {
	t.Helper()
	if s.Heartbeat == nil {
		t.Fatalf("step %s: got %+v, want a heartbeat", when, s)
	}
	return *s.Heartbeat
}

// aliveBroker returns a Lifecycle that is registered with epoch 7, ready and unfenced, with a lease until 3550.
func aliveBroker(t *testing.T) *Lifecycle {
	t.Helper()
	l := NewLifecycle(2, 250, 2500)
	s := l.Next(1000)
	expect.RequireEqual(t, "Register of the first step", s.Register, true)
	expect.RequireEqual(t, "Again of the first step", s.Again, false)

	l.Registered(1010, 7, nil)
	l.SetReady(1010)
	l.MetadataApplied(1020, 7, &metadata.BrokerInfo{ID: 2, Epoch: 7, Fenced: true})
	s = l.Next(1030)
	expect.RequireEqual(t, "first heartbeat", s.Heartbeat,
		&Heartbeat{BrokerID: 2, BrokerEpoch: 7, Applied: 7, Ready: true, HeardMillis: -1, ReportsLogs: true})
	l.OnHeartbeatResponse(1040, s.Sent, 7, HeartbeatResponse{Fenced: true})
	expect.RequireEqual(t, "MayLead while fenced", l.MayLead(1040), false)
	expect.RequireEqual(t, "state while fenced", l.State(), BrokerFenced)

	l.MetadataApplied(1050, 8, &metadata.BrokerInfo{ID: 2, Epoch: 7})
	s = l.Next(1050)
	h := requireHeartbeat(t, "immediately after the unfencing", s)
	expect.RequireEqual(t, "HeardMillis after the unfencing", h.HeardMillis, 20)
	l.OnHeartbeatResponse(1060, s.Sent, 7, HeartbeatResponse{LeaseMillis: 2500})
	expect.RequireEqual(t, "MayLead with a lease", l.MayLead(1060), true)
	expect.RequireEqual(t, "state with a lease", l.State(), BrokerUnfenced)
	return l
}

func TestLifecycle_a_broker_may_lead_only_until_its_lease_ends(t *testing.T) {
	for _, c := range []struct {
		name string
		do   func(l *Lifecycle)
		ends int64 // when the lease ends; checked from 1400 on
	}{
		{"is counted from when the heartbeat was sent", func(*Lifecycle) {}, 3550},
		{"goes on with the next answer",
			func(l *Lifecycle) {
				l.OnHeartbeatResponse(1400, l.Next(1300).Sent, 7, HeartbeatResponse{LeaseMillis: 2500})
			}, 3800},
		{"isn't shortened by one that promises less",
			func(l *Lifecycle) {
				l.OnHeartbeatResponse(1400, l.Next(1300).Sent, 7, HeartbeatResponse{LeaseMillis: 100})
			}, 3550},
		{"doesn't go on with one that promises nothing",
			func(l *Lifecycle) { l.OnHeartbeatResponse(1400, l.Next(1300).Sent, 7, HeartbeatResponse{}) }, 3550},
		{"ends with the news that the broker is fenced",
			func(l *Lifecycle) { l.OnHeartbeatResponse(1400, l.Next(1300).Sent, 7, HeartbeatResponse{Fenced: true}) }, 1400},
		{"ends with the metadata that say so",
			func(l *Lifecycle) { l.MetadataApplied(1400, 9, &metadata.BrokerInfo{ID: 2, Epoch: 7, Fenced: true}) }, 1400},
		{"ends when the broker isn't known", func(l *Lifecycle) {
			l.OnHeartbeatResponse(1400, l.Next(1300).Sent, 7, HeartbeatResponse{Status: HeartbeatUnknownBroker, Fenced: true})
		}, 1400},
		{"isn't renewed by the answer to an earlier life's",
			func(l *Lifecycle) {
				l.OnHeartbeatResponse(1400, l.Next(1300).Sent, 6, HeartbeatResponse{LeaseMillis: 2500})
			}, 3550},
		{"isn't ended by an answer that was overtaken", func(l *Lifecycle) {
			l.OnHeartbeatResponse(1400, l.Next(1300).Sent, 7, HeartbeatResponse{LeaseMillis: 2500})
			l.OnHeartbeatResponse(1410, 1040, 7, HeartbeatResponse{Fenced: true})
		}, 3800},
	} {
		t.Run(c.name, func(t *testing.T) {
			l := aliveBroker(t)
			c.do(l)
			for at := int64(1400); at < 5000; at += 10 {
				expect.RequireEqual(t, fmt.Sprintf("MayLead at %d, if the lease ends at %d", at, c.ends), l.MayLead(at),
					at < c.ends)
			}
		})
	}
}

func TestLifecycle_ignores_a_lease_that_has_expired_on_arrival(t *testing.T) {
	l := aliveBroker(t)
	sent := l.Next(1300).Sent
	l.Next(3700)
	l.OnHeartbeatResponse(9000, sent, 7, HeartbeatResponse{LeaseMillis: 2500})
	expect.Equal(t, "lease end", l.LeaseEnd(), 0)
	expect.Equal(t, "MayLead", l.MayLead(9000), false)
}

func TestLifecycle_heartbeats_are_periodic_and_retried(t *testing.T) {
	l := aliveBroker(t)
	var sent []int64
	run := func(from, to int64, response bool) {
		for now := from; now < to; {
			s := l.Next(now)
			if s.Heartbeat != nil {
				sent = append(sent, now)
				if response {
					l.OnHeartbeatResponse(now, s.Sent, 7, HeartbeatResponse{LeaseMillis: 2500})
				}
			}
			if s.WakeAt <= now {
				t.Fatalf("WakeAt at %d: got %d, want a later time", now, s.WakeAt)
			}
			now = min(s.WakeAt, to)
		}
	}

	run(1060, 2000, true)
	expect.Equal(t, "times of heartbeats with responses", sent, []int64{1300, 1550, 1800})

	sent = nil
	run(2000, 3500, false)
	expect.Equal(t, "times of heartbeats without responses", sent, []int64{2050, 2550, 3050})

	l.ControllerMoved(3500)
	h := requireHeartbeat(t, "immediately after the controller has moved", l.Next(3500))
	expect.Equal(t, "HeardMillis for the new controller", h.HeardMillis, 1700)

	l.Failed(3510, 3500)
	s := l.Next(3510)
	expect.Equal(t, "heartbeat immediately after a failure", s.Heartbeat, nil)
	expect.Equal(t, "time of the retry", s.WakeAt, 3610)

	// The controller doesn't count a heartbeat from a broker that got no response for so long, so the next one follows at
	// once.
	s = l.Next(3610)
	l.OnHeartbeatResponse(3620, s.Sent, 7, HeartbeatResponse{})
	h = requireHeartbeat(t, "immediately after the first response", l.Next(3620))
	expect.Equal(t, "HeardMillis after the first response", h.HeardMillis, 10)
}

func TestLifecycle_a_full_disk_is_reported_immediately(t *testing.T) {
	l := aliveBroker(t)
	l.SetFull(1070, true)
	s := l.Next(1070)
	expect.RequireEqual(t, "Full in the heartbeat", requireHeartbeat(t, "after the disk has filled up", s).Full, true)

	l.SetFull(1080, false)
	l.OnHeartbeatResponse(1090, s.Sent, 7, HeartbeatResponse{LeaseMillis: 2500})
	h := requireHeartbeat(t, "after space was freed", l.Next(1090))
	expect.Equal(t, "Full in the next heartbeat", h.Full, false)
}

func TestLifecycle_registers_again_if_the_controller_rejects_its_epoch(t *testing.T) {
	for name, status := range map[string]HeartbeatStatus{"unknown broker": HeartbeatUnknownBroker,
		"stale epoch": HeartbeatStaleEpoch} {
		t.Run(name, func(t *testing.T) {
			l := aliveBroker(t)
			l.OnHeartbeatResponse(1400, l.Next(1300).Sent, 7, HeartbeatResponse{Status: status})
			s := l.Next(1400)
			expect.Equal(t, "Register after the response", s.Register, true)
			expect.Equal(t, "Again after the response", s.Again, true)
			expect.Equal(t, "state after the response", l.State(), BrokerUnregistered)
			expect.Equal(t, "Register while a registration is in flight", l.Next(1410).Register, false)

			l.Registered(1420, 9, nil)
			h := requireHeartbeat(t, "after the new registration", l.Next(1420))
			expect.Equal(t, "broker epoch after the new registration", h.BrokerEpoch, 9)
			expect.Equal(t, "HeardMillis after the new registration", h.HeardMillis, -1)

			l.OnHeartbeatResponse(1430, 1300, 7, HeartbeatResponse{Status: status})
			if l.State() == BrokerUnregistered {
				t.Error("state after a response for the old epoch: got BrokerUnregistered, want the new registration to stay")
			}
		})
	}
}

// A process that goes on with its registration isn't fenced. Its node has carried that out before the response arrives.
func TestLifecycle_continues_with_a_registration(t *testing.T) {
	l := NewLifecycle(2, 250, 2500)
	l.Next(1000)
	l.MetadataApplied(1010, 20, &metadata.BrokerInfo{ID: 2, Epoch: 7})
	l.Registered(1020, 7, nil)
	expect.Equal(t, "state after the registration", l.State(), BrokerUnfenced)
}

func TestLifecycle_retries_a_rejected_registration_and_then_gives_up(t *testing.T) {
	taken := metadata.NewAPIError(kerr.DuplicateBrokerRegistration, "Another broker is registered with that broker id.")
	l := NewLifecycle(2, 250, 2500)
	tries, last := 0, int64(0)
	for now := int64(1000); now < 40_000; now += 10 {
		s := l.Next(now)
		if s.Register {
			tries++
			last = now
			if now < 10_000 {
				l.Registered(now, 0, errors.New("no controller"))
			} else {
				l.Registered(now, 0, taken)
			}
		}
	}

	expect.ErrorIs(t, "error of the lifecycle", l.err, kerr.DuplicateBrokerRegistration)
	if last < 25_000 || last > 28_000 {
		t.Errorf("time of the last registration: got %d, want 25000 to 28000", last)
	}
	if tries < 10 || tries > 30 {
		t.Errorf("registrations: got %d, want 10 to 30", tries)
	}
}

func TestLifecycle_REPL_09_a_drain_ends_with_permission_or_a_timeout(t *testing.T) {
	for _, c := range []struct {
		name   string
		answer func(now int64) (HeartbeatResponse, bool)
		stops  int64
	}{
		{"it stops when it may", func(now int64) (HeartbeatResponse, bool) {
			return HeartbeatResponse{MayStop: now >= 2300}, true
		}, 2300},
		{"it doesn't wait for ever", func(int64) (HeartbeatResponse, bool) {
			return HeartbeatResponse{LeaseMillis: 2500}, true
		}, 2000 + drainMillis},
		{"nor for a controller that is gone", func(int64) (HeartbeatResponse, bool) { return HeartbeatResponse{}, false },
			2000 + drainUnresponsiveMillis},
		{"a controller that answers again is waited for", func(now int64) (HeartbeatResponse, bool) {
			return HeartbeatResponse{MayStop: now >= 7000}, now < 3000 || now >= 5500
		}, 7000},
		{"a broker that isn't registered any more has nothing to wait for", func(int64) (HeartbeatResponse, bool) {
			return HeartbeatResponse{Status: HeartbeatUnknownBroker}, true
		}, 2000},
	} {
		t.Run(c.name, func(t *testing.T) {
			l := aliveBroker(t)
			l.Next(1900)
			l.Stop(2000)
			for now := int64(2000); ; now++ {
				s := l.Next(now)
				if s.Heartbeat != nil {
					expect.RequireEqual(t, fmt.Sprint("WantDrain of the heartbeat at ", now), s.Heartbeat.WantDrain, true)
					if a, ok := c.answer(now); ok {
						l.OnHeartbeatResponse(now, s.Sent, 7, a)
					}
				}
				l.Next(now)
				if l.State() == BrokerMayStop {
					if now < c.stops || now > c.stops+drainHeartbeatMillis {
						t.Errorf("time of BrokerMayStop: got %d, want %d to %d", now, c.stops, c.stops+drainHeartbeatMillis)
					}
					return
				}
				if now > 20_000 {
					t.Fatalf("state at %d: got %v, want BrokerMayStop since %d", now, l.State(), c.stops)
				}
			}
		})
	}
}

func TestLifecycle_REPL_07_the_last_broker_does_not_wait(t *testing.T) {
	for name, c := range map[string]struct {
		others, stopping map[int32]int64
		gone             []int32
		want             BrokerState
	}{
		"all others stop":                {map[int32]int64{2: 20, 3: 30}, map[int32]int64{2: 20, 3: 30}, nil, BrokerMayStop},
		"one stays":                      {map[int32]int64{2: 20, 3: 30}, map[int32]int64{2: 20}, nil, BrokerDraining},
		"one stopped and is there again": {map[int32]int64{2: 21}, map[int32]int64{2: 20}, nil, BrokerDraining},
		"one doesn't stop":               {map[int32]int64{2: 20}, map[int32]int64{2: -1}, nil, BrokerDraining},
		"there is nobody else":           {map[int32]int64{}, nil, nil, BrokerMayStop},
		"one stops, one is gone":         {map[int32]int64{2: 20, 3: 30}, map[int32]int64{2: 20}, []int32{3}, BrokerMayStop},
		"all others are gone":            {map[int32]int64{2: 20, 3: 30}, nil, []int32{2, 3}, BrokerMayStop},
	} {
		t.Run(name, func(t *testing.T) {
			l := NewLifecycle(1, 250, 2000)
			l.Registered(1, 10, nil)
			l.SetOtherBrokers(c.others)
			for id, epoch := range c.stopping {
				l.OnBrokerStopping(id, epoch)
			}
			for _, id := range c.gone {
				l.OnBrokerExited(id)
			}
			l.Next(2)
			expect.Equal(t, "state before Stop", l.State(), BrokerFenced)

			l.Stop(3)
			l.Next(3)
			expect.Equal(t, "state after Stop", l.State(), c.want)
		})
	}
}

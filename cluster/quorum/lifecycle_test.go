package quorum

import (
	"errors"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kbroker/kbroker/cluster/metadata"
)

// aliveBroker returns a Lifecycle that is registered with epoch 7, ready and unfenced, with a lease until 3550.
func aliveBroker(t *testing.T) *Lifecycle {
	t.Helper()
	l := NewLifecycle(2, 250, 2500)
	if s := l.Next(1000); !s.Register || s.Again {
		t.Fatal("it doesn't register first", s)
	}
	l.Registered(1010, 7, nil)
	l.SetReady(1010)
	l.MetadataApplied(1020, 7, &metadata.BrokerInfo{ID: 2, Epoch: 7, Fenced: true})
	s := l.Next(1030)
	if h := s.Heartbeat; h == nil ||
		*h != (Heartbeat{BrokerID: 2, BrokerEpoch: 7, Applied: 7, Ready: true, HeardMillis: -1, ReportsLogs: true}) {
		t.Fatalf("heartbeat %+v", h)
	}
	l.OnHeartbeatResponse(1040, s.Sent, 7, HeartbeatResponse{Fenced: true})
	if l.MayLead(1040) || l.State() != BrokerFenced {
		t.Fatal("a fenced broker leads")
	}
	l.MetadataApplied(1050, 8, &metadata.BrokerInfo{ID: 2, Epoch: 7})
	s = l.Next(1050)
	if s.Heartbeat == nil || s.Heartbeat.HeardMillis != 20 {
		t.Fatal("it doesn't ask for a lease as soon as it is unfenced", s)
	}
	l.OnHeartbeatResponse(1060, s.Sent, 7, HeartbeatResponse{LeaseMillis: 2500})
	if !l.MayLead(1060) || l.State() != BrokerUnfenced {
		t.Fatal("it has no lease", l.State())
	}
	return l
}

func TestLifecycle_lease(t *testing.T) {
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
				if l.MayLead(at) != (at < c.ends) {
					t.Fatalf("at %d it may lead: %v", at, l.MayLead(at))
				}
			}
		})
	}
}

func TestLifecycle_a_lease_that_ended_before_it_came(t *testing.T) {
	l := aliveBroker(t)
	sent := l.Next(1300).Sent
	l.Next(3700)
	l.OnHeartbeatResponse(9000, sent, 7, HeartbeatResponse{LeaseMillis: 2500})
	if l.LeaseEnd() != 0 || l.MayLead(9000) {
		t.Error("a lease of the past is taken")
	}
}

func TestLifecycle_heartbeats(t *testing.T) {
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
				t.Fatalf("at %d it wants to be woken at %d", now, s.WakeAt)
			}
			now = min(s.WakeAt, to)
		}
	}
	run(1060, 2000, true)
	if want := []int64{1300, 1550, 1800}; !slices.Equal(sent, want) {
		t.Errorf("heartbeats at %v, not %v", sent, want)
	}
	sent = nil
	run(2000, 3500, false)
	if want := []int64{2050, 2550, 3050}; !slices.Equal(sent, want) {
		t.Errorf("without answers at %v, not %v", sent, want)
	}
	l.ControllerMoved(3500)
	if s := l.Next(3500); s.Heartbeat == nil || s.Heartbeat.HeardMillis != 1700 {
		t.Error("another controller isn't told at once, or not for how long nobody answered", s)
	}
	l.Failed(3510, 3500)
	if s := l.Next(3510); s.Heartbeat != nil || s.WakeAt != 3610 {
		t.Error("a heartbeat that fails", s)
	}
	// The controller doesn't count a heartbeat from a broker that got no response for so long, so the next one follows at
	// once.
	s := l.Next(3610)
	l.OnHeartbeatResponse(3620, s.Sent, 7, HeartbeatResponse{})
	if s := l.Next(3620); s.Heartbeat == nil || s.Heartbeat.HeardMillis != 10 {
		t.Error("it waits with the heartbeat that counts", s)
	}
}

func TestLifecycle_a_full_disk_is_reported_immediately(t *testing.T) {
	l := aliveBroker(t)
	l.SetFull(1070, true)
	s := l.Next(1070)
	if s.Heartbeat == nil || !s.Heartbeat.Full {
		t.Fatal("the controller isn't told", s)
	}
	l.SetFull(1080, false)
	l.OnHeartbeatResponse(1090, s.Sent, 7, HeartbeatResponse{LeaseMillis: 2500})
	if s := l.Next(1090); s.Heartbeat == nil || s.Heartbeat.Full {
		t.Error("it isn't told that there is room again", s)
	}
}

func TestLifecycle_registers_again(t *testing.T) {
	for _, status := range []HeartbeatStatus{HeartbeatUnknownBroker, HeartbeatStaleEpoch} {
		l := aliveBroker(t)
		l.OnHeartbeatResponse(1400, l.Next(1300).Sent, 7, HeartbeatResponse{Status: status})
		s := l.Next(1400)
		if !s.Register || !s.Again || l.State() != BrokerUnregistered {
			t.Error(status, s, l.State())
		}
		if s := l.Next(1410); s.Register {
			t.Error("two registrations are under way")
		}
		l.Registered(1420, 9, nil)
		if s := l.Next(1420); s.Heartbeat == nil || s.Heartbeat.BrokerEpoch != 9 || s.Heartbeat.HeardMillis != -1 {
			t.Error("after another registration", s.Heartbeat)
		}
		l.OnHeartbeatResponse(1430, 1300, 7, HeartbeatResponse{Status: status})
		if l.State() == BrokerUnregistered {
			t.Error("an answer to the earlier life ends this one")
		}
	}
}

// A process that goes on with its registration isn't fenced. Its node has carried that out before the response arrives.
func TestLifecycle_continues_with_a_registration(t *testing.T) {
	l := NewLifecycle(2, 250, 2500)
	l.Next(1000)
	l.MetadataApplied(1010, 20, &metadata.BrokerInfo{ID: 2, Epoch: 7})
	l.Registered(1020, 7, nil)
	if l.State() != BrokerUnfenced {
		t.Error(l.State())
	}
}

func TestLifecycle_a_registration_that_is_rejected(t *testing.T) {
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
	if !errors.Is(l.err, kerr.DuplicateBrokerRegistration) || last < 25_000 || last > 28_000 || tries < 10 || tries > 30 {
		t.Errorf("given up at %d after %d tries: %v", last, tries, l.err)
	}
}

func TestLifecycle_drain_REPL_09(t *testing.T) {
	for _, c := range []struct {
		name   string
		answer func(now int64) (HeartbeatResponse, bool)
		stops  int64
	}{
		{"it stops when it may", func(now int64) (HeartbeatResponse, bool) {
			return HeartbeatResponse{MayStop: now >= 2300},
				true
		}, 2300},
		{"it doesn't wait for ever", func(int64) (HeartbeatResponse, bool) {
			return HeartbeatResponse{LeaseMillis: 2500},
				true
		},
			2000 + drainMillis},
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
					if !s.Heartbeat.WantDrain {
						t.Fatal("it doesn't say that it wants to stop")
					}
					if a, ok := c.answer(now); ok {
						l.OnHeartbeatResponse(now, s.Sent, 7, a)
					}
				}
				l.Next(now)
				if l.State() == BrokerMayStop {
					if now < c.stops || now > c.stops+drainHeartbeatMillis {
						t.Errorf("it stops at %d, not %d", now, c.stops)
					}
					return
				}
				if now > 20_000 {
					t.Fatal("it never stops")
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
			if l.State() != BrokerFenced {
				t.Errorf("it is %v before it is to stop", l.State())
			}
			l.Stop(3)
			l.Next(3)
			if l.State() != c.want {
				t.Errorf("it is %v, want %v", l.State(), c.want)
			}
		})
	}
}

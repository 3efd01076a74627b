package quorum

import (
	"errors"

	"github.com/kbroker/kbroker/cluster/metadata"
)

// Times of a broker's life, in milliseconds.
const (
	// HeartbeatTimeoutMillis is how long a heartbeat may go unanswered until the next is sent.
	HeartbeatTimeoutMillis = 500
	// heartbeatAgainMillis is how long after a failed heartbeat, or one that found no controller, the next one is sent.
	heartbeatAgainMillis = 100
	// drainHeartbeatMillis is how often a broker that wants to stop asks whether it may.
	drainHeartbeatMillis = 50
	// registerAgainMillis is the pause after a registration that failed. It doubles up to maxRegisterAgainMillis.
	registerAgainMillis    = 100
	maxRegisterAgainMillis = 2_000
	// RegisterRefusedMillis is how long a broker keeps trying while the controller refuses its registration: the reason
	// may be the broker that it replaces, until that one is fenced.
	RegisterRefusedMillis = 15_000
	// drainMillis is how long a drain takes at most.
	drainMillis = 8_000
	// drainSilenceMillis is how long a draining broker waits for a controller that doesn't answer: maybe the whole cluster
	// is being stopped.
	drainSilenceMillis = 3_000
)

// BrokerState is a stage in a broker's life.
type BrokerState int8

const (
	// BrokerUnregistered: the broker isn't registered yet, or not any more.
	BrokerUnregistered BrokerState = iota
	// BrokerFenced: the broker is registered and may not lead.
	BrokerFenced
	// BrokerUnfenced: the broker may lead.
	BrokerUnfenced
	// BrokerDraining: the broker has asked to stop, and others take over what it leads.
	BrokerDraining
	// BrokerMayStop: the broker isn't needed any more, or has waited long enough.
	BrokerMayStop
)

func (s BrokerState) String() string {
	switch s {
	case BrokerUnregistered:
		return "unregistered"
	case BrokerFenced:
		return "fenced"
	case BrokerUnfenced:
		return "unfenced"
	case BrokerDraining:
		return "draining"
	case BrokerMayStop:
		return "may stop"
	default:
		return "unknown"
	}
}

// Lifecycle is the core of a broker's relation to the controller: the broker registers, sends heartbeats, and stops in
// good order. It has no goroutine, clock or I/O: its shell tells it what happened and does what Next returns.
//
// The lease: an answered heartbeat promises that for LeaseMillis after the heartbeat was sent, the controller gives
// nobody else what this broker leads because of its silence. Without a lease a broker must not act as a leader: the
// controller may have given its partitions away, and this broker may be the last to hear of it. So a broker that is cut
// off turns its clients away, rather than keep them waiting for acknowledgements that can't come. The lease runs on the
// broker's own clock, which includes pauses of the process. It is no promise for partitions that are given away on
// purpose, or because the broker's process seemed to be gone: see AwaitNewest.
type Lifecycle struct {
	nodeID int32
	// heartbeat is the interval between heartbeats.
	heartbeat int64
	// session is how long a broker may be silent.
	session int64

	// epoch is the epoch of the registration; -1: not registered.
	epoch       int64
	again       bool // this process has registered the broker before
	registering bool
	registerAt  int64 // when to register next
	registerGap int64
	refusedAt   int64 // since when the controller refuses the registration; 0: it doesn't
	err         error // why the broker has given up; nil: it hasn't

	sent     int64 // when the newest heartbeat was sent
	waiting  bool  // the newest heartbeat has no answer yet
	nextAt   int64 // when to send the next one
	heardAt  int64 // when the newest answered heartbeat was sent
	heard    bool
	leaseEnd int64 // 0: there is no lease
	applied  uint64
	ready    bool
	full     bool
	stalled  bool
	// leased is the length of the last lease; 0 if the broker never had one. toldFenced is set if the controller has
	// reported the broker as fenced since.
	leased     int64
	toldFenced bool
	// info is this broker in the image that this node has carried out; nil: it isn't registered there. unfenced: it may
	// lead by this.
	info     *metadata.BrokerInfo
	unfenced bool
	mayStop  bool
	drainAt  int64 // when the broker was told to stop
	drain    bool
	answerAt int64 // when the newest answer arrived
	// others are the other brokers that may lead, as this node's metadata say. stopping are brokers that have said that
	// they are about to stop. Both map ids to epochs.
	others, stopping map[int32]int64
	toldIndex        uint64 // the newest value of applied that a heartbeat has reported
}

// lifecycleStep says what the shell has to do.
type lifecycleStep struct {
	// Register: register this broker (RegisterBroker), then call Registered. Again says that this process has
	// registered it before.
	Register, Again bool
	// Heartbeat is to be sent to the controller; nil: none. Then call Answered or Failed with Sent.
	Heartbeat *Heartbeat
	Sent      int64
	// TimeoutMillis is how long to wait for the response to the heartbeat.
	TimeoutMillis int64
	// WakeAt is when to call Next again at the latest.
	WakeAt int64
}

func NewLifecycle(nodeID int32, heartbeatMillis, sessionMillis int64) *Lifecycle {
	return &Lifecycle{nodeID: nodeID, heartbeat: heartbeatMillis, session: sessionMillis, epoch: -1,
		registerGap: registerAgainMillis}
}

// State returns the broker's stage.
func (l *Lifecycle) State() BrokerState {
	switch {
	case l.drain && l.mayStop:
		return BrokerMayStop
	case l.drain:
		return BrokerDraining
	case l.epoch < 0:
		return BrokerUnregistered
	case l.unfenced:
		return BrokerUnfenced
	default:
		return BrokerFenced
	}
}

// Epoch returns the epoch of the broker's registration; -1: it isn't registered.
func (l *Lifecycle) Epoch() int64 { return l.epoch }

// Err returns why the broker has given up; nil: it hasn't.
func (l *Lifecycle) Err() error { return l.err }

// LeaseEnd returns when the broker's lease ends; 0: it has none.
func (l *Lifecycle) LeaseEnd() int64 { return l.leaseEnd }

// MayLead reports whether the broker may act as leader of the partitions that it leads by the metadata: it has a lease.
func (l *Lifecycle) MayLead(now int64) bool { return now < l.leaseEnd }

// Standing is what a broker knows about its right to lead, beyond its possibly outdated metadata.
type Standing int8

const (
	// StandingCurrent means that the broker has a lease, or has not had its first one yet.
	StandingCurrent Standing = iota
	// StandingLeaseExpired means that other brokers may have taken over its partitions.
	StandingLeaseExpired
	// StandingFenced means that they have.
	StandingFenced
)

// Standing returns the broker's standing.
func (l *Lifecycle) Standing(now int64) Standing {
	switch {
	case l.leased == 0 || l.MayLead(now):
		return StandingCurrent
	case l.toldFenced:
		return StandingFenced
	default:
		return StandingLeaseExpired
	}
}

// Next returns what the shell has to do now.
func (l *Lifecycle) Next(now int64) (step lifecycleStep) {
	step.WakeAt = now + l.heartbeat
	if l.drain && !l.mayStop {
		from := max(l.drainAt, l.answerAt)
		if l.epoch < 0 || l.Alone() || now-l.drainAt >= drainMillis || now-from >= drainSilenceMillis {
			l.mayStop = true
		}
		step.WakeAt = min(l.drainAt+drainMillis, from+drainSilenceMillis)
	}
	if l.mayStop || l.err != nil {
		return step
	}
	if l.epoch < 0 {
		switch {
		case l.registering:
		case now >= l.registerAt:
			l.registering = true
			step.Register, step.Again = true, l.again
		default:
			step.WakeAt = l.registerAt
		}
		return step
	}
	due := l.nextAt
	if l.waiting {
		due = l.sent + HeartbeatTimeoutMillis
	}
	if now >= due {
		step.Heartbeat, step.Sent = l.beat(now), now
		step.TimeoutMillis = max(l.session, l.leased) / 2 // a later response would not extend the session
		step.TimeoutMillis = max(step.TimeoutMillis, 2*HeartbeatTimeoutMillis)
		l.sent, l.waiting, l.nextAt = now, true, now+l.interval()
		due = now + HeartbeatTimeoutMillis
	}
	step.WakeAt = min(step.WakeAt, due)
	if now >= l.leaseEnd {
		l.leaseEnd = 0
	} else {
		step.WakeAt = min(step.WakeAt, l.leaseEnd)
	}
	return step
}

func (l *Lifecycle) interval() int64 {
	if l.drain {
		return min(l.heartbeat, drainHeartbeatMillis)
	}
	return l.heartbeat
}

// beat makes the next heartbeat.
func (l *Lifecycle) beat(now int64) *Heartbeat {
	h := &Heartbeat{BrokerID: l.nodeID, BrokerEpoch: l.epoch, Applied: l.applied, Ready: l.ready, WantDrain: l.drain,
		Full: l.full, Stalled: l.stalled, HeardMillis: -1}
	if l.heard {
		h.HeardMillis = max(now-l.heardAt, 0)
	}
	l.toldIndex = l.applied
	return h
}

// soon makes the next heartbeat due at once; if one is under way, as soon as that has ended.
func (l *Lifecycle) soon(now int64) { l.nextAt = min(l.nextAt, now) }

// Registered takes the outcome of a registration.
func (l *Lifecycle) Registered(now, epoch int64, err error) {
	l.registering = false
	if err == nil {
		l.epoch, l.again, l.registerGap, l.refusedAt = epoch, true, registerAgainMillis, 0
		l.heard, l.waiting, l.leaseEnd, l.unfenced, l.nextAt = false, false, 0, false, now
		l.MetadataApplied(now, l.applied, l.info) // the image may have the registration already
		return
	}
	l.registerAt = now + l.registerGap
	l.registerGap = min(2*l.registerGap, maxRegisterAgainMillis)
	if refusal := (*metadata.Refusal)(nil); !errors.As(err, &refusal) {
		l.refusedAt = 0
		return
	}
	if l.refusedAt == 0 {
		l.refusedAt = now
	}
	if now-l.refusedAt >= RegisterRefusedMillis {
		l.err = err
	}
}

// Answered takes the controller's answer to the heartbeat that was sent at the time sent, in the given epoch.
func (l *Lifecycle) Answered(now, sent, epoch int64, a HeartbeatAnswer) {
	if epoch != l.epoch {
		return // the answer belongs to an earlier registration
	}
	if sent == l.sent {
		l.waiting = false
	}
	switch a.Status {
	case HeartbeatAccepted:
	case HeartbeatUnknownBroker, HeartbeatStaleEpoch:
		l.epoch, l.leaseEnd, l.unfenced, l.waiting, l.registerAt = -1, 0, false, false, now
		return
	default:
		l.nextAt = now + min(heartbeatAgainMillis, l.interval())
		return
	}
	l.answerAt = max(l.answerAt, now)
	if a.MayStop && l.drain {
		l.mayStop = true
	}
	if l.heard && sent < l.heardAt {
		return // a newer heartbeat was answered before this one
	}
	// The controller didn't count a heartbeat that reports such an old answer, so send it another one.
	late := l.heard && now-l.heardAt > l.session/2
	l.heard, l.heardAt = true, sent
	l.toldFenced = a.Fenced && l.leased > 0
	if a.Fenced {
		l.leaseEnd = 0
	} else if end := sent + a.LeaseMillis; a.LeaseMillis > 0 && now < end {
		l.leaseEnd, l.leased = max(l.leaseEnd, end), a.LeaseMillis
	}
	if late || l.applied != l.toldIndex && l.drain {
		l.soon(now)
	}
}

// Failed says that the heartbeat that was sent at the time sent got no answer.
func (l *Lifecycle) Failed(now, sent int64) {
	if sent == l.sent && l.waiting {
		l.waiting = false
		l.nextAt = now + min(heartbeatAgainMillis, l.interval())
	}
}

// ControllerMoved says that there is a new controller. It is sent a heartbeat or a registration at once.
func (l *Lifecycle) ControllerMoved(now int64) {
	l.waiting, l.nextAt = false, now
	if l.epoch < 0 && !l.registering {
		l.registerAt = now
	}
}

// MetadataApplied says that this node has carried out the metadata up to index. info is this broker in them; nil: it
// isn't registered.
func (l *Lifecycle) MetadataApplied(now int64, index uint64, info *metadata.BrokerInfo) {
	fresh := l.epoch >= 0 && l.applied < uint64(l.epoch) && index >= uint64(l.epoch)
	l.applied, l.info = max(l.applied, index), info
	own := info != nil && info.Epoch == l.epoch
	unfenced := own && !info.Fenced
	if fresh || unfenced != l.unfenced || l.drain {
		l.soon(now)
	}
	l.unfenced = unfenced
	if own && info.Fenced {
		l.leaseEnd = 0
	}
}

// Awaited says that another broker is about to stop, and waits until all others have reported which metadata they have
// carried out.
func (l *Lifecycle) Awaited(now int64) { l.soon(now) }

// SetReady says that the broker can serve.
func (l *Lifecycle) SetReady(now int64) {
	if !l.ready {
		l.ready = true
		l.soon(now)
	}
}

// SetFull says whether the broker's disk lacks room for what the broker leads.
func (l *Lifecycle) SetFull(now int64, full bool) {
	if l.full != full {
		l.full = full
		l.soon(now)
	}
}

// SetStalled reports whether one of the broker's disks is stalled.
func (l *Lifecycle) SetStalled(now int64, stalled bool) {
	if l.stalled != stalled {
		l.stalled = stalled
		l.soon(now)
	}
}

// OthersAre says which other brokers may lead: their ids and epochs.
func (l *Lifecycle) OthersAre(others map[int32]int64) { l.others = others }

// OtherStops says that another broker, registered with the given epoch, is about to stop.
func (l *Lifecycle) OtherStops(id int32, epoch int64) {
	if epoch < 0 {
		return
	}
	if l.stopping == nil {
		l.stopping = map[int32]int64{}
	}
	if l.others[id] == epoch || len(l.stopping) < maxStopping {
		l.stopping[id] = epoch
	}
}

// OtherGone says that another broker's process has ended. It comes back with another epoch.
func (l *Lifecycle) OtherGone(id int32) {
	if epoch, ok := l.others[id]; ok {
		l.OtherStops(id, epoch)
	}
}

// maxStopping bounds how many stopping brokers are remembered that this node's metadata don't list.
const maxStopping = 1024

// Alone reports whether all other brokers are gone or about to stop, too, so that nobody is left to hand over to. Where
// a whole cluster is stopped, the last brokers have no majority that could let them go.
func (l *Lifecycle) Alone() bool {
	for id, epoch := range l.others {
		if said, stops := l.stopping[id]; !stops || said != epoch {
			return false
		}
	}
	return l.others != nil
}

// Stop tells the broker to stop.
func (l *Lifecycle) Stop(now int64) {
	if !l.drain {
		l.drain, l.drainAt, l.answerAt = true, now, now
		l.waiting, l.nextAt = false, now // the heartbeat under way doesn't ask to stop yet
	}
}

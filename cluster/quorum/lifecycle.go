package quorum

import (
	"errors"

	"github.com/kbroker/kbroker/cluster/metadata"
)

// Timeouts and intervals of a broker's lifecycle, in milliseconds.
const (
	// HeartbeatTimeoutMillis is how long a broker waits for a response before it sends the next heartbeat.
	HeartbeatTimeoutMillis = 500
	// heartbeatRetryMillis is the backoff after a heartbeat that failed or found no controller.
	heartbeatRetryMillis = 100
	// drainHeartbeatMillis is the heartbeat interval during a controlled shutdown.
	drainHeartbeatMillis = 50
	// registerBackoffMillis is the backoff after a failed registration. It doubles up to maxRegisterBackoffMillis.
	registerBackoffMillis    = 100
	maxRegisterBackoffMillis = 2_000
	// RegisterRejectedMillis is how long a broker retries a rejected registration before it gives up. A rejection may be
	// temporary, because the broker that it replaces may not be fenced yet.
	RegisterRejectedMillis = 15_000
	// drainMillis is the maximum duration of a controlled shutdown.
	drainMillis = 8_000
	// drainUnresponsiveMillis is how long a broker in controlled shutdown waits for an unresponsive controller. It is
	// short because the whole cluster may be stopping.
	drainUnresponsiveMillis = 3_000
)

// BrokerState is a state in a broker's lifecycle.
type BrokerState int8

const (
	// BrokerUnregistered means that the broker isn't registered yet, or no longer is.
	BrokerUnregistered BrokerState = iota
	// BrokerFenced means that the broker is registered but may not lead.
	BrokerFenced
	// BrokerUnfenced means that the broker may lead.
	BrokerUnfenced
	// BrokerDraining means that the broker has requested a controlled shutdown, and other brokers are taking over its
	// partitions.
	BrokerDraining
	// BrokerMayStop means that the controlled shutdown is complete or has timed out.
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

// Lifecycle is the state machine for a broker's session with the controller: registration, heartbeats and controlled
// shutdown. It has no goroutine, clock or I/O: its owner reports events and performs the actions that Next returns.
//
// A heartbeat response grants a lease: for LeaseMillis after the heartbeat was sent, the controller does not fence this
// broker for missing heartbeats. A broker without a lease must not serve clients as a leader, because its partitions
// may have new leaders that it doesn't know about. So an isolated broker rejects client requests instead of letting
// them wait for replication that cannot complete. The lease is measured on the broker's own clock, which keeps running
// while the process is paused. Even during a lease, a partition can get a new leader through a planned leader change or
// after a reported process exit. To rule that out, see ReadIndexQueue.AwaitLatestMetadata.
type Lifecycle struct {
	nodeID int32
	// heartbeat is the interval between heartbeats.
	heartbeat int64
	// session is the configured session timeout.
	session int64
	// votePolicy is reported in each heartbeat.
	votePolicy VotePolicy

	// epoch is the broker epoch, or -1 if the broker isn't registered.
	epoch           int64
	registeredOnce  bool // set if this process has registered the broker before
	registering     bool
	registerAt      int64 // when to register next
	registerBackoff int64
	rejectedAt      int64 // when the controller started to reject the registration, or 0
	err             error // the fatal registration error, or nil

	sent           int64 // when the latest heartbeat was sent
	waiting        bool  // the latest heartbeat has no response yet
	nextAt         int64 // when to send the next heartbeat
	heard          bool  // the controller has accepted a heartbeat in this broker epoch
	heardAt        int64 // when the latest accepted heartbeat was sent
	lastResponseAt int64 // when the latest response arrived

	leaseEnd int64 // when the lease expires; 0 if there is no lease
	// leased is the duration of the last lease, or 0 if the broker never had one. knownFenced is set if the controller has
	// reported the broker as fenced since then.
	leased      int64
	knownFenced bool

	// Heartbeats report these four fields.
	applied       uint64
	ready         bool
	full          bool
	stalled       bool
	reportedIndex uint64 // the value of applied in the latest heartbeat

	// info is this broker's registration in the applied image, or nil. unfenced is set if the broker is unfenced in that
	// image.
	info     *metadata.BrokerInfo
	unfenced bool

	drain   bool  // the controlled shutdown has started
	drainAt int64 // when it started
	mayStop bool  // it is complete, or has timed out
	// others are the other active brokers according to this node's metadata. stopping are the brokers that have announced
	// their shutdown or have exited. Both map IDs to epochs.
	others, stopping map[int32]int64
}

// lifecycleStep lists the actions for the owner of a Lifecycle.
type lifecycleStep struct {
	// Register requests a RegisterBroker operation, followed by a call of Registered. Again is set if this process has
	// registered before.
	Register, Again bool
	// Heartbeat, if set, must be sent to the controller. Afterwards, call OnHeartbeatResponse or Failed, and pass the Sent
	// field as the send time.
	Heartbeat *Heartbeat
	Sent      int64
	// TimeoutMillis is how long to wait for the response to the heartbeat.
	TimeoutMillis int64
	// WakeAt is when to call Next again at the latest.
	WakeAt int64
}

// NewLifecycle returns the Lifecycle of a broker that isn't registered yet.
func NewLifecycle(nodeID int32, heartbeatMillis, sessionMillis int64) *Lifecycle {
	return &Lifecycle{nodeID: nodeID, heartbeat: heartbeatMillis, session: sessionMillis, epoch: -1,
		registerBackoff: registerBackoffMillis}
}

// State returns the broker's state.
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

// Epoch returns the broker epoch, or -1 if the broker isn't registered.
func (l *Lifecycle) Epoch() int64 { return l.epoch }

// Err returns the error with which the registration failed permanently, or nil.
func (l *Lifecycle) Err() error { return l.err }

// LeaseEnd returns when the broker's lease expires, or 0 if it has none.
func (l *Lifecycle) LeaseEnd() int64 { return l.leaseEnd }

// MayLead reports whether the broker has a lease, and so may act as leader of the partitions that the metadata assigns
// to it.
func (l *Lifecycle) MayLead(now int64) bool { return now < l.leaseEnd }

// LeaseStatus is a broker's own view of whether it may lead, which can be more recent than its metadata.
type LeaseStatus int8

const (
	// LeaseCurrent means that the broker has a lease, or has not had its first one yet.
	LeaseCurrent LeaseStatus = iota
	// LeaseExpired means that the broker's lease has expired, so other brokers may have taken over its partitions.
	LeaseExpired
	// LeaseFenced means that the controller has fenced the broker and elected new leaders for its partitions.
	LeaseFenced
)

// LeaseStatus returns the state of the broker's lease.
func (l *Lifecycle) LeaseStatus(now int64) LeaseStatus {
	switch {
	case l.leased == 0 || l.MayLead(now):
		return LeaseCurrent
	case l.knownFenced:
		return LeaseFenced
	default:
		return LeaseExpired
	}
}

// Next returns the actions that are due.
func (l *Lifecycle) Next(now int64) (step lifecycleStep) {
	step.WakeAt = now + l.heartbeat
	if l.drain && !l.mayStop {
		deadline := l.drainDeadline()
		nothingToWaitFor := l.epoch < 0 || l.AllOthersStopping()
		l.mayStop = nothingToWaitFor || now >= deadline
		step.WakeAt = deadline
	}
	if l.mayStop || l.err != nil {
		return step
	}

	if l.epoch < 0 {
		l.scheduleRegistration(now, &step)
		return step
	}
	l.scheduleHeartbeat(now, &step)

	if now >= l.leaseEnd {
		l.leaseEnd = 0
	} else {
		step.WakeAt = min(step.WakeAt, l.leaseEnd)
	}
	return step
}

// drainDeadline returns when the broker stops waiting for the controller to complete its controlled shutdown.
func (l *Lifecycle) drainDeadline() int64 {
	unresponsiveSince := max(l.drainAt, l.lastResponseAt)
	return min(l.drainAt+drainMillis, unresponsiveSince+drainUnresponsiveMillis)
}

// scheduleRegistration adds a registration to the step if one is due. Only one is in flight at a time.
func (l *Lifecycle) scheduleRegistration(now int64, step *lifecycleStep) {
	if l.registering {
		return
	}
	if now < l.registerAt {
		step.WakeAt = l.registerAt
		return
	}
	l.registering = true
	step.Register = true
	step.Again = l.registeredOnce
}

// scheduleHeartbeat adds a heartbeat to the step if one is due. If a response takes longer than HeartbeatTimeoutMillis,
// the next heartbeat is sent while the previous one is still in flight.
func (l *Lifecycle) scheduleHeartbeat(now int64, step *lifecycleStep) {
	due := l.nextAt
	if l.waiting {
		due = l.sent + HeartbeatTimeoutMillis
	}
	if now < due {
		step.WakeAt = min(step.WakeAt, due)
		return
	}

	step.Heartbeat = l.nextHeartbeat(now)
	step.Sent = now
	// A response that takes longer than half the session timeout would no longer extend the session.
	step.TimeoutMillis = max(l.session/2, l.leased/2, 2*HeartbeatTimeoutMillis)
	step.WakeAt = min(step.WakeAt, now+HeartbeatTimeoutMillis)

	l.sent = now
	l.waiting = true
	l.nextAt = now + l.interval()
}

func (l *Lifecycle) interval() int64 {
	if l.drain {
		return min(l.heartbeat, drainHeartbeatMillis)
	}
	return l.heartbeat
}

// nextHeartbeat returns the next heartbeat.
func (l *Lifecycle) nextHeartbeat(now int64) *Heartbeat {
	h := &Heartbeat{BrokerID: l.nodeID, BrokerEpoch: l.epoch, Applied: l.applied, Ready: l.ready, WantDrain: l.drain,
		Full: l.full, Stalled: l.stalled, HeardMillis: -1, ReportsLogs: true, VotePolicy: l.votePolicy}
	if l.heard {
		h.HeardMillis = max(now-l.heardAt, 0)
	}
	l.reportedIndex = l.applied
	return h
}

// sendSoon makes the next heartbeat due immediately, or as soon as the one in flight completes.
func (l *Lifecycle) sendSoon(now int64) { l.nextAt = min(l.nextAt, now) }

// Registered handles the result of a registration.
func (l *Lifecycle) Registered(now, epoch int64, err error) {
	l.registering = false
	if err != nil {
		l.registrationFailed(now, err)
		return
	}

	l.epoch = epoch
	l.registeredOnce = true
	l.registerBackoff = registerBackoffMillis
	l.rejectedAt = 0

	// Nothing that the controller has granted in an earlier epoch counts in this one.
	l.heard, l.waiting = false, false
	l.leaseEnd = 0
	l.unfenced = false
	l.nextAt = now

	// Check the metadata again, because this node may have applied the registration before the response arrived.
	l.MetadataApplied(now, l.applied, l.info)
}

// registrationFailed schedules the next attempt. The broker gives up only if the controller has rejected every attempt
// for RegisterRejectedMillis; it waits indefinitely for a controller that doesn't respond.
func (l *Lifecycle) registrationFailed(now int64, err error) {
	l.registerAt = now + l.registerBackoff
	l.registerBackoff = min(2*l.registerBackoff, maxRegisterBackoffMillis)

	if _, rejected := errors.AsType[*metadata.APIError](err); !rejected {
		l.rejectedAt = 0
		return
	}
	if l.rejectedAt == 0 {
		l.rejectedAt = now
	}
	if now-l.rejectedAt >= RegisterRejectedMillis {
		l.err = err
	}
}

// OnHeartbeatResponse handles the response to the heartbeat with the given send time, in the given epoch.
func (l *Lifecycle) OnHeartbeatResponse(now, sent, epoch int64, response HeartbeatResponse) {
	if epoch != l.epoch {
		return // the response belongs to an earlier registration
	}
	if sent == l.sent {
		l.waiting = false
	}

	switch response.Status {
	case HeartbeatAccepted:
		l.heartbeatAccepted(now, sent, response)
	case HeartbeatUnknownBroker, HeartbeatStaleEpoch: // the registration is gone, so register again
		l.epoch = -1
		l.registerAt = now
		l.leaseEnd = 0
		l.unfenced = false
		l.waiting = false
	default: // the receiver isn't the active controller
		l.nextAt = now + min(heartbeatRetryMillis, l.interval())
	}
}

func (l *Lifecycle) heartbeatAccepted(now, sent int64, response HeartbeatResponse) {
	l.lastResponseAt = max(l.lastResponseAt, now)
	if response.MayStop && l.drain {
		l.mayStop = true
	}
	if l.heard && sent < l.heardAt {
		return // a later heartbeat got its response first
	}

	// A heartbeat whose HeardMillis exceeds half the session timeout doesn't extend the session. If that may have been
	// true of this heartbeat, send another one.
	late := l.heard && now-l.heardAt > l.session/2
	// A broker in controlled shutdown reports each change of its applied index without delay.
	unreportedIndex := l.drain && l.applied != l.reportedIndex
	if late || unreportedIndex {
		l.sendSoon(now)
	}
	l.heard, l.heardAt = true, sent

	l.knownFenced = response.Fenced && l.leased > 0
	if response.Fenced {
		l.leaseEnd = 0
		return
	}
	// The lease counts from the sending, which can't be later than the controller's start of the session.
	if end := sent + response.LeaseMillis; response.LeaseMillis > 0 && now < end {
		l.leaseEnd = max(l.leaseEnd, end)
		l.leased = response.LeaseMillis
	}
}

// Failed records that the heartbeat with the given send time got no response.
func (l *Lifecycle) Failed(now, sent int64) {
	if sent == l.sent && l.waiting {
		l.waiting = false
		l.nextAt = now + min(heartbeatRetryMillis, l.interval())
	}
}

// ControllerMoved records that there is a new controller. The next heartbeat or registration is then sent immediately.
func (l *Lifecycle) ControllerMoved(now int64) {
	l.waiting, l.nextAt = false, now
	if l.epoch < 0 && !l.registering {
		l.registerAt = now
	}
}

// MetadataApplied records that this node has applied the metadata up to the given index. info is this broker's
// registration, or nil if it is not registered.
func (l *Lifecycle) MetadataApplied(now int64, index uint64, info *metadata.BrokerInfo) {
	// A broker epoch is the index of the registration, which the broker must have applied before it is unfenced.
	reachedRegistration := l.epoch >= 0 && l.applied < uint64(l.epoch) && index >= uint64(l.epoch)
	l.applied = max(l.applied, index)
	l.info = info

	// Only the response to a heartbeat brings an unfenced broker its lease.
	ownRegistration := info != nil && info.Epoch == l.epoch
	unfenced := ownRegistration && !info.Fenced
	if reachedRegistration || unfenced != l.unfenced || l.drain {
		l.sendSoon(now)
	}

	l.unfenced = unfenced
	if ownRegistration && info.Fenced {
		l.leaseEnd = 0
	}
}

// OnReportRequested makes the next heartbeat due immediately, because another broker's controlled shutdown is waiting
// for this broker to report its applied index.
func (l *Lifecycle) OnReportRequested(now int64) { l.sendSoon(now) }

// SetReady records that the broker can serve clients.
func (l *Lifecycle) SetReady(now int64) {
	if !l.ready {
		l.ready = true
		l.sendSoon(now)
	}
}

// SetFull records whether the broker's disk is out of space for the partitions that it leads.
func (l *Lifecycle) SetFull(now int64, full bool) {
	if l.full != full {
		l.full = full
		l.sendSoon(now)
	}
}

// SetStalled records whether one of the broker's disks is stalled.
func (l *Lifecycle) SetStalled(now int64, stalled bool) {
	if l.stalled != stalled {
		l.stalled = stalled
		l.sendSoon(now)
	}
}

// SetVotePolicy replaces the default, VotesStay.
func (l *Lifecycle) SetVotePolicy(policy VotePolicy) { l.votePolicy = policy }

// SetOtherBrokers sets the IDs and epochs of the other active brokers.
func (l *Lifecycle) SetOtherBrokers(others map[int32]int64) { l.others = others }

// OnBrokerStopping records that another broker, registered with the given epoch, is shutting down.
func (l *Lifecycle) OnBrokerStopping(id int32, epoch int64) {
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

// OnBrokerExited records that another broker's process has exited. After a restart, that broker has a new epoch.
func (l *Lifecycle) OnBrokerExited(id int32) {
	if epoch, ok := l.others[id]; ok {
		l.OnBrokerStopping(id, epoch)
	}
}

// maxStopping limits the number of remembered stopping brokers that aren't in this node's metadata.
const maxStopping = 1024

// AllOthersStopping reports whether all other brokers have exited or are also shutting down, so that none can take over
// leadership. When a whole cluster is stopped, the last brokers must not wait for the controller, because the quorum
// has lost its majority.
func (l *Lifecycle) AllOthersStopping() bool {
	for id, epoch := range l.others {
		if announced, stops := l.stopping[id]; !stops || announced != epoch {
			return false
		}
	}
	return l.others != nil // nil until the first metadata is applied
}

// Stop starts the controlled shutdown.
func (l *Lifecycle) Stop(now int64) {
	if l.drain {
		return
	}
	l.drain, l.drainAt = true, now
	l.lastResponseAt = now

	// Send a new heartbeat immediately, because the one in flight does not request the shutdown.
	l.waiting, l.nextAt = false, now
}

package quorum

import (
	"slices"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/config"
)

// Timeouts and intervals of the active controller, in milliseconds.
const (
	// minSessionMillis is the lower bound for broker.session.timeout.ms.
	minSessionMillis = 500
	// maxClockStepMillis is the most that the supervisor's clock advances between two checks of the brokers. If more time
	// has passed, this controller was paused and could not receive heartbeats, so the excess doesn't count against the
	// brokers' sessions.
	maxClockStepMillis = 500
	// checkIntervalMillis is the longest time between two checks of the brokers.
	checkIntervalMillis = 250
	// takeoverGraceMillis is the minimum time that a new controller waits for a broker whose heartbeats were already
	// overdue. The broker may only have lost its connection to the previous controller.
	takeoverGraceMillis = 500
	// lostGuardMillis is how long heartbeats from a process may still arrive after its exit was reported.
	lostGuardMillis = 100
	// If a broker's exit has been falsely reported falseAlarms times within falseAlarmMillis, another report no longer
	// fences the broker. It only shortens the broker's session to suspectSessionMillis.
	falseAlarms          = 3
	falseAlarmMillis     = 60_000
	suspectSessionMillis = 700
	// proposalRetryMillis is how long the supervisor waits for a change to take effect before it proposes the change
	// again.
	proposalRetryMillis = 250
	// drainTimeoutMillis limits how long a broker in controlled shutdown waits for its leaderships to move and for all
	// other brokers to apply those moves.
	drainTimeoutMillis = 5_000
	// growSettleMillis is how long the supervisor waits after a broker becomes active before it adds replicas to internal
	// topics.
	growSettleMillis = 2_000
	// growCheckMillis is the interval at which the supervisor checks whether internal topics can get more replicas.
	growCheckMillis = 5_000
	// freeSpaceSettleMillis is how long a broker whose disk was full must have free space before it leads partitions
	// again. The delay doubles each time the disk fills up again within recentWindowMillis.
	freeSpaceSettleMillis = 30_000
)

// supervisorConfig configures a supervisor.
type supervisorConfig struct {
	// NodeID is the controller's node ID.
	NodeID int32
	// SessionMillis is the time without a heartbeat after which a broker is fenced.
	SessionMillis int64
	// AutoBalance enables automatic preferred leader election, at least every BalanceMillis.
	AutoBalance   bool
	BalanceMillis int64
	// Format is the operation that formats a new cluster. It is proposed while the image is empty. If it is nil, the
	// supervisor doesn't format the cluster.
	Format metadata.Operation
	// Overdue are the brokers whose heartbeats were overdue at the previous controller.
	Overdue []OverdueBroker
	// Lost are the nodes whose process is known to have exited.
	Lost []int32
	// Cold is set if this process has known no other controller, so that all brokers may have been down.
	Cold bool
}

// newSupervisorConfig builds a supervisorConfig from the broker's static configuration.
func newSupervisorConfig(nodeID int32, static *config.Static) supervisorConfig {
	return supervisorConfig{
		NodeID:        nodeID,
		SessionMillis: SessionMillis(static),
		AutoBalance:   static.Bool("auto.leader.rebalance.enable"),
		BalanceMillis: static.Long("leader.imbalance.check.interval.seconds") * 1000,
	}
}

// SessionMillis returns the configured time without a heartbeat after which a broker is fenced.
func SessionMillis(static *config.Static) int64 {
	return max(int64(static.Int("broker.session.timeout.ms")), minSessionMillis)
}

// HeartbeatMillis returns the broker heartbeat interval. It is short enough that a few heartbeats may be lost within a
// session.
func HeartbeatMillis(static *config.Static) int64 {
	return min(max(int64(static.Int("broker.heartbeat.interval.ms")), 10), SessionMillis(static)/4)
}

// supervisor is the state machine with which the active controller decides which brokers are alive, which may lead and
// which vote. A node creates a new one each time it becomes the controller. It has no goroutine, clock or I/O: it takes
// heartbeats, process exits and the time, and returns the next operation or voter change to commit. It learns from the
// image whether an operation was committed.
//
// Rules:
//
//   - A broker whose process has exited is fenced immediately, and an unresponsive one after a session timeout. Time in
//     which this controller was paused does not count.
//   - If a broker's heartbeats arrive but the responses don't reach it, those heartbeats do not extend its session.
//     Such a broker loses its lease and can't serve clients, so it must be fenced.
//   - A broker with a stalled disk is fenced until the disk has worked for a while.
//   - A broker is unfenced once it is ready and has applied its own registration.
//   - A broker in controlled shutdown loses its leaderships. It may stop once it leads no partition and all other
//     brokers have applied that change.
//   - A broker whose disk is full gives up leadership of the partitions for which other in-sync replicas have space. It
//     leads again once it has had free space for a while.
//   - After a false report of an exit, a broker is fenced only until its next heartbeat.
type supervisor struct {
	cfg supervisorConfig
	// lastNow is the latest time on the caller's clock. The field at is the supervisor's own clock, which excludes the
	// time during which this controller was paused. Sessions are measured on the supervisor's clock. Both are in
	// milliseconds.
	at, lastNow int64
	// startedAt is the value of at when this supervisor was created.
	startedAt int64
	// quorumAgeMillis is the time since the last contact with a majority of the voters. quorumSeen is when that was
	// measured, on the caller's clock.
	quorumAgeMillis, quorumSeen int64

	brokers map[int32]*brokerSession
	balance leaderBalance
	voters  voterWatch
	// growAt is when to check next whether internal topics can get more replicas.
	growAt int64
	// formatProposedAt is when Format was last proposed.
	formatProposedAt int64
	// observed is what elections need to know about the brokers; see observe. electionsDue is set if it has changed since
	// the partitions without a leader were last looked at.
	observed     metadata.Observations
	electionsDue bool
	offline      offlineWatch
}

// newSupervisor returns a supervisor for the brokers of img.
func newSupervisor(cfg supervisorConfig, now int64, img *metadata.Image) *supervisor {
	s := &supervisor{
		cfg:              cfg,
		at:               now,
		lastNow:          now,
		startedAt:        now,
		quorumSeen:       now,
		brokers:          map[int32]*brokerSession{},
		growAt:           now + growSettleMillis,
		formatProposedAt: now - proposalRetryMillis,
	}
	s.balance.begin(now, cfg.BalanceMillis)
	s.voters.begin(now)
	s.syncBrokers(img)

	// syncBrokers gives each broker a full session. A broker that was overdue at the previous controller keeps only
	// the rest of its session, but at least takeoverGraceMillis.
	earliestContact := now - cfg.SessionMillis + min(takeoverGraceMillis, cfg.SessionMillis)
	for _, overdue := range cfg.Overdue {
		b := s.brokers[overdue.BrokerID]
		if b == nil {
			continue
		}
		restarted := overdue.BrokerEpoch != 0 && overdue.BrokerEpoch != b.epoch
		if !restarted {
			b.contact = max(now-overdue.Millis, earliestContact)
		}
	}
	for _, id := range cfg.Lost {
		s.markExited(id)
	}
	return s
}

// advance moves the clock to now, by at most maxClockStepMillis.
func (s *supervisor) advance(now int64) {
	s.at += min(max(now-s.lastNow, 0), maxClockStepMillis)
	s.lastNow = now
}

// syncBrokers reconciles the sessions with the brokers in img.
func (s *supervisor) syncBrokers(img *metadata.Image) {
	for _, info := range img.Brokers() {
		if b := s.brokers[info.ID]; b == nil || b.epoch != info.Epoch {
			s.startSession(info)
		}
		s.syncSession(s.brokers[info.ID], info)
	}

	for id := range s.brokers { // the random map order doesn't affect the result
		if img.Broker(id) == nil {
			delete(s.brokers, id)
		}
	}
}

// startSession starts the session of a registration that this controller hasn't seen yet.
func (s *supervisor) startSession(info *metadata.BrokerInfo) {
	b := &brokerSession{
		epoch:      info.Epoch,
		fenced:     info.Fenced,
		since:      s.at,
		contact:    s.at,
		fullAt:     s.at,
		proposedAt: s.at - proposalRetryMillis,
	}

	// A restart doesn't reset the backoffs of a broker that keeps failing.
	if previous := s.brokers[info.ID]; previous != nil {
		b.fencings = previous.fencings
		b.diskFullTimes = previous.diskFullTimes
		b.alarms = previous.alarms

		// The new registration has fenced the broker before this controller noticed that it had failed.
		crashed := !previous.fenced && previous.drainFrom == 0
		if crashed && info.Fenced {
			b.fencings.add(s.at)
		}
	}

	s.brokers[info.ID] = b
	s.electionsDue = true
	if !b.fenced {
		s.onBrokerReturned()
	}
}

// syncSession records how a broker's state in the metadata has changed since the last call.
func (s *supervisor) syncSession(b *brokerSession, info *metadata.BrokerInfo) {
	if b.fenced != info.Fenced {
		b.fenced = info.Fenced
		b.since = s.at
		s.electionsDue = true
		switch {
		case !info.Fenced:
			s.onBrokerReturned()
		case !info.Draining:
			b.fencings.add(s.at)
		}
	}

	if info.Draining && b.drainFrom == 0 {
		b.drainFrom = s.at
	}

	if b.full != info.Full {
		b.full = info.Full
		if info.Full {
			b.diskFullTimes.add(s.at)
		} else {
			s.onBrokerReturned()
		}
	}
}

// onBrokerReturned records that a broker has become eligible to lead. This postpones preferred leader election and the
// expansion of internal topics until the brokers are stable.
func (s *supervisor) onBrokerReturned() {
	s.balance.onBrokerReturned(s.at)
	s.growAt = s.at + growSettleMillis
}

// lost handles the exit of a node's process.
func (s *supervisor) lost(now int64, node int32) {
	s.advance(now)
	if node != s.cfg.NodeID {
		s.markExited(node)
	}
}

// markExited marks a broker's process as exited. After too many false reports, it only shortens the broker's session.
func (s *supervisor) markExited(node int32) {
	b := s.brokers[node]
	if b == nil {
		return
	}

	recentAlarms := 0
	for _, at := range b.alarms {
		if s.at-at < falseAlarmMillis {
			recentAlarms++
		}
	}
	if recentAlarms >= falseAlarms {
		remaining := s.expiry(b) - s.at
		b.contact -= max(remaining-suspectSessionMillis, 0)
		return
	}

	b.lost, b.lostAt = true, s.at
}

// heartbeat handles a broker's heartbeat and returns the response. img is the latest image.
func (s *supervisor) heartbeat(now int64, img *metadata.Image, h Heartbeat) HeartbeatResponse {
	s.advance(now)
	s.syncBrokers(img)

	info := img.Broker(h.BrokerID)
	switch {
	case info == nil:
		return HeartbeatResponse{Status: HeartbeatUnknownBroker, Fenced: true}
	case info.Epoch != h.BrokerEpoch:
		return HeartbeatResponse{Status: HeartbeatStaleEpoch, Fenced: true}
	}
	b := s.brokers[h.BrokerID]
	response := HeartbeatResponse{Fenced: info.Fenced, Overdue: s.overdueBrokers(h.BrokerID)}

	if b.lost {
		if s.at-b.lostAt < lostGuardMillis {
			return response // the process may have sent this heartbeat before it exited
		}
		b.recordFalseAlarm(s.at)
	}

	// A broker that gets no responses has no lease and can't serve clients, so its session must expire.
	getsResponses := h.HeardMillis <= s.cfg.SessionMillis/2
	if getsResponses {
		b.contact = s.at
		b.grantedMillis = s.cfg.SessionMillis
	}
	// Another controller may have been elected at any time since the last contact with a majority, so the lease counts
	// from that contact.
	if getsResponses && !info.Fenced {
		response.LeaseMillis = max(s.cfg.SessionMillis-s.quorumAge(now), 0)
	}

	if b.delaysLeadership && !h.DelaysLeadership {
		s.balance.onBrokerReturned(s.at)
	}
	b.recordHeartbeat(s.at, h)
	response.MayStop = h.WantDrain && s.mayStop(img, info, b)
	b.mayStop = b.mayStop || response.MayStop
	return response
}

// overdueBrokers lists the brokers other than the requester whose heartbeats are overdue.
func (s *supervisor) overdueBrokers(requester int32) (list []OverdueBroker) {
	for id, b := range s.brokers {
		age := s.at - b.contact
		overdue := b.lost || age > s.cfg.SessionMillis/4
		if overdue && id != requester && !b.fenced {
			list = append(list, OverdueBroker{BrokerID: id, BrokerEpoch: b.epoch, Millis: age})
		}
	}
	slices.SortFunc(list, func(a, b OverdueBroker) int { return int(a.BrokerID) - int(b.BrokerID) })
	return list
}

// quorumAge returns how long ago a majority of the voters was last known to follow this controller. Up to that moment,
// no other controller can have been elected.
func (s *supervisor) quorumAge(now int64) int64 {
	return s.quorumAgeMillis + max(now-s.quorumSeen, 0)
}

// observeQuorum measures the age of the last contact with a majority.
func (s *supervisor) observeQuorum(now int64, q Quorum) {
	ages := make([]int64, 0, len(q.Voters))
	for _, id := range q.Voters {
		switch contact := q.Progress[id].LastContactMillis; {
		case id == s.cfg.NodeID:
			ages = append(ages, 0)
		case contact == 0: // no message yet
			ages = append(ages, max(s.at-s.startedAt, 0))
		default:
			ages = append(ages, max(now-contact, 0))
		}
	}

	// A majority has been in contact at least as recently as the median voter.
	slices.Sort(ages)
	s.quorumSeen = now
	s.quorumAgeMillis = 0
	if len(ages) > 0 {
		s.quorumAgeMillis = ages[len(ages)/2]
	}
}

// othersCanLead reports whether any other broker may become a leader.
func (s *supervisor) othersCanLead(img *metadata.Image, id int32) bool {
	return slices.ContainsFunc(img.Brokers(), func(b *metadata.BrokerInfo) bool { return b.ID != id && b.Active() })
}

// next returns what to commit next: an operation, a voter change, or nothing. The caller proposes an operation or voter
// change immediately, and calls next again. If there is nothing to commit, the caller calls next whenever something has
// changed, and no later than wakeAt, which is on the same clock as now.
func (s *supervisor) next(now int64, img *metadata.Image, q Quorum) (op metadata.Operation, change *VoterChange,
	wakeAt int64) {
	s.advance(now)
	if img.ClusterID == "" {
		if s.cfg.Format != nil && s.at-s.formatProposedAt >= proposalRetryMillis {
			s.formatProposedAt = s.at
			return s.cfg.Format, nil, now
		}
		return nil, nil, now + checkIntervalMillis
	}

	s.syncBrokers(img)
	s.observeQuorum(now, q)
	s.voters.update(s, now, img, q)
	checkAt := s.at + checkIntervalMillis

	// What makes partitions available comes first.
	for _, info := range img.Brokers() {
		op, at := s.forBroker(img, info)
		if op != nil {
			return op, nil, now
		}
		checkAt = min(checkAt, at)
	}
	if s.needsElections(img) {
		return metadata.ElectMissingLeaders{}, nil, now
	}

	change, retryAt := s.voters.next(s, img, q)
	if change != nil {
		return nil, change, now
	}
	if retryAt > 0 {
		checkAt = min(checkAt, retryAt)
	}

	if s.cfg.AutoBalance && s.balance.due(s, img) {
		return metadata.BalanceLeaders{}, nil, now
	}
	if s.at >= s.growAt {
		s.growAt = s.at + growCheckMillis
		return metadata.GrowInternalTopics{}, nil, now
	}
	return nil, nil, now + max(checkAt-s.at, 1) // checkAt is on the supervisor's clock
}

// forBroker returns the operation to propose for a broker now, if any, and when to check again.
func (s *supervisor) forBroker(img *metadata.Image, info *metadata.BrokerInfo) (op metadata.Operation, checkAt int64) {
	b := s.brokers[info.ID]
	checkAt = s.at + checkIntervalMillis

	op = s.neededOperation(img, info, b)
	if op == nil {
		if !info.Fenced {
			checkAt = min(checkAt, s.expiry(b))
		}
		return nil, checkAt
	}

	if retryAt := b.proposedAt + proposalRetryMillis; op == b.proposed && s.at < retryAt {
		return nil, min(checkAt, retryAt)
	}
	b.proposed, b.proposedAt = op, s.at
	return op, s.at
}

// neededOperation returns the most urgent operation that brings a broker's metadata in line with its session, or nil.
func (s *supervisor) neededOperation(img *metadata.Image, info *metadata.BrokerInfo,
	b *brokerSession) metadata.Operation {
	switch {
	case s.mustFence(img, info, b):
		return metadata.FenceBroker{BrokerID: info.ID, BrokerEpoch: info.Epoch}
	case info.Active() && b.wantDrain && s.othersCanLead(img, info.ID):
		return metadata.DrainBroker{BrokerID: info.ID, BrokerEpoch: info.Epoch}
	case s.mayUnfence(img, info, b):
		return metadata.UnfenceBroker{BrokerID: info.ID, BrokerEpoch: info.Epoch}
	case s.mustMoveLeadersFromFullDisk(img, info, b):
		return metadata.SetBrokerFull{BrokerID: info.ID, BrokerEpoch: info.Epoch, Full: true}
	case info.Full && s.freeSpaceHasSettled(b):
		return metadata.SetBrokerFull{BrokerID: info.ID, BrokerEpoch: info.Epoch, Full: false}
	}
	return nil
}

// alive reports whether a broker's session continues: it hasn't expired, and no exit of its process was reported.
func (s *supervisor) alive(b *brokerSession) bool { return !b.lost && s.at < s.expiry(b) }

func (s *supervisor) mustFence(img *metadata.Image, info *metadata.BrokerInfo, b *brokerSession) bool {
	if info.Fenced {
		return false
	}
	return !s.alive(b) || s.mustFenceForStall(img, info.ID)
}

func (s *supervisor) mayUnfence(img *metadata.Image, info *metadata.BrokerInfo, b *brokerSession) bool {
	if !info.Fenced || !s.alive(b) {
		return false
	}
	wantsToServe := b.heard && b.ready && !b.wantDrain
	appliedRegistration := b.applied >= uint64(info.Epoch) // a broker epoch is the index of the registration
	return wantsToServe && appliedRegistration && s.diskRecovered(img, info.ID)
}

func (s *supervisor) mustMoveLeadersFromFullDisk(img *metadata.Image, info *metadata.BrokerInfo,
	b *brokerSession) bool {
	if !b.reportsFull {
		return false
	}
	if !info.Full {
		return true
	}
	// One SetBrokerFull moves only a limited number of leaders, and only to replicas that were in sync at the time.
	return s.at >= b.proposedAt+proposalRetryMillis && metadata.CanMoveLeadersFromFullBroker(img, info.ID)
}

// freeSpaceHasSettled reports whether a broker has had free space for long enough to lead again. Without the delay,
// leadership would move back and forth.
func (s *supervisor) freeSpaceHasSettled(b *brokerSession) bool {
	if !b.heard || b.reportsFull {
		return false
	}
	return s.at-b.fullAt >= exponentialBackoff(freeSpaceSettleMillis, b.diskFullTimes.recent(s.at), recentWindowMillis)
}

// expiry returns when a broker's session expires. Even if the session timeout has been lowered, the session never
// expires before the last lease that was granted.
func (s *supervisor) expiry(b *brokerSession) int64 {
	return b.contact + max(s.cfg.SessionMillis, b.grantedMillis)
}

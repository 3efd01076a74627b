package quorum

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"log/slog"
	"testing"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/metadata/metadatatest"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// withBrokers returns the image after brokers have changed. Their epoch is 1 unless they have another.
func withBrokers(t *testing.T, img *metadata.Image, brokers ...metadata.BrokerInfo) *metadata.Image {
	t.Helper()
	for _, b := range brokers {
		b.Epoch = cmp.Or(b.Epoch, 1)
		img, _ = metadatatest.Apply(t, img, metadata.BrokerRecord{BrokerInfo: b})
	}
	return img
}

const supervisorStart, testSession = 10_000, 2000

// supervisorOf returns the supervisor on node 1.
func supervisorOf(img *metadata.Image) *supervisor {
	return newSupervisor(supervisorConfig{NodeID: 1, SessionMillis: testSession, BalanceMillis: 300_000}, supervisorStart,
		img)
}

// after moves the supervisor's clock to a time after its start, as if it had never been paused.
func (s *supervisor) after(millis int64) *supervisor {
	s.at, s.lastNow = supervisorStart+millis, supervisorStart+millis
	return s
}

func TestSupervisor_ProposesEachOperationOnlyUnderItsConditions(t *testing.T) {
	type broker = metadata.BrokerInfo
	fence, unfence := metadata.FenceBroker{BrokerID: 2, BrokerEpoch: 1},
		metadata.UnfenceBroker{BrokerID: 2, BrokerEpoch: 1}
	full, free := metadata.SetBrokerFull{BrokerID: 2, BrokerEpoch: 1, Full: true},
		metadata.SetBrokerFull{BrokerID: 2, BrokerEpoch: 1}
	ready := Heartbeat{Ready: true, Applied: 1}
	for name, c := range map[string]struct {
		broker          broker
		heartbeat       Heartbeat
		heardAt, millis int64
		want            metadata.Operation
		wake            int64
	}{
		"in its session":    {broker{}, ready, 0, testSession - 1, nil, 1},
		"after its session": {broker{}, ready, 0, testSession, fence, 0},
		"hears responses":   {broker{}, Heartbeat{HeardMillis: testSession / 2}, 9, testSession, nil, 9},
		"hears none":        {broker{}, Heartbeat{HeardMillis: testSession/2 + 1}, 9, testSession, fence, 0},
		"ready":             {broker{Fenced: true}, ready, 0, testSession - 1, unfence, 0},
		"ready, long ago":   {broker{Fenced: true}, ready, 0, testSession, nil, checkIntervalMillis},
		"not ready":         {broker{Fenced: true}, Heartbeat{Applied: 1}, 0, 0, nil, checkIntervalMillis},
		"behind":            {broker{Fenced: true}, Heartbeat{Ready: true}, 0, 0, nil, checkIntervalMillis},
		"fenced and stopping": {broker{Fenced: true}, Heartbeat{Ready: true, Applied: 1, WantDrain: true}, 0, 0, nil,
			checkIntervalMillis},
		"stopping": {broker{}, Heartbeat{WantDrain: true}, 0, 0,
			metadata.DrainBroker{BrokerID: 2, BrokerEpoch: 1}, 0},
		"draining":   {broker{Draining: true}, Heartbeat{WantDrain: true}, 0, 0, nil, checkIntervalMillis},
		"stalled":    {broker{}, Heartbeat{Stalled: true}, 0, 0, fence, 0},
		"full":       {broker{}, Heartbeat{Full: true}, 0, 0, full, 0},
		"still full": {broker{Full: true}, Heartbeat{Full: true}, 40_000, 40_000, nil, checkIntervalMillis},
		"space for a moment": {broker{Full: true}, ready, freeSpaceSettleMillis - 1, freeSpaceSettleMillis - 1, nil,
			checkIntervalMillis},
		"space for long enough": {broker{Full: true}, ready, freeSpaceSettleMillis, freeSpaceSettleMillis, free, 0},
	} {
		c.broker.ID, c.heartbeat.BrokerID, c.heartbeat.BrokerEpoch = 2, 2, 1
		img := withBrokers(t, metadatatest.Image(t, 2), c.broker)
		s := supervisorOf(img).after(c.heardAt)
		s.heartbeat(s.at, img, c.heartbeat)
		op, wake := s.after(c.millis).forBroker(img, img.Broker(2))
		expect.Equal(t, name+": operation", op, c.want)
		expect.Equal(t, name+": milliseconds until the next wake", wake-s.at, c.wake)
	}
}

func TestSupervisor_WakesForTheNextDeadline(t *testing.T) {
	img, q := metadatatest.Image(t, 2), Quorum{Voters: []int32{1}}
	s := supervisorOf(img)
	next := func(millis int64, wantOp metadata.Operation, wantWake int64) {
		t.Helper()
		op, change, wakeAt := s.next(s.after(millis).at, img, q)
		at := fmt.Sprintf(" at %d ms", millis)
		expect.Equal(t, "operation"+at, op, wantOp)
		expect.Equal(t, "voter change"+at, change, nil)
		expect.Equal(t, "next wake"+at, wakeAt-supervisorStart, wantWake)
	}

	next(0, nil, checkIntervalMillis)
	next(testSession-1, nil, testSession)
	s.cfg.SessionMillis = 60_000
	next(growSettleMillis, metadata.GrowInternalTopics{}, growSettleMillis)
	next(growSettleMillis+growCheckMillis-1, nil, growSettleMillis+growCheckMillis-1+checkIntervalMillis)
	next(growSettleMillis+growCheckMillis, metadata.GrowInternalTopics{}, growSettleMillis+growCheckMillis)

	flipsAt(t, "topics grow without brokers", growSettleMillis, func(millis int64) bool {
		s := supervisorOf(metadatatest.Image(t, 0)).after(millis)
		op, _, _ := s.next(s.at, metadatatest.Image(t, 0), q)
		return op != nil
	})

	s = supervisorOf(img)
	s.advance(supervisorStart + 9000)
	s.advance(supervisorStart)
	expect.Equal(t, "time counted after a pause", s.at-supervisorStart, maxClockStepMillis)
	expect.Equal(t, "expiry of a session with a granted lease", s.expiry(&brokerSession{contact: 5, grantedMillis: 3000}),
		3005)
}

func TestSupervisor_CountsOnlyUnplannedFencings(t *testing.T) {
	type broker = metadata.BrokerInfo
	for name, c := range map[string]struct {
		changes  []broker
		fencings int
		returned bool
	}{
		"fenced":                 {[]broker{{Fenced: true}}, 1, false},
		"fenced and back":        {[]broker{{Fenced: true}, {}}, 1, true},
		"shut down":              {[]broker{{Draining: true}, {Draining: true, Fenced: true}}, 0, false},
		"restarted":              {[]broker{{Epoch: 5, Fenced: true}}, 1, false},
		"fenced, then restarted": {[]broker{{Fenced: true}, {Epoch: 5, Fenced: true}}, 1, false},
		"drained and restarted":  {[]broker{{Draining: true}, {Epoch: 5, Fenced: true}}, 0, false},
		"restarted and back":     {[]broker{{Epoch: 5}}, 0, true},
		"full":                   {[]broker{{Full: true}}, 0, false},
		"full, then free":        {[]broker{{Full: true}, {}}, 0, true},
	} {
		img := metadatatest.Image(t, 2)
		s := supervisorOf(img).after(100)
		for _, change := range c.changes {
			change.ID = 2
			img = withBrokers(t, img, change)
			s.syncBrokers(img)
		}
		expect.Equal(t, name+": counted fencings", len(s.brokers[2].fencings), c.fencings)
		expect.Equal(t, name+": growing the internal topics is rescheduled", s.growAt == s.at+growSettleMillis, c.returned)
	}

	var times recentTimes
	for at := range int64(maxRecentEvents + 1) {
		times.add(at)
	}
	expect.Equal(t, "recent events kept", len(times), maxRecentEvents)
	expect.Equal(t, "oldest event kept", times[0], 1)
}

func TestSupervisor_DistrustsExitReportsAfterFalseAlarms(t *testing.T) {
	img := metadatatest.Image(t, 2)
	flipsAt(t, "a report fences again", 1000+falseAlarmMillis, func(millis int64) bool {
		s := supervisorOf(img)
		for i := range int64(falseAlarms + 1) {
			s.brokers[2].lost = true
			s.heartbeat(s.after(1000*i).at, img, Heartbeat{BrokerID: 2, BrokerEpoch: 1})
		}
		s.heartbeat(s.after(millis).at, img, Heartbeat{BrokerID: 2, BrokerEpoch: 1})
		s.lost(s.at, 2)
		s.lost(s.at, 1)
		b := s.brokers[2]
		at := fmt.Sprintf(" at %d ms", millis)
		expect.Equal(t, "false alarms of broker 2"+at, len(b.alarms), falseAlarms)
		expect.Equal(t, "the controller counts itself as lost"+at, s.brokers[1].lost, false)
		if !b.lost {
			expect.Equal(t, "rest of the suspect broker's session"+at, s.expiry(b)-s.at, suspectSessionMillis)
		}
		return b.lost
	})

	for overdue, left := range map[int64]int64{100: testSession - 100, 9000: takeoverGraceMillis} {
		s := newSupervisor(supervisorConfig{SessionMillis: testSession,
			Overdue: []OverdueBroker{{BrokerID: 2, Millis: overdue}}},
			supervisorStart, img)
		expect.Equal(t, fmt.Sprintf("rest of a session that is %d ms overdue", overdue), s.expiry(s.brokers[2])-s.at, left)
	}

	img = withBrokers(t, metadatatest.Image(t, 5), metadata.BrokerInfo{ID: 5, Fenced: true})
	s := supervisorOf(img).after(7)
	for id := range int32(6) {
		s.markExited(id)
	}
	expect.Equal(t, "overdue brokers reported to broker 2", s.overdueBrokers(2),
		[]OverdueBroker{{1, 7, 1}, {3, 7, 1}, {4, 7, 1}})
}

func TestSupervisor_ShortensALeaseByTheAgeOfItsMajority(t *testing.T) {
	img := metadatatest.Image(t, 2)
	for _, c := range []struct {
		voters          []int32
		contact2, lease int64
	}{{nil, 0, testSession - 50}, {[]int32{1}, 0, testSession - 50}, {[]int32{1, 2, 3}, 0, testSession - 350},
		{[]int32{1, 2, 3}, supervisorStart + 200, testSession - 150}} {
		s := supervisorOf(img).after(300)
		s.observeQuorum(s.at, Quorum{Voters: c.voters,
			Progress: map[int32]ReplicaProgress{2: {LastContactMillis: c.contact2}}})
		lease := s.heartbeat(s.at+50, img, Heartbeat{BrokerID: 2, BrokerEpoch: 1}).LeaseMillis
		expect.Equal(t, fmt.Sprintf("lease with the voters %v and node 2's last contact at %d", c.voters, c.contact2), lease,
			c.lease)
	}
}

func TestSupervisor_LetsABrokerStopOnceOthersHaveTakenOver(t *testing.T) {
	type broker = metadata.BrokerInfo
	draining := broker{ID: 2, Draining: true}
	for name, c := range map[string]struct {
		brokers       []broker
		behind, after int64
		want          bool
	}{
		"not draining yet":     {nil, 0, drainTimeoutMillis, false},
		"fenced":               {[]broker{{ID: 2, Fenced: true}}, 1, 0, true},
		"no other can lead":    {[]broker{{ID: 1, Fenced: true}, {ID: 3, Draining: true}}, 1, 0, true},
		"all have applied it":  {[]broker{draining}, 0, 0, true},
		"one is behind":        {[]broker{draining}, 1, drainTimeoutMillis - 1, false},
		"behind for too long":  {[]broker{draining}, 1, drainTimeoutMillis, true},
		"behind, but fenced":   {[]broker{draining, {ID: 3, Fenced: true}}, 1, 0, true},
		"behind, but draining": {[]broker{draining, {ID: 3, Draining: true}}, 1, 0, true},
	} {
		img := withBrokers(t, metadatatest.Image(t, 3), c.brokers...)
		s := supervisorOf(img).after(c.after)
		s.brokers[1].applied, s.brokers[3].applied, s.voters.canTransferLeader = img.Index, img.Index-uint64(c.behind), true
		expect.Equal(t, name+": MayStop",
			s.heartbeat(s.at, img, Heartbeat{BrokerID: 2, BrokerEpoch: 1, WantDrain: true}).MayStop, c.want)
		expect.Equal(t, name+": MayStop without WantDrain",
			s.heartbeat(s.at, img, Heartbeat{BrokerID: 2, BrokerEpoch: 1}).MayStop, false)
	}
}

func TestSupervisor_WaitsLongerAfterEachStallOfADisk(t *testing.T) {
	img := metadatatest.Image(t, 2)
	reporting := func(stalled ...bool) *supervisor {
		s := supervisorOf(img)
		for _, stalled := range stalled {
			s.heartbeat(s.at, img, Heartbeat{BrokerID: 2, BrokerEpoch: 1, Stalled: stalled})
		}
		return s
	}
	flipsAt(t, "the disk has recovered from one stall", stallSettleMillis, func(millis int64) bool {
		return reporting(true, true, false).after(millis).diskRecovered(img, 2)
	})
	flipsAt(t, "the disk has recovered from two stalls", 2*stallSettleMillis, func(millis int64) bool {
		return reporting(true, false, true, false).after(millis).diskRecovered(img, 2)
	})
	flipsAt(t, "an unresponsive broker isn't listed", testSession, func(millis int64) bool {
		return len(reporting(true).after(millis).stalledBrokers()) == 0
	})
	flipsAt(t, "the reason for fencing changes", testSession, func(millis int64) bool {
		s := reporting(true)
		_, first := s.fenceReason(s.brokers[2])
		_, reason := s.after(millis).fenceReason(s.brokers[2])
		return reason != first
	})

	s, alone := reporting(true).after(1500), withBrokers(t, img, metadata.BrokerInfo{ID: 1, Fenced: true})
	expect.Equal(t, "diskRecovered while stalled", s.diskRecovered(img, 2), false)
	expect.Equal(t, "diskRecovered of the last unfenced broker", s.diskRecovered(alone, 2), true)
	expect.Equal(t, "mustFenceForStall of the last unfenced broker", s.mustFenceForStall(alone, 2), false)
	s.markExited(2)
	expect.Equal(t, "stalled brokers after the exit", s.stalledBrokers(), nil)
}

func TestLeaderBalance_WaitsForStableBrokersAndReplicasInSync(t *testing.T) {
	type broker = metadata.BrokerInfo
	ready := metadata.PartitionInfo{Replicas: []int32{2, 0}, ISR: []int32{0, 2}}
	waiting := metadata.PartitionInfo{Replicas: []int32{2, 0}, ISR: []int32{0}}
	imageWith := func(b broker, partitions ...metadata.PartitionInfo) *metadata.Image {
		records := []metadata.Record{metadata.TopicRecord{Name: "t", ID: someID(1)}}
		for n, p := range partitions {
			records = append(records, metadata.PartitionRecord{TopicID: someID(1), Partition: int32(n), PartitionInfo: p})
		}
		return withBrokers(t, metadatatest.Image(t, 2, records...), broker{}, b)
	}
	const interval = 300_000
	for name, c := range map[string]struct {
		img      *metadata.Image
		fencings int
		due      int64
	}{
		"ready":            {imageWith(broker{}, ready), 0, balanceSettleMillis},
		"flapping":         {imageWith(broker{}, ready), 3, 4 * balanceSettleMillis},
		"some are waiting": {imageWith(broker{}, ready, waiting), 0, balanceMaxWaitMillis},
		"all are waiting":  {imageWith(broker{}, waiting), 0, interval},
		"another drains":   {imageWith(broker{ID: 1, Draining: true}, ready), 0, interval},
		"another is down":  {imageWith(broker{ID: 1, Draining: true, Fenced: true}, ready), 0, balanceSettleMillis},
		"fenced":           {imageWith(broker{ID: 2, Fenced: true}, ready), 0, interval},
		"full":             {imageWith(broker{ID: 2, Full: true}, ready), 0, interval},
		"others stay as they are": {imageWith(broker{}, ready, metadata.PartitionInfo{Replicas: []int32{9, 0}},
			metadata.PartitionInfo{Replicas: []int32{2, 0}, Leader: -1}, metadata.PartitionInfo{Replicas: []int32{0, 2}},
			metadata.PartitionInfo{Replicas: []int32{2, 0}, Offline: []int32{2}}), 0, balanceSettleMillis},
	} {
		flipsAt(t, name+": balancing is due", c.due, func(millis int64) bool {
			s := supervisorOf(c.img)
			for range c.fencings {
				s.brokers[2].fencings.add(s.at)
			}
			return s.balance.due(s.after(millis), c.img)
		})
	}

	balanced, unbalanced := imageWith(broker{}), imageWith(broker{}, ready)
	for first, due := range map[*metadata.Image]int64{balanced: interval,
		imageWith(broker{}, waiting):             balanceSettleMillis + balanceCheckMillis,
		imageWith(broker{ID: 1, Draining: true}): balanceSettleMillis + balanceCheckMillis} {
		flipsAt(t, "balancing is due at the next check", due, func(millis int64) bool {
			s := supervisorOf(first)
			return !s.balance.due(s.after(balanceSettleMillis), first) && s.balance.due(s.after(millis), unbalanced)
		})
	}
	flipsAt(t, "balancing is due in the next interval", 2*interval, func(millis int64) bool {
		s := supervisorOf(balanced)
		return s.balance.due(s.after(interval), balanced) && s.balance.due(s.after(millis), balanced)
	})
}

func TestLifecycle_ReportsOnlyWhatTheControllerNeedsEarly(t *testing.T) {
	fenced := &metadata.BrokerInfo{ID: 2, Fenced: true}
	for name, c := range map[string]struct {
		epoch         int64
		before, index uint64
		stop          bool
		next          int64
	}{
		"its registration is applied": {7, 6, 7, false, 20}, "an earlier entry": {7, 5, 6, false, 260},
		"a later entry": {7, 7, 8, false, 260}, "any entry while it drains": {7, 7, 8, true, 20},
	} {
		l := NewLifecycle(2, 250, 2500)
		l.MetadataApplied(0, c.before, fenced)
		l.Registered(10, c.epoch, nil)
		if c.stop {
			l.Stop(10)
		}
		first := l.Next(10)
		l.MetadataApplied(20, c.index, fenced)
		l.OnHeartbeatResponse(20, 10, c.epoch, HeartbeatResponse{Fenced: true, MayStop: !c.stop})

		expect.Equal(t, name+": HeardMillis of the first heartbeat",
			requireHeartbeat(t, "after the registration", first).HeardMillis, -1)
		expect.Equal(t, name+": timeout of the first heartbeat", first.TimeoutMillis, 1250)
		expect.Equal(t, fmt.Sprintf("%s: heartbeat at %d", name, c.next-1), l.Next(c.next-1).Heartbeat, nil)
		requireHeartbeat(t, fmt.Sprintf("at %d (%s)", c.next, name), l.Next(c.next))
	}

	l := aliveBroker(t)
	l.Stop(1100)
	l.MetadataApplied(1100, 9, l.info)
	l.OnHeartbeatResponse(1110, l.Next(1100).Sent, 7, HeartbeatResponse{})
	expect.Equal(t, "the next heartbeat of a drain", l.Next(1110).WakeAt, 1100+drainHeartbeatMillis)
}

func TestLifecycle_LeasesAndDrainsEndExactlyOnTime(t *testing.T) {
	flipsAt(t, "a lease has ended on arrival", 4000, func(now int64) bool {
		l := aliveBroker(t)
		l.OnHeartbeatResponse(now, 1300, 7, HeartbeatResponse{LeaseMillis: 2700})
		return l.LeaseEnd() != 4000
	})
	flipsAt(t, "the lease is cleared", 3550, func(now int64) bool {
		l := aliveBroker(t)
		return l.Next(now).WakeAt > 3550 && l.LeaseEnd() == 0
	})

	l := aliveBroker(t)
	l.OnHeartbeatResponse(1310, l.Next(1300).Sent, 7, HeartbeatResponse{Status: HeartbeatStaleEpoch})
	expect.Equal(t, "step after a stale epoch", l.Next(1310), lifecycleStep{Register: true, Again: true, WakeAt: 1560})
	l.ControllerMoved(1320)
	expect.Equal(t, "step while the registration is in flight", l.Next(1320), lifecycleStep{WakeAt: 1570})
	l.Registered(1330, 9, nil)
	expect.Equal(t, "state in the new epoch", l.State(), BrokerFenced)
	expect.Equal(t, "HeardMillis in the new epoch", requireHeartbeat(t, "in the new epoch", l.Next(1330)).HeardMillis, -1)
	l.Stop(1340)
	expect.Equal(t, "WantDrain", requireHeartbeat(t, "immediately after Stop", l.Next(1340)).WantDrain, true)

	l = NewLifecycle(2, 250, 2500)
	l.Registered(10, 0, nil)
	l.OnHeartbeatResponse(20, l.Next(10).Sent, 0, HeartbeatResponse{Fenced: true})
	l.OnHeartbeatResponse(300, l.Next(260).Sent, 0, HeartbeatResponse{LeaseMillis: 100})
	expect.Equal(t, "lease status after the first lease", l.LeaseStatus(360), LeaseExpired)

	for name, c := range map[string]struct{ respondedAt, mayStopAt int64 }{
		"an unresponsive controller": {2000, 2000 + drainUnresponsiveMillis}, "a slow drain": {9000, 1100 + drainMillis},
	} {
		flipsAt(t, "the drain ends with "+name, c.mayStopAt, func(now int64) bool {
			l := aliveBroker(t)
			l.Stop(1100)
			l.OnHeartbeatResponse(c.respondedAt, c.respondedAt, 7, HeartbeatResponse{})
			wakeAt := l.Next(now).WakeAt
			return l.State() == BrokerMayStop || wakeAt != c.mayStopAt
		})
	}
}

func TestLogPartitionChanges_SummarizesAboveTheLimit(t *testing.T) {
	logged := func(leaders ...int32) (lines []map[string]any) {
		old := &metadata.PartitionInfo{Leader: 1, ISR: []int32{1, 2}}
		topic := &metadata.TopicInfo{Name: "t"}
		changes := []metadata.PartitionChange{{Topic: topic, New: old}, {Topic: topic, Old: old, New: old}}
		for _, leader := range leaders {
			isr := map[int32][]int32{-1: {1, 2}, 0: {0, 1, 2}, 1: {1, 2, 3}, 2: {2}}[leader]
			changes = append(changes, metadata.PartitionChange{Topic: topic, Old: old,
				New: &metadata.PartitionInfo{Leader: leader, ISR: isr}})
		}
		var out bytes.Buffer
		logPartitionChanges(slog.New(slog.NewJSONHandler(&out, nil)), nil, metadata.Delta{Partitions: changes})
		for line := range bytes.Lines(out.Bytes()) {
			lines = append(lines, nil)
			testkit.Check(t, json.Unmarshal(line, &lines[len(lines)-1]))
		}
		return lines
	}
	leaders := []int32{-1, -1, 0, 0, 0, 1, 1, 1, 1, 2, 2}
	expect.Equal(t, "lines without changes", len(logged()), 0)
	expect.Equal(t, "lines at the limit", len(logged(leaders[:maxLoggedChanges]...)), maxLoggedChanges)
	expect.RequireEqual(t, "lines above the limit", len(logged(leaders...)), 1)

	summary := logged(leaders...)[0]
	for name, want := range map[string]any{"leader_changes": 7.0, "without_leader": 2.0, "isr_shrinks": 2.0,
		"isr_expansions": 7.0} {
		expect.Equal(t, name+" in the summary", summary[name], want)
	}
}

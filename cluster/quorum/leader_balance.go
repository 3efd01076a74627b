package quorum

import (
	"slices"

	"github.com/kbroker/kbroker/cluster/metadata"
)

// Timing of preferred leader election, in milliseconds.
const (
	// balanceSettleMillis is how long all brokers must have been stable before a preferred leader election runs early,
	// ahead of leader.imbalance.check.interval.seconds. If a broker was fenced several times recently, the delay doubles
	// for each fencing after the first.
	balanceSettleMillis = 2_000
	// balanceCheckMillis is the interval at which all partitions are checked while a preferred leader election is pending.
	balanceCheckMillis = 1_000
	// balanceMaxWaitMillis is how long partitions that are ready for a preferred leader election wait for others whose
	// preferred replica isn't in sync yet.
	balanceMaxWaitMillis = 30_000
)

// leaderBalance decides when to run an automatic preferred leader election. Kafka runs one every
// leader.imbalance.check.interval.seconds; kbroker uses that as the maximum interval. kbroker also runs an election as
// soon as all brokers are back and have been in sync for a short time, so that a rolling restart ends with the original
// leaders. A broker that is fenced repeatedly must stay up for longer each time before it gets its leaderships back.
type leaderBalance struct {
	interval int64
	at       int64 // end of the current interval
	pending  bool  // a broker has rejoined since the last preferred leader election
	since    int64 // when pending was set
	// checkAt is when to check the partitions next.
	checkAt int64
}

func (l *leaderBalance) begin(at, interval int64) {
	l.interval, l.at = interval, at+interval
	// Treat an election as pending, because the previous controller may not have run one that was due.
	l.onBrokerReturned(at)
}

// onBrokerReturned records that a broker may lead again.
func (l *leaderBalance) onBrokerReturned(at int64) {
	l.pending, l.since, l.checkAt = true, at, at+balanceSettleMillis
}

// due reports whether a preferred leader election is due. If so, the caller must run the election.
func (l *leaderBalance) due(s *supervisor, img *metadata.Image) bool {
	if s.at >= l.at {
		l.at = s.at + l.interval
		return true
	}
	if !l.pending || s.at < l.checkAt {
		return false
	}

	l.checkAt = s.at + balanceCheckMillis
	if !l.brokersAreStable(s, img) {
		return false
	}

	ready, waiting := misplacedLeaders(img, s.observed.Delayed)
	if ready == 0 && waiting == 0 {
		l.pending = false
		return false
	}
	// If some preferred replicas are still catching up, wait for them, so that one election covers all partitions. After
	// balanceMaxWaitMillis, run the election for the partitions that are ready.
	return ready > 0 && (waiting == 0 || s.at-l.since >= balanceMaxWaitMillis)
}

// brokersAreStable reports whether no unfenced broker is shutting down, or has only just returned.
func (l *leaderBalance) brokersAreStable(s *supervisor, img *metadata.Image) bool {
	for _, info := range img.Brokers() {
		if info.Fenced {
			continue
		}
		b := s.brokers[info.ID]
		settleMillis := exponentialBackoff(balanceSettleMillis, b.fencings.recent(s.at), l.interval)
		if info.Draining || s.at-b.since < settleMillis {
			return false
		}
	}
	return true
}

// exponentialBackoff returns min(millis * 2^(times-1), most).
func exponentialBackoff(millis int64, times int, most int64) int64 {
	for range times - 1 {
		millis = min(2*millis, most)
	}
	return millis
}

// misplacedLeaders counts the partitions that aren't led by their preferred replica although its broker is active.
// ready counts those where that replica is in sync, and waiting counts the others. Neither includes the partitions that
// prefer one of the delayed brokers.
func misplacedLeaders(img *metadata.Image, delayed []int32) (ready, waiting int) {
	for t := range img.Topics() {
		for _, p := range t.Partitions {
			preferred := p.Replicas[0]
			if p.Leader < 0 || p.Leader == preferred || slices.Contains(delayed, preferred) {
				continue
			}
			b := img.Broker(preferred)
			if b == nil || !b.Active() || b.Full || slices.Contains(p.Offline, preferred) {
				continue
			}

			if slices.Contains(p.ISR, preferred) {
				ready++
			} else {
				waiting++
			}
		}
	}
	return ready, waiting
}

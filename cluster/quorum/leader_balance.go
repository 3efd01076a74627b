package quorum

import (
	"slices"

	"github.com/kbroker/kbroker/cluster/metadata"
)

// Timing of preferred leader election, in milliseconds.
const (
	// balanceSettleMillis is how long all brokers must have been stable before leaders return early. For a broker that was
	// recently fenced several times it doubles with each further time.
	balanceSettleMillis = 2_000
	// balanceCheckMillis is how often all partitions are checked while leaders are waiting to return.
	balanceCheckMillis = 1_000
	// balanceMaxWaitMillis is how long leaders that could return wait for others whose preferred replica isn't
	// in sync yet.
	balanceMaxWaitMillis = 30_000
)

// leaderBalance decides when leadership returns to the preferred replicas automatically. Kafka does that every
// leader.imbalance.check.interval.seconds; here that is the upper bound. Leaders return as soon as all brokers are back
// and have been in sync for a moment, so a rolling restart ends with the leaders where they were. A flapping broker
// must be stable for longer each time.
type leaderBalance struct {
	interval int64
	at       int64 // when the interval next ends
	pending  bool  // brokers have come back since leadership was last balanced
	since    int64 // since when pending is set
	// lookAt is when to check the partitions next.
	lookAt int64
}

func (l *leaderBalance) begin(at, interval int64) {
	l.interval, l.at = interval, at+interval
	l.returned(at) // the previous controller may have left work undone
}

// returned records that a broker may lead again.
func (l *leaderBalance) returned(at int64) {
	l.pending, l.since, l.lookAt = true, at, at+balanceSettleMillis
}

// due reports whether it is time to balance. The caller must then do so.
func (l *leaderBalance) due(s *supervisor, img *metadata.Image) bool {
	if s.at >= l.at {
		l.at = s.at + l.interval
		return true
	}
	if !l.pending || s.at < l.lookAt {
		return false
	}
	for _, info := range img.Brokers() {
		b := s.brokers[info.ID]
		if info.Draining && !info.Fenced || !info.Fenced &&
			s.at-b.since < doubled(balanceSettleMillis, b.fencings.recent(s.at), l.interval) {
			l.lookAt = s.at + balanceCheckMillis
			return false
		}
	}
	l.lookAt = s.at + balanceCheckMillis
	ready, waiting := misplacedLeaders(img)
	if ready == 0 && waiting == 0 {
		l.pending = false
		return false
	}
	// Return all leaders together if that is possible soon, else those that can return now.
	return ready > 0 && (waiting == 0 || s.at-l.since >= balanceMaxWaitMillis)
}

// doubled returns millis, doubled times-1 times, up to most.
func doubled(millis int64, times int, most int64) int64 {
	for range times - 1 {
		millis = min(2*millis, most)
	}
	return millis
}

// misplacedLeaders counts the partitions whose preferred replica could lead them and doesn't: ready are those where it
// is in sync, waiting those where it isn't yet.
func misplacedLeaders(img *metadata.Image) (ready, waiting int) {
	for t := range img.Topics() {
		for _, p := range t.Partitions {
			preferred := p.Replicas[0]
			if p.Leader < 0 || p.Leader == preferred {
				continue
			}
			switch b := img.Broker(preferred); {
			case b == nil || b.Fenced || b.Draining || b.Full || slices.Contains(p.Offline, preferred):
			case slices.Contains(p.ISR, preferred):
				ready++
			default:
				waiting++
			}
		}
	}
	return ready, waiting
}

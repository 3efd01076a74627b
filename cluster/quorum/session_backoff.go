package quorum

import (
	"maps"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/config"
)

const (
	// maxSessionMillis is the maximum extended session timeout.
	maxSessionMillis = 16_000
	// quickReturnSessions is the number of session timeouts within which a fenced broker must return for its fencing to
	// count as premature.
	quickReturnSessions = 2
)

// sessionBackoff extends the session timeout of all brokers when running brokers are fenced repeatedly. Fencing an
// overloaded broker moves its partitions and adds load to the other brokers, which may then be fenced in turn.
//
// A fencing counts as premature if the same process was unfenced again soon afterwards. If other brokers were fenced at
// about the same time, it counts no matter how late the process was unfenced. Within recentWindowMillis, the second
// premature fencing and each further one doubles the timeout. Every node derives the timeout from the metadata log, so
// a new controller continues with the same timeout. A timeout that the operator has configured is never extended.
type sessionBackoff struct {
	baseMillis, maxMillis int64
	brokers               map[int32]fencingState
	premature             recentTimes
}

// fencingState is the fencing history of one broker registration, derived from the metadata log.
type fencingState struct {
	epoch  int64
	fenced bool
	// suspended is set if the broker was fenced for a reason other than a controlled shutdown; fencedAt is the time of
	// that fencing. overlaps is set if another broker had been fenced in that way shortly before.
	suspended, overlaps bool
	fencedAt            int64
}

func newSessionBackoff(static *config.Static) *sessionBackoff {
	base := SessionMillis(static)
	b := &sessionBackoff{baseMillis: base, maxMillis: max(base, maxSessionMillis), brokers: map[int32]fencingState{}}
	if static.IsSet("broker.session.timeout.ms") {
		b.maxMillis = base
	}
	return b
}

// sessionMillis returns how long a broker may currently be unresponsive before it is fenced.
func (b *sessionBackoff) sessionMillis(now int64) int64 {
	return exponentialBackoff(b.baseMillis, b.premature.recent(now), b.maxMillis)
}

// observe processes an image in which brokers have changed.
func (b *sessionBackoff) observe(now int64, img *metadata.Image) {
	maps.DeleteFunc(b.brokers, func(id int32, _ fencingState) bool { return img.Broker(id) == nil })
	quick := quickReturnSessions * b.sessionMillis(now)
	for _, info := range img.Brokers() {
		old, known := b.brokers[info.ID]
		state := fencingState{epoch: info.Epoch, fenced: info.Fenced}
		switch {
		case !known || old.epoch != info.Epoch:
		case old.fenced == info.Fenced:
			continue
		case info.Fenced:
			state.suspended, state.fencedAt = !info.Draining, now
			state.overlaps = state.suspended && b.anySuspendedSince(now-quick)
		case old.suspended && (old.overlaps || now-old.fencedAt <= quick):
			b.premature.add(now)
		}
		b.brokers[info.ID] = state
	}
}

func (b *sessionBackoff) anySuspendedSince(at int64) bool {
	for _, state := range b.brokers {
		if state.suspended && state.fencedAt >= at {
			return true
		}
	}
	return false
}

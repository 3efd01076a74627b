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
// premature fencing and each further one doubles the timeout, but each fencingWave does so at most once. Every node
// derives the timeout from the metadata log, so a new controller continues with the same timeout. A timeout that the
// operator has configured is never extended.
type sessionBackoff struct {
	baseMillis, maxMillis int64
	brokers               map[int32]fencingState
	premature             recentTimes
	latestWave            *fencingWave // nil until a broker is suspended
}

// fencingWave stands for the brokers that were fenced together, as when their host or switch has paused.
type fencingWave struct {
	startedAt int64
	// hasDoubled is set once one of its fencings has doubled the timeout.
	hasDoubled bool
}

// fencingState is the fencing history of one broker registration, derived from the metadata log.
type fencingState struct {
	epoch  int64
	fenced bool
	// suspended is set if the broker was fenced for a reason other than a controlled shutdown; fencedAt is the time of
	// that fencing. overlaps is set if another broker had been fenced in that way shortly before.
	suspended, overlaps bool
	fencedAt            int64
	wave                *fencingWave // set with suspended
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
		case info.Fenced && !info.Draining:
			state.suspended, state.fencedAt = true, now
			state.overlaps = b.anySuspendedSince(now - quick)
			// A wave has a limited length, so that a cascade keeps extending the timeout.
			if !state.overlaps || now-b.latestWave.startedAt > quick {
				b.latestWave = &fencingWave{startedAt: now}
			}
			state.wave = b.latestWave
		case old.suspended && (old.overlaps || now-old.fencedAt <= quick):
			b.countPremature(now, old.wave)
		}
		b.brokers[info.ID] = state
	}
}

func (b *sessionBackoff) countPremature(now int64, wave *fencingWave) {
	if wave.hasDoubled {
		return
	}
	b.premature.add(now)
	wave.hasDoubled = b.premature.recent(now) > 1
}

func (b *sessionBackoff) anySuspendedSince(at int64) bool {
	for _, state := range b.brokers {
		if state.suspended && state.fencedAt >= at {
			return true
		}
	}
	return false
}

package quota

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/auth/quota/rate"
)

// Quotas enforces client quotas and is safe for concurrent use. While no quota is set, each call costs one atomic load.
// A nil *Quotas never throttles.
type Quotas struct {
	limited atomic.Uint32 // bit n is set if a quota of Kind n exists
	clock   func() time.Time
	start   time.Time

	mu      sync.Mutex
	tracker *tracker
}

// New returns a Quotas with no quotas configured. mutationWindows are the measurement windows for Mutations; windows
// are used for all other quota types.
func New(windows, mutationWindows rate.Windows, clock func() time.Time) *Quotas {
	return &Quotas{clock: clock, start: clock(), tracker: newTracker(windows, mutationWindows)}
}

// ApplyDelta applies the quota changes in a metadata delta.
func (q *Quotas) ApplyDelta(d metadata.Delta, img *metadata.Image) {
	for _, r := range d.Configs {
		if e, ok := metadata.QuotaEntityOf(r); ok {
			q.set(e, img.Quota(e))
		}
	}
}

func (q *Quotas) set(e metadata.QuotaEntity, quotas map[string]float64) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.tracker.Set(e, quotas)
	bits := uint32(0)
	for kind := range kinds {
		if q.tracker.limited(kind) {
			bits |= 1 << kind
		}
	}
	q.limited.Store(bits)
}

// Limits reports whether a quota of any of the given types is configured.
func (q *Quotas) Limits(of ...Kind) bool {
	if q == nil {
		return false
	}
	bits := q.limited.Load()
	if bits == 0 {
		return false
	}
	for _, kind := range of {
		if bits&(1<<kind) != 0 {
			return true
		}
	}
	return false
}

// now returns the time since q.start. It must be called with the mutex held, so that the tracker never sees time go
// backwards.
func (q *Quotas) now() time.Duration { return q.clock().Sub(q.start).Truncate(time.Millisecond) }

// Use records a client's usage and returns its throttle time; see tracker.use.
func (q *Quotas) Use(kind Kind, c Client, amount float64) time.Duration {
	if !q.Limits(kind) {
		return 0
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.tracker.use(kind, c, amount, q.now())
}

// Mutate records controller mutations unless the quota is exhausted; see tracker.mutate.
func (q *Quotas) Mutate(c Client, mutations int) time.Duration {
	if !q.Limits(Mutations) {
		return 0
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.tracker.mutate(c, mutations, q.now())
}

// MaxBurst returns the amount that an idle client may use at once; see tracker.MaxBurst.
func (q *Quotas) MaxBurst(kind Kind, c Client) (amount float64, ok bool) {
	if !q.Limits(kind) {
		return 0, false
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.tracker.MaxBurst(kind, c)
}

// Connect records a new connection from an address. If the address has exceeded its quota, the connection isn't
// recorded, and the caller must close it after the returned delay.
func (q *Quotas) Connect(address string) time.Duration {
	if !q.Limits(Connections) {
		return 0
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	c, now := Client{Address: address}, q.now()
	wait := q.tracker.use(Connections, c, 1, now)
	if wait > 0 {
		q.tracker.use(Connections, c, -1, now)
	}
	return wait
}

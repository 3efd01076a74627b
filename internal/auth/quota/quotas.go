package quota

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/auth/quota/rate"
)

// Quotas is a book for many goroutines. While no quota is set, each call costs one atomic load. A nil *Quotas limits
// nothing.
type Quotas struct {
	limited atomic.Uint32 // bit n: a quota of Kind n is set
	clock   func() time.Time
	start   time.Time

	mu   sync.Mutex
	book *book
}

// New returns Quotas that limit nothing yet. Nothing is measured over longer than windows, Mutations mutationWindows.
func New(windows, mutationWindows rate.Windows, clock func() time.Time) *Quotas {
	return &Quotas{clock: clock, start: clock(), book: NewBook(windows, mutationWindows)}
}

// Follow takes over quotas that have changed.
func (q *Quotas) Follow(d metadata.Delta, img *metadata.Image) {
	for _, r := range d.Configs {
		if e, ok := metadata.QuotaEntityOf(r); ok {
			q.set(e, img.Quota(e))
		}
	}
}

func (q *Quotas) set(e metadata.QuotaEntity, quotas map[string]float64) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.book.Set(e, quotas)
	bits := uint32(0)
	for kind := range kinds {
		if q.book.limited(kind) {
			bits |= 1 << kind
		}
	}
	q.limited.Store(bits)
}

// Limits reports whether anybody has a quota of one of these kinds.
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

// now is called with the mutex held, so that time never runs backwards for the book.
func (q *Quotas) now() time.Duration { return q.clock().Sub(q.start).Truncate(time.Millisecond) }

// Use is book.use.
func (q *Quotas) Use(kind Kind, c Client, amount float64) time.Duration {
	if !q.Limits(kind) {
		return 0
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.book.use(kind, c, amount, q.now())
}

// Mutate is book.mutate.
func (q *Quotas) Mutate(c Client, mutations int) time.Duration {
	if !q.Limits(Mutations) {
		return 0
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.book.mutate(c, mutations, q.now())
}

// Most is book.Most.
func (q *Quotas) Most(kind Kind, c Client) (amount float64, ok bool) {
	if !q.Limits(kind) {
		return 0, false
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.book.Most(kind, c)
}

// Connect counts a new connection of an address. If the address has opened too many, the connection isn't counted, and
// must be closed after the returned time.
func (q *Quotas) Connect(address string) time.Duration {
	if !q.Limits(Connections) {
		return 0
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	c, now := Client{Address: address}, q.now()
	wait := q.book.use(Connections, c, 1, now)
	if wait > 0 {
		q.book.use(Connections, c, -1, now)
	}
	return wait
}

package faults

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/internal/base/wake"
	"github.com/kbroker/kbroker/internal/control/rest"
)

const (
	// maxFaults is the maximum number of faults in a List. When the List is full, a fault that has used up its Times is
	// evicted to make space for a new one.
	maxFaults = 500
	// maxHits is how many of its most recent hits each fault retains.
	maxHits = 20
	// maxRemoved is the number of removed faults that History retains.
	maxRemoved = 20
	// maxRequestBytes limits the size of a retained request. Larger ones are listed without their fields.
	maxRequestBytes = 8 << 10
)

// Fault is a rule together with the requests that it has hit, that is, applied to.
type Fault struct {
	ID int `json:"id"`
	Rule
	Hits     int   `json:"hits" jsonschema:"how many requests it has hit"`
	Left     int   `json:"left" jsonschema:"how many more requests it will hit; -1 means no limit"`
	Requests []Hit `json:"requests" jsonschema:"the last 20 requests that it has hit, the oldest first"`
}

// Hit is a request that a fault has hit.
type Hit struct {
	Time     time.Time `json:"time" jsonschema:"when it arrived"`
	Broker   int32     `json:"broker" jsonschema:"node ID of the broker that received it"`
	API      string    `json:"api"`
	Version  int16     `json:"version"`
	ClientID string    `json:"clientId"`
	Address  string    `json:"address" jsonschema:"the client's address, as HOST:PORT"`
	// Request is empty if the request was too large to be kept.
	Request json.RawMessage `json:"request,omitempty" jsonschema:"the request's fields by name, with sizes and offsets in place of record batches"`
}

// List holds the faults of a cluster. It is safe for concurrent use. The zero value is ready to use.
type List struct {
	// BeforeError, if set, is called before an error is injected into the response to a client's request, so that the
	// broker's state can be made to match the error. It must be set before the first fault is added.
	BeforeError func(req kmsg.Request, code int16)
	// BeforeClose, if set, is called before a fault closes the connection of a client's request. It must be set before
	// the first fault is added.
	BeforeClose func(api kmsg.Key, clientID string)

	mu     sync.Mutex
	faults []*fault
	// removed holds the latest faults that were removed since the last reset, oldest first.
	removed  []Fault
	lastID   int
	watchers map[chan struct{}]struct{}
	servers  []*server
}

// fault is an active Fault. List.mu guards it.
type fault struct {
	checkedRule
	id        int
	skipped   int // matching requests that weren't hit because of Skip
	hits      int
	left      int // remaining hits; -1 means no limit
	last      []Hit
	random    *rand.Rand
	bandwidth *sharedBandwidth
	// cancel cancels ctx, which releases the responses that the fault is delaying or withholding.
	ctx    context.Context
	cancel context.CancelFunc
}

func (f *fault) state() Fault {
	return Fault{ID: f.id, Rule: f.Rule, Hits: f.hits, Left: f.left, Requests: append([]Hit{}, f.last...)}
}

// Add appends a rule. It applies to requests that arrive from now on.
func (l *List) Add(r Rule) (Fault, error) {
	c, err := r.check()
	if err != nil {
		return Fault{}, err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.faults) >= maxFaults {
		exhausted := slices.IndexFunc(l.faults, func(f *fault) bool { return f.left == 0 })
		if exhausted < 0 {
			return Fault{}, &rest.Problem{Status: http.StatusTooManyRequests,
				Text: fmt.Sprintf("the limit of %d active faults is reached; remove some with DELETE /v1/faults", maxFaults)}
		}
		l.remove(exhausted, exhausted+1)
	}

	byChance := c.Probability > 0 && c.Probability < 1
	if (byChance || c.Jitter > 0) && c.Seed == 0 {
		// Choose a random seed. It is returned to the caller with the fault, so that the run can be reproduced.
		c.Seed = uint64(rand.Uint32()) + 1
	}

	l.lastID++
	f := &fault{checkedRule: c, id: l.lastID, left: int(c.Times), random: rand.New(rand.NewPCG(c.Seed, 0))}
	f.ctx, f.cancel = context.WithCancel(context.Background())
	if c.Bandwidth > 0 {
		f.bandwidth = &sharedBandwidth{bytesPerSecond: c.Bandwidth}
	}
	l.faults = append(l.faults, f)
	if len(l.faults) == 1 {
		l.intercept()
	}
	return f.state(), nil
}

// All lists the faults in order.
func (l *List) All() []Fault {
	l.mu.Lock()
	defer l.mu.Unlock()
	all := make([]Fault, len(l.faults))
	for i, f := range l.faults {
		all[i] = f.state()
	}
	return all
}

// Get returns a fault.
func (l *List) Get(id int) (Fault, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if i := l.find(id); i >= 0 {
		return l.faults[i].state(), nil
	}
	ids := make([]string, len(l.faults))
	for i, f := range l.faults {
		ids[i] = strconv.Itoa(f.id)
	}
	return Fault{}, rest.NotFound("fault "+strconv.Itoa(id), ids)
}

// find returns the index of a fault, or -1. The caller must hold l.mu.
func (l *List) find(id int) int {
	return slices.IndexFunc(l.faults, func(f *fault) bool { return f.id == id })
}

// Remove removes a fault, if it exists. Delayed responses are sent, and connections with a withheld response are
// closed.
func (l *List) Remove(id int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if i := l.find(id); i >= 0 {
		l.remove(i, i+1)
		l.onRemoved()
	}
}

// Clear removes all faults, as Remove does, and returns how many there were.
func (l *List) Clear() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	n := len(l.faults)
	l.remove(0, n)
	l.onRemoved()
	return n
}

// remove removes a range of faults. The caller must hold l.mu.
func (l *List) remove(from, to int) {
	for _, f := range l.faults[from:to] {
		f.cancel()
		l.removed = append(l.removed, f.state())
	}
	l.removed = slices.Delete(l.removed, 0, max(0, len(l.removed)-maxRemoved))
	l.faults = slices.Delete(l.faults, from, to)
}

// History lists the active and the recently removed faults, ordered by ID.
func (l *List) History() []Fault {
	l.mu.Lock()
	defer l.mu.Unlock()
	all := slices.Clone(l.removed)
	for _, f := range l.faults {
		all = append(all, f.state())
	}
	slices.SortFunc(all, func(a, b Fault) int { return a.ID - b.ID })
	return all
}

// ClearRemoved drops the removed faults from the History.
func (l *List) ClearRemoved() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.removed = nil
}

// onRemoved is called after a fault was removed. The caller must hold l.mu.
func (l *List) onRemoved() {
	if len(l.faults) == 0 {
		l.intercept()
	}
	l.wakeWatchers()
}

// wakeWatchers wakes the watchers. The caller must hold l.mu.
func (l *List) wakeWatchers() {
	for w := range l.watchers {
		wake.Signal(w)
	}
}

// Watch sends a signal on the given channel after each hit and each removal of a fault, until stop is called. The
// channel must have a buffer of one.
func (l *List) Watch(woken chan struct{}) (stop func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.watchers == nil {
		l.watchers = map[chan struct{}]struct{}{}
	}
	l.watchers[woken] = struct{}{}
	return func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		delete(l.watchers, woken)
	}
}

// Wait waits until a fault has hit the given number of requests. If ctx is done or the fault is removed first, it
// returns an error, along with the fault's current state if the fault still exists.
func (l *List) Wait(ctx context.Context, id, hits int) (Fault, error) {
	woken := make(chan struct{}, 1)
	defer l.Watch(woken)()
	for {
		f, err := l.Get(id)
		if err != nil || f.Hits >= hits {
			return f, err
		}
		select {
		case <-woken:
		case <-ctx.Done():
			return f, &rest.Problem{Status: http.StatusGatewayTimeout, State: f,
				Text: fmt.Sprintf("fault %d has hit %d requests, expected at least %d", id, f.Hits, hits)}
		}
	}
}

package tiering

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/kbroker/kbroker/internal/objectstore"
)

const maintenancePage = "<html>We'll be back soon.</html>"

var (
	errStore = errors.New("the store failed")
	errDead  = errors.New("the process was killed")
)

// mode is how the store behaves for a while.
type mode int

const (
	working mode = iota
	down
	// inMaintenance responds to every request with a success and a page.
	inMaintenance
	// dropping and truncating report success for segments that they store not at all, or in part.
	dropping
	truncating
	numModes
)

// store is the object store that all clusters share.
type store struct {
	s       *simulation
	objects objectstore.Memory
	mode    mode
	// reliable turns off the faults of single requests.
	reliable bool
	// late are the writes that were reported as failed, and still arrive.
	late []func()
	// committed has the segments that any cluster has ever listed. deleted has those that were deleted since.
	committed, deleted map[string]bool
}

func newStore(s *simulation) *store {
	return &store{s: s, committed: map[string]bool{}, deleted: map[string]bool{}}
}

func (st *store) changeMode() {
	if st.mode == working {
		st.mode = mode(st.s.Rand.IntN(int(numModes)))
	} else {
		st.mode = working
	}
	st.s.note("the store has mode %d", st.mode)
}

func (st *store) deliverLate() {
	if st.mode != working && st.s.Chance(0.1) {
		st.changeMode()
	}
	if len(st.late) > 0 && st.s.Chance(0.3) {
		st.flushLate()
	}
}

func (st *store) flushLate() {
	for _, write := range st.late {
		write()
	}
	st.late = nil
}

func isSegment(name string) bool { return strings.HasSuffix(name, ".segment") }

// connection is one process's access to the store.
type connection struct {
	objectstore.Store
	*process
}

// request runs a request with the store's faults. lie is what happens instead of it during maintenance.
func (c connection) request(method, name string, apply func() error, lie func()) error {
	s, st := c.sim, c.sim.store
	if c.dead {
		return errDead
	}
	s.interleave(c.broker)
	if c.dead {
		return errDead
	}
	fault := s.Rand.IntN(100)
	if s.quiet || st.reliable {
		fault = 100
	}
	s.note("%v: %s %s, mode %d, fault %d", c.broker, method, name, st.mode, min(fault, 3))
	switch {
	case s.quiet:
	case st.mode == down || fault == 0:
		return errStore
	case st.mode == inMaintenance:
		s.stats.Lies++
		lie()
		return nil
	case fault == 1:
		_ = apply()
		return errStore
	case fault == 2 && method == "put":
		st.late = append(st.late, func() { _ = apply() })
		return errStore
	}
	return apply()
}

func (c connection) Put(_ context.Context, name string, data []byte) error {
	st := c.sim.store
	data = slices.Clone(data)
	lying := st.mode
	if c.sim.quiet || !isSegment(name) {
		lying = working
	}
	return c.request("put", name, func() error {
		switch lying {
		case dropping:
			c.sim.stats.Lies++
			return nil
		case truncating:
			c.sim.stats.Lies++
			if _, err := st.objects.Get(c.sim.ctx, name, int64(len(data))); err == nil {
				return nil // no safeguard helps against a store that damages what it has confirmed
			}
			data = data[:len(data)/2]
		default:
		}
		return st.objects.Put(c.sim.ctx, name, data)
	}, func() {})
}

func (c connection) Get(ctx context.Context, name string, maxBytes int64) (data []byte, err error) {
	err = c.request("get", name, func() (err error) {
		data, err = c.Store.Get(ctx, name, maxBytes)
		return err
	}, func() { data = []byte(maintenancePage) })
	return data, err
}

func (c connection) ReadAt(ctx context.Context, name string, buf []byte, offset int64) error {
	return c.request("read", name, func() error { return c.Store.ReadAt(ctx, name, buf, offset) }, func() {
		clear(buf)
		copy(buf, maintenancePage)
	})
}

func (c connection) List(ctx context.Context, dir string) (objects []objectstore.Object, err error) {
	err = c.request("list", dir, func() (err error) {
		objects, err = c.Store.List(ctx, dir)
		return err
	}, func() {})
	return objects, err
}

func (c connection) Delete(ctx context.Context, name string) error {
	return c.request("delete", name, func() error {
		if isSegment(name) {
			c.broker.cluster.checkDeletion(name)
		}
		return c.Store.Delete(ctx, name)
	}, func() {})
}

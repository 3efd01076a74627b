// Package netproxy is a proxy between processes on one machine that injects network faults: it blocks connections,
// delays them, limits their bandwidth, or lets only one direction pass. Tests run it in their own process.
//
// A Network has named places, and a link for each ordered pair of places. A link follows its Rule, which may change at
// any time. A Front is an address that forwards to a backend. Bytes to the backend use the link from the caller's place
// to the front's, and responses use the reverse link. So one call partitions two places from each other, regardless of
// which one opened the connections. A caller's place follows from its source address (Network.Place): on loopback, each
// process can have an address of its own, 127.0.0.2 and so on. All other callers are at the front's default place.
//
// A Silent link holds bytes back and doesn't lose them, because TCP retransmits unacknowledged data. Bytes, closes and
// resets arrive when the link passes again, if the connection still exists. New connections aren't forwarded meanwhile.
// UDP packets are lost.
//
// A front listens only while its backend does. So connections to a dead process are refused, as they would be without
// the front; a connection that is accepted and then closed would look different.
//
// Everything is bounded: the connections of a front (maxStreams), the bytes in flight in one direction of a connection
// (maxChunks of chunkBytes), and the delayed packets (maxPackets).
package netproxy

import (
	"context"
	"errors"
	"net/netip"
	"sync"
	"time"
)

// Mode is what a link does with connections and packets.
type Mode uint8

const (
	// Pass lets everything through, after Delay and within BytesPerSecond.
	Pass Mode = iota
	// Silent holds everything back.
	Silent
	// Reset ends open and new connections with a reset.
	Reset
)

// Rule describes how a link behaves.
type Rule struct {
	Mode Mode
	// Delay is how long bytes and packets take to arrive.
	Delay time.Duration
	// BytesPerSecond is shared by all connections of the link; 0 means no limit. Packets don't count.
	BytesPerSecond int
}

// Network is a set of places with a link for each ordered pair. Its methods may be called from any goroutine.
type Network struct {
	mu      sync.Mutex
	places  map[netip.Addr]string
	links   map[pair]*link
	streams map[*stream]struct{}
	fronts  map[*Front]struct{}
	running sync.WaitGroup
	ctx     context.Context // ends with Close
	end     context.CancelFunc
}

type pair struct{ from, to string }

// New creates a network whose links all pass.
func New() *Network {
	ctx, end := context.WithCancel(context.Background())
	return &Network{
		places: map[netip.Addr]string{}, links: map[pair]*link{}, streams: map[*stream]struct{}{},
		fronts: map[*Front]struct{}{}, ctx: ctx, end: end,
	}
}

// Place assigns callers from an address to a place.
func (n *Network) Place(addr netip.Addr, place string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.places[addr.Unmap()] = place
}

// Set changes the rule of the link from one place to another, for open connections, too.
func (n *Network) Set(from, to string, r Rule) {
	n.link(from, to).set(r)
	if r.Mode != Reset {
		return
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	for s := range n.streams {
		if (s.caller == from && s.place == to) || (s.caller == to && s.place == from) {
			s.reset()
		}
	}
}

// SetBoth is Set for both directions.
func (n *Network) SetBoth(a, b string, r Rule) {
	n.Set(a, b, r)
	n.Set(b, a, r)
}

// Heal lets all links pass.
func (n *Network) Heal() {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, l := range n.links {
		l.set(Rule{})
	}
}

// Close closes all fronts and connections, and waits for their goroutines.
func (n *Network) Close() error {
	n.end()
	n.mu.Lock()
	var err error
	for f := range n.fronts {
		err = errors.Join(err, f.close())
	}
	for s := range n.streams {
		s.reset()
	}
	n.mu.Unlock()
	n.running.Wait()
	return err
}

func (n *Network) link(from, to string) *link {
	n.mu.Lock()
	defer n.mu.Unlock()
	key := pair{from, to}
	l := n.links[key]
	if l == nil {
		l = &link{changed: make(chan struct{})}
		n.links[key] = l
	}
	return l
}

// placeOf returns a caller's place.
func (n *Network) placeOf(addr netip.Addr, otherwise string) string {
	n.mu.Lock()
	defer n.mu.Unlock()
	if place, ok := n.places[addr.Unmap()]; ok {
		return place
	}
	return otherwise
}

// link is the way from one place to another.
type link struct {
	mu      sync.Mutex
	rule    Rule
	changed chan struct{} // closed with the next change of the rule
	free    time.Time     // when what was sent within the bandwidth is through
}

func (l *link) set(r Rule) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.rule = r
	close(l.changed)
	l.changed = make(chan struct{})
}

func (l *link) now() (Rule, <-chan struct{}) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.rule, l.changed
}

// reserve occupies the link for n bytes, and returns when they will have arrived.
func (l *link) reserve(n, bytesPerSecond int) time.Time {
	l.mu.Lock()
	defer l.mu.Unlock()
	if now := time.Now(); l.free.Before(now) {
		l.free = now
	}
	l.free = l.free.Add(time.Duration(float64(n) / float64(bytesPerSecond) * float64(time.Second)))
	return l.free
}

// pass waits until n bytes have arrived that were sent at the given time. It returns false if done is closed first.
func (l *link) pass(done <-chan struct{}, sent time.Time, n int) bool {
	for {
		rule, changed := l.now()
		if rule.Mode != Pass {
			select {
			case <-changed:
				continue
			case <-done:
				return false
			}
		}
		if left := time.Until(sent.Add(rule.Delay)); left > 0 {
			if !wait(done, changed, left) {
				return false
			}
			continue
		}
		if rule.BytesPerSecond > 0 && n > 0 {
			return wait(done, nil, time.Until(l.reserve(n, rule.BytesPerSecond)))
		}
		select {
		case <-done:
			return false
		default:
			return true
		}
	}
}

// wait waits for d, or until changed is closed. It returns false if done is closed first.
func wait(done, changed <-chan struct{}, d time.Duration) bool {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
	case <-changed:
	case <-done:
		return false
	}
	return true
}

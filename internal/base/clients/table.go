// Package clients tells who is connected to a cluster, and who writes and reads how much. A client is a principal, a
// client ID and a host.
//
// Each broker has a Table, and each of its client connections a Link to its row there. The command and the console ask
// every broker for its List (request.go), and merge the lists. The package has no clock, goroutine or I/O.
//
// A failure is kept as codes and names. An error's text is never kept, because it can name a hidden topic.
package clients

import (
	"container/list"
	"net/netip"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kbroker/kbroker/internal/base/held"
)

// A table has at most one row for each connection, and the following.
const (
	// These limit the rows without a connection. They are separate, so that failed logins and other clients can't evict
	// each other.
	maxDeparted, maxDepartedUnauthenticated = 900, 100
	// maxPairs limits the pairs of a client and a topic with recent traffic. Further bytes count without their topic.
	maxPairs = 50_000
	// maxTextBytes limits each text that a client has sent.
	maxTextBytes = 256
)

// Unauthenticated is the principal of a client that has yet to log in, or has failed to. Other principals have a colon.
const Unauthenticated = "unauthenticated"

// Key identifies a client.
type Key struct {
	Principal, ClientID string
	Host                netip.Addr
}

// Table has one broker's clients. The zero Table is empty. It is safe for concurrent use.
type Table struct {
	pairs atomic.Int64

	mu    sync.Mutex // taken before a row's mutex
	rows  map[Key]*row
	links map[*Link]struct{}
	// These have the rows without a connection, oldest first.
	departed, departedUnauthenticated list.List
	periodStart                       time.Time // when the current period of the rows' windows started
}

// Activity is a connection, as far as a Table asks it.
type Activity interface {
	// LastRead returns when the client last sent something. It must take no lock.
	LastRead() time.Time
}

// Attach points a connection to the row of a client, which it creates if necessary. The connection leaves its former
// row. Attach doesn't retain the key's texts.
func (t *Table) Attach(l *Link, k Key, conn Activity) {
	k.Principal, k.ClientID = ownText(k.Principal), ownText(k.ClientID)
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.rows == nil {
		t.rows, t.links = map[Key]*row{}, map[*Link]struct{}{}
	}
	t.advance(conn.LastRead())

	r := t.rows[k]
	if r == nil {
		r = &row{key: k, pairs: &t.pairs}
		t.rows[k] = r
	}
	if r.departure != nil {
		departed, _ := t.departedLike(k)
		departed.Remove(r.departure)
		r.departure = nil
	}
	r.connections++

	l.conn = conn
	t.links[l] = struct{}{}
	former := l.row.Swap(r)
	if former == nil {
		return
	}
	// A client that has logged in leaves no trace in the row of those that have failed to.
	if former.key.Principal != Unauthenticated {
		former.noteLeaving(l)
	}
	t.leave(former)
}

// Detach is called when a connection closes.
func (t *Table) Detach(l *Link) {
	t.mu.Lock()
	defer t.mu.Unlock()
	r := l.row.Swap(nil)
	if r == nil {
		return
	}
	delete(t.links, l)
	r.noteLeaving(l)
	t.leave(r)
}

// leave subtracts a connection from a row.
func (t *Table) leave(r *row) {
	held.Check(&t.mu)
	r.connections--
	if r.connections > 0 {
		return
	}
	if r.key.Principal == Unauthenticated && !r.hasFailed() {
		t.remove(r)
		return
	}

	departed, limit := t.departedLike(r.key)
	r.departure = departed.PushBack(r)
	if departed.Len() > limit {
		t.remove(departed.Remove(departed.Front()).(*row))
	}
}

func (t *Table) departedLike(k Key) (departed *list.List, limit int) {
	if k.Principal == Unauthenticated {
		return &t.departedUnauthenticated, maxDepartedUnauthenticated
	}
	return &t.departed, maxDeparted
}

func (t *Table) remove(r *row) {
	held.Check(&t.mu)
	delete(t.rows, r.key)
	r.release()
}

// Advance lets old traffic expire. It must be called every few seconds while there are connections, because traffic is
// counted without a clock.
func (t *Table) Advance(now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.advance(now)
}

func (t *Table) advance(now time.Time) {
	held.Check(&t.mu)
	elapsed := now.Sub(t.periodStart)
	if elapsed < period {
		return
	}

	ended := int(min(elapsed/period, periods))
	if ended == periods {
		t.periodStart = now
	} else {
		t.periodStart = t.periodStart.Add(time.Duration(ended) * period)
	}
	for _, r := range t.rows {
		r.shift(ended)
	}
}

// Size returns the number of rows and of pairs of a client and a topic.
func (t *Table) Size() int {
	t.mu.Lock()
	defer t.mu.Unlock()
	return len(t.rows) + int(t.pairs.Load())
}

// List returns the clients, in no order. topicName returns "" for a deleted topic, whose traffic is omitted because
// nobody's permission for it can be checked. It must take no lock.
func (t *Table) List(now time.Time, topicName func(id [16]byte) string) List {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.advance(now)

	all := make([]Client, 0, len(t.rows))
	index := make(map[*row]int, len(t.rows))
	for _, r := range t.rows {
		index[r] = len(all)
		all = append(all, r.describe(topicName))
	}
	for l := range t.links {
		c := &all[index[l.row.Load()]]
		c.noteSeen(l.conn.LastRead())
		c.addSoftware(l.Software())
	}
	return List{Clients: all}
}

// ownText returns a truncated copy of a client's text, which may point into a buffer that is reused.
func ownText(s string) string {
	return strings.Clone(s[:min(len(s), maxTextBytes)])
}

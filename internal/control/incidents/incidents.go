// Package incidents counts what has gone wrong since the last reset, for the failure report: errors that clients got,
// rejected schemas, auto-created topics, and members that expired or left. These are facts, not verdicts.
//
// Each kind has a table of at most maxEntries entries, in the order of their first occurrence. A full table still
// counts repetitions, but only a total of everything else. Clients' text is copied and truncated (logger.Untrusted).
package incidents

import (
	"slices"
	"sync"

	"github.com/kbroker/kbroker/groupcoord/modern"
	"github.com/kbroker/kbroker/internal/base/logger"
)

// maxEntries limits the distinct entries of a table.
const maxEntries = 1000

// List holds the incidents of a cluster. The zero List is empty. It is safe for concurrent use, and calls nothing while
// it holds its lock.
type List struct {
	mu sync.Mutex
	// unknownTopics is separate from errors, because most of its entries turn out to be harmless and must not displace
	// others.
	errors, unknownTopics table[Error]
	rejectedSchemas       table[RejectedSchema]
	createdTopics         table[CreatedTopic]
	departures            table[Departure]
	// evicting has the IDs of at most maxEntries members that the control API is about to remove.
	evicting map[string]bool
}

// RejectedSchema is a registration that has failed.
type RejectedSchema struct{ Subject, Reason string }

// CreatedTopic is a topic that was auto-created.
type CreatedTopic struct {
	Topic, ClientID string
	// ByControlAPI is set if no client has created it, but a call that produces records.
	ByControlAPI bool
}

// Departure is a modern.Departure without the member ID, which changes whenever a client rejoins.
type Departure struct{ Group, ClientID, RemovedFor, ClientReason string }

// Counted is an incident with the number of its occurrences.
type Counted[T any] struct {
	Incident T
	Count    int
}

// Counts lists the incidents of one kind, oldest first.
type Counts[T any] struct {
	Entries []Counted[T]
	// Unlisted counts the occurrences that didn't fit into the table.
	Unlisted int
}

// Summary is a copy of all incidents.
type Summary struct {
	Errors          Counts[Error]
	RejectedSchemas Counts[RejectedSchema]
	CreatedTopics   Counts[CreatedTopic]
	Departures      Counts[Departure]
}

type table[T comparable] struct {
	Counts[T]
	index map[T]int // into Entries
}

// repeat counts n more occurrences of an incident, and reports false if the table doesn't have it.
func (t *table[T]) repeat(incident T, n int) bool {
	i, known := t.index[incident]
	if known {
		t.Entries[i].Count += n
	}
	return known
}

// add counts n occurrences of an incident.
func (t *table[T]) add(incident T, n int) {
	if t.repeat(incident, n) {
		return
	}
	if len(t.Entries) == maxEntries {
		t.Unlisted += n
		return
	}

	if t.index == nil {
		t.index = map[T]int{}
	}
	t.index[incident] = len(t.Entries)
	t.Entries = append(t.Entries, Counted[T]{incident, n})
}

func (t *table[T]) counts() Counts[T] { return Counts[T]{slices.Clone(t.Entries), t.Unlisted} }

// NoteRejectedSchema counts a registration that has failed.
func (l *List) NoteRejectedSchema(subject, reason string) {
	rejected := RejectedSchema{logger.Untrusted(subject), logger.Untrusted(reason)}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.rejectedSchemas.add(rejected, 1)
}

// NoteCreatedTopic counts a topic that was auto-created.
func (l *List) NoteCreatedTopic(t CreatedTopic) {
	t.Topic, t.ClientID = logger.Untrusted(t.Topic), logger.Untrusted(t.ClientID)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.createdTopics.add(t, 1)
}

// NoteDeparture counts a member that has left or has been removed.
func (l *List) NoteDeparture(d modern.Departure) {
	departure := Departure{Group: logger.Untrusted(d.Group), ClientID: logger.Untrusted(d.ClientID),
		RemovedFor: d.RemovedFor, ClientReason: logger.Untrusted(d.ClientReason)}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.evicting[d.Member] {
		delete(l.evicting, d.Member)
		departure.RemovedFor = "evicted by the test"
	}
	l.departures.add(departure, 1)
}

// ExpectEviction is called before the control API removes a member. To the coordinator, the member seems to leave.
func (l *List) ExpectEviction(memberID string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.evicting == nil {
		l.evicting = map[string]bool{}
	}
	if len(l.evicting) < maxEntries {
		l.evicting[memberID] = true
	}
}

// Clear removes all incidents.
func (l *List) Clear() {
	l.ClearTraffic()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.rejectedSchemas = table[RejectedSchema]{}
	l.createdTopics = table[CreatedTopic]{}
}

// ClearTraffic removes the errors and departures. It is for the end of a reset, which has caused some while it waited
// for groups to rejoin. Topics and schemas stay, because a client that has started meanwhile won't repeat them.
func (l *List) ClearTraffic() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.errors, l.unknownTopics = table[Error]{}, table[Error]{}
	l.departures = table[Departure]{}
	l.evicting = nil
}

// All returns the incidents. It omits the errors about unknown topics and partitions that exist by now.
func (l *List) All(topics Topics) Summary {
	l.mu.Lock()
	errors, unknownTopics := l.errors.counts(), l.unknownTopics.counts()
	all := Summary{RejectedSchemas: l.rejectedSchemas.counts(), CreatedTopics: l.createdTopics.counts(),
		Departures: l.departures.counts()}
	l.mu.Unlock()

	all.Errors = resolveErrors(topics, errors, unknownTopics)
	return all
}

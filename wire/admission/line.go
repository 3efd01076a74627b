// Package admission decides which reads may take memory for their responses. Records from tiered storage and converted
// records stay in memory until the client has read them, which can take long on a slow network. A read that doesn't
// fit therefore waits, and its client is slowed instead of disconnected.
//
// Each connection has a Place in one Line, and the line is served first come, first served. A place outlives a request,
// because a fetch responds at its max.wait.ms whether or not it was admitted. A read has three steps:
//
//  1. Line.Admit says whether the read may start. If not, the place waits until Line.NextTurns returns it.
//  2. Line.Take charges the records that the read has found, until Line.Release.
//  3. Line.Leave gives up the place once a response has records. The connection's next read starts at the back.
//
// An admitted place holds no memory while it waits for a download or for its client's next fetch. It may then use a
// reserve that the waiting places can't, so it needn't wait a second time.
//
// The package is a core: it has no lock, no goroutine and no clock.
package admission

import (
	"cmp"
	"slices"
	"time"
)

const (
	// A place is admitted while at most admitEighths/8 of the limit is in use. Admitted places may fill
	// reserveEighths/8. The rest is always left for other responses.
	admitEighths, reserveEighths = 6, 7
	// responseShare limits the reads of one response to 1/responseShare of the free memory, so that many clients get a
	// part of it.
	responseShare = 8
	// MinAllowance is how much the reads of one response may always return. It is a client's default fetch size for a
	// partition. Smaller responses would download the same block too often.
	MinAllowance = 1 << 20
	// TurnTimeout is how long free memory is kept for a place whose turn has come. If its turn passed on immediately,
	// the whole line would start downloads for memory that only one read can take.
	TurnTimeout = time.Second
)

// Place is a connection's place in a Line.
type Place[T any] struct {
	// Owner is what NextTurns returns for this place.
	Owner T

	ticket   uint64 // the order of arrival; 0 if the place isn't in the line
	waiting  bool   // the place is in Line.waiting
	admitted bool
	// wanted is the most that the place has been refused. It can exceed an allowance, because a batch isn't split.
	wanted int64
	// kept is the free memory that is kept for this place until keptUntil. If it is positive, the place is in Line.turns.
	kept      int64
	keptUntil time.Duration
}

// Line shares a memory limit among reads. Its zero value is an empty line.
type Line[T any] struct {
	// Limit is the memory of all unsent responses. Other is how much of it the responses take that need no admission.
	Limit, Other int64

	held    memory
	kept    int64 // the sum of Place.kept
	tickets uint64
	waiting []*Place[T] // by ticket
	turns   []*Place[T] // by keptUntil
}

// Used returns the memory of all unsent responses.
func (l *Line[T]) Used() int64 { return l.held.bytes + l.Other }

// Waiting returns the number of places that wait for memory.
func (l *Line[T]) Waiting() int { return len(l.waiting) }

// Short reports whether a new read would have to wait.
func (l *Line[T]) Short() bool { return len(l.waiting) > 0 || l.free(admitEighths) < MinAllowance }

// OtherLimit returns how much memory the responses may take that need no admission.
func (l *Line[T]) OtherLimit() int64 {
	return max(l.Limit-l.held.bytes, l.Limit-l.Limit/8*reserveEighths)
}

// Allowance returns how many bytes of records an admitted response should have at most.
func (l *Line[T]) Allowance() int64 { return max(l.free(admitEighths)/responseShare, MinAllowance) }

// free returns the memory below eighths/8 of the limit that is neither in use nor kept for a place.
func (l *Line[T]) free(eighths int64) int64 { return l.Limit/8*eighths - l.Used() - l.kept }

// Admit reports whether a read of the given size may start. If not, the place waits for its turn.
func (l *Line[T]) Admit(p *Place[T], bytes int64) bool {
	if p.ticket == 0 {
		l.tickets++
		p.ticket = l.tickets
	}
	bytes = max(bytes, p.wanted, 1)
	if !p.waiting && l.fits(p, bytes) {
		p.admitted = true
		return true
	}

	p.wanted = bytes
	l.endTurn(p)
	if !p.waiting {
		p.waiting = true
		l.waiting = slices.Insert(l.waiting, l.position(p), p)
	}
	return false
}

// fits reports whether a place that isn't waiting may take this much memory now.
func (l *Line[T]) fits(p *Place[T], bytes int64) bool {
	switch {
	case !p.admitted:
		return len(l.waiting) == 0 && l.fitsWithin(admitEighths, p, bytes)
	case bytes <= p.kept:
		return true
	default:
		return l.fitsWithin(reserveEighths, p, bytes)
	}
}

// fitsWithin reports whether a read fits into eighths/8 of the limit. The only read always does, so a batch that is
// larger than the limit is delivered too.
func (l *Line[T]) fitsWithin(eighths int64, p *Place[T], bytes int64) bool {
	isOnlyRead := l.held.bytes == 0 && l.kept == p.kept
	return isOnlyRead || bytes <= l.free(eighths)+p.kept
}

// position returns the index in l.waiting at which a place is, or belongs.
func (l *Line[T]) position(p *Place[T]) int {
	at, _ := slices.BinarySearchFunc(l.waiting, p.ticket, func(other *Place[T], ticket uint64) int {
		return cmp.Compare(other.ticket, ticket)
	})
	return at
}

// Leave takes a place out of the line. What it has taken stays charged.
func (l *Line[T]) Leave(p *Place[T]) {
	if p.waiting {
		at := l.position(p)
		l.waiting = slices.Delete(l.waiting, at, at+1)
	}
	l.endTurn(p)
	*p = Place[T]{Owner: p.Owner}
}

// endTurn frees the memory that is kept for a place.
func (l *Line[T]) endTurn(p *Place[T]) {
	if p.kept == 0 {
		return
	}
	l.kept -= p.kept
	p.kept = 0
	at := slices.Index(l.turns, p)
	l.turns = slices.Delete(l.turns, at, at+1)
}

// NextTurns admits the waiting places that fit, in order, and returns their owners. Call it after each change, and
// periodically while places wait.
func (l *Line[T]) NextTurns(now time.Duration) (owners []T) {
	for len(l.turns) > 0 && l.turns[0].keptUntil <= now {
		l.endTurn(l.turns[0])
	}

	for len(l.waiting) > 0 {
		p := l.waiting[0]
		if !l.fitsWithin(admitEighths, p, p.wanted) {
			break
		}
		l.waiting = slices.Delete(l.waiting, 0, 1)
		p.waiting, p.admitted = false, true
		p.kept, p.keptUntil = p.wanted, now+TurnTimeout
		l.kept += p.kept
		l.turns = append(l.turns, p)
		owners = append(owners, p.Owner)
	}
	return owners
}

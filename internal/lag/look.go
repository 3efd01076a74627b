package lag

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/kbroker/kbroker/internal/base/groups"
	"github.com/kbroker/kbroker/internal/base/unread"
)

const (
	// maxAged is the number of partitions whose next record's age is looked up: those that lag most.
	maxAged = 10
	// maxSearches is how many partitions one Look searches at a time.
	maxSearches = 4
)

// Source has the observations that an account is made of. Its methods may be called concurrently. The maps omit what
// the source can't find out before ctx ends, or may not ask for.
type Source interface {
	// NowMillis returns the time on the clock that the brokers' timestamps are compared with.
	NowMillis() int64
	StableOffsets(ctx context.Context, ids []ID) map[ID]int64
	// LocalStarts returns the offsets from which partitions can be read without an object store.
	LocalStarts(ctx context.Context, ids []ID) map[ID]int64
	// OffsetsAfter returns the first offsets with a timestamp at or after a time, or -1 where there is none.
	OffsetsAfter(ctx context.Context, ids []ID, millis int64) map[ID]int64
	// OpenTransactions returns the open transactions of partitions, in any order.
	OpenTransactions(ctx context.Context, ids []ID) map[ID][]OpenTransaction
	// Transactions returns the current transactions of at least one producer, by producer ID.
	Transactions(ctx context.Context, producerIDs []int64) map[int64]Described
	// Fetch doesn't wait for an object store: it makes no progress until the broker has the records.
	Fetch(ctx context.Context, id ID, f unread.Fetch) (unread.Fetched, error)
	Activity(ctx context.Context, group string) groups.Activity
}

// OpenTransaction is an open transaction as a partition's leader knows it.
type OpenTransaction struct{ Offset, ProducerID int64 }

// Described is an open transaction as its coordinator knows it.
type Described struct {
	ID          string
	StartMillis int64
	Partitions  []ID
}

// errNoTimeLeft postpones a search to the next sample.
var errNoTimeLeft = errors.New("the sample has no time left for fetches")

// Take returns the samples that follow s, given the groups as they were at the time now. It starts no request after
// timeout, and none takes longer than that. Unfinished searches continue with the next sample.
func (s *Samples) Take(ctx context.Context, src Source, all []Group, now time.Time, timeout time.Duration) *Samples {
	listCtx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	stable := src.StableOffsets(listCtx, s.unmoved(all, now))

	type request struct {
		ID
		unread.Fetch
	}
	known := map[request]unread.Fetched{} // groups at the same offset share their fetches
	deadline := time.Now().Add(timeout)
	return s.next(now, all, stable, func(id ID, f unread.Fetch) (unread.Fetched, error) {
		if got, ok := known[request{id, f}]; ok {
			return got, nil
		}
		if time.Now().After(deadline) {
			return unread.Fetched{}, errNoTimeLeft
		}

		ctx, cancel := context.WithTimeout(ctx, timeout)
		defer cancel()
		got, err := src.Fetch(ctx, id, f)
		if err == nil {
			known[request{id, f}] = got
		}
		return got, err
	})
}

// Look returns the account of a group. samples may be the zero value. Look omits what it can't find out before ctx
// ends.
func Look(ctx context.Context, src Source, g Group, samples *Samples, now time.Time) Account {
	a := Account{Rows: samples.Rows(g, now)}
	var asking sync.WaitGroup
	asking.Go(func() {
		activity := src.Activity(ctx, g.ID)
		a.Rebalances = activity.Rebalances
		a.Held = longHolders(ctx, src, g, activity.Holders)
	})

	l := newLook(ctx, src, a.Rows)
	l.addBlockers(g.HasMembers)
	l.addAges()
	asking.Wait()

	a.Unattended = isUnattended(g, a.Rows)
	return a
}

// Blocked returns the rows in which a long transaction blocks a read_committed consumer. Without an open transaction,
// it only lists the last stable offsets.
func Blocked(ctx context.Context, src Source, positions []Position) []Row {
	rows := new(Samples).Rows(Group{Positions: positions}, time.Now())
	newLook(ctx, src, rows).addBlockers(false)
	return slices.DeleteFunc(rows, func(r Row) bool { return r.BlockedBy == nil })
}

// look adds the facts about a group's partitions that need no samples.
type look struct {
	ctx context.Context
	src Source
	// lagging has the rows with lag whose leader responds, the largest lag first.
	lagging []*Row
	stable  map[ID]int64
}

func newLook(ctx context.Context, src Source, rows []Row) look {
	lagging := byLag(rows)
	stable := src.StableOffsets(ctx, idsOf(lagging))
	lagging = slices.DeleteFunc(lagging, func(r *Row) bool {
		_, responded := stable[r.ID]
		return !responded
	})
	return look{ctx: ctx, src: src, lagging: lagging, stable: stable}
}

func idsOf(rows []*Row) (ids []ID) {
	for _, r := range rows {
		ids = append(ids, r.ID)
	}
	return ids
}

// inParallel calls f for each row.
func inParallel(rows []*Row, f func(*Row)) {
	var running errgroup.Group
	running.SetLimit(maxSearches)
	for _, r := range rows {
		running.Go(func() error { f(r); return nil })
	}
	_ = running.Wait() // no function fails
}

// search looks for a row's next record, and returns its last fetch.
func (l look) search(r *Row) (last unread.Fetched, err error) {
	log := unread.Log{LastStable: min(l.stable[r.ID], r.End), End: r.End}
	err = r.search.Continue(log, func(f unread.Fetch) (got unread.Fetched, err error) {
		last, err = l.src.Fetch(l.ctx, r.ID, f)
		return last, err
	})
	r.cause = r.search.Cause(log)
	if r.cause == unread.NoRecords {
		r.Lag = 0
	}
	return last, err
}

// addBlockers sets BlockedBy where the group has no record left to read before a long transaction.
func (l look) addBlockers(hasMembers bool) {
	open := slices.DeleteFunc(slices.Clone(l.lagging), func(r *Row) bool {
		readsUncommitted := r.advancing && r.Next > l.stable[r.ID]
		return l.stable[r.ID] >= r.End || readsUncommitted
	})
	long := l.longTransactions(idsOf(open))

	inParallel(open, func(r *Row) {
		t, isLong := long[r.ID]
		if !isLong {
			return
		}
		// Before its first commit, a member may be anywhere in the partition.
		isBlocked := hasMembers && r.Committed == groups.Unknown
		if !isBlocked {
			_, err := l.search(r)
			// If it can't be read, one offset is taken for the marker of the previous transaction.
			isBlocked = r.cause == unread.OpenTransaction || err != nil && r.Next+1 == t.Offset
		}
		if isBlocked {
			r.BlockedBy = &t
		}
	})
}

// longTransactions returns the transactions at the last stable offsets of partitions, if they are long.
func (l look) longTransactions(ids []ID) map[ID]Transaction {
	open := l.src.OpenTransactions(l.ctx, ids)
	producerOf := map[ID]int64{}
	for id, all := range open {
		oldest := l.stable[id] // a transaction starts before the last stable offset if its first records are deleted
		for _, t := range all {
			if t.Offset <= oldest {
				oldest = t.Offset
				producerOf[id] = t.ProducerID
			}
		}
	}
	described := transactionsOf(l.ctx, l.src, slices.Collect(maps.Values(producerOf)))

	long, nowMillis := map[ID]Transaction{}, l.src.NowMillis()
	var undescribed []ID
	for _, id := range ids {
		_, isListed := open[id]
		producer, isOpen := producerOf[id]
		t := described[producer]
		switch {
		case isListed && !isOpen: // it has just ended
		case !isOpen || !slices.Contains(t.Partitions, id):
			undescribed = append(undescribed, id)
		case isLong(nowMillis - t.StartMillis):
			long[id] = Transaction{Offset: l.stable[id], ID: t.ID, AgeMillis: nowMillis - t.StartMillis}
		}
	}

	// Such a transaction is long if its first record, and everything before it, has an old timestamp. Stream processors
	// copy old timestamps from their input, but the marker of their previous transaction has the broker's time.
	for id, firstRecent := range l.src.OffsetsAfter(l.ctx, undescribed, nowMillis-unread.LongTransaction.Milliseconds()) {
		if firstRecent < 0 || l.stable[id] < firstRecent {
			long[id] = Transaction{Offset: l.stable[id]}
		}
	}
	return long
}

func isLong(ageMillis int64) bool { return ageMillis >= unread.LongTransaction.Milliseconds() }

func transactionsOf(ctx context.Context, src Source, producerIDs []int64) map[int64]Described {
	if len(producerIDs) == 0 {
		return nil // an empty filter would stand for all transactions
	}
	slices.Sort(producerIDs)
	return src.Transactions(ctx, slices.Compact(producerIDs))
}

// longHolders describes the long transactions that hold a group's offsets, or returns nil. A healthy application has
// short ones, and so has one that keeps retrying a record.
func longHolders(ctx context.Context, src Source, g Group, holders []groups.Holder) *Held {
	var producerIDs []int64
	for _, h := range holders {
		producerIDs = append(producerIDs, h.ProducerID)
	}
	described := transactionsOf(ctx, src, producerIDs)

	// Only the group's positions count, because the caller may not see other topics.
	visible := map[string]bool{}
	for _, p := range g.Positions {
		visible[p.Topic] = true
	}
	var held Held
	counted := map[ID]bool{}
	for _, h := range holders {
		t := Transaction{Offset: groups.Unknown, AgeMillis: src.NowMillis() - h.SinceMillis}
		if d, ok := described[h.ProducerID]; ok {
			t.ID = d.ID
			t.AgeMillis = max(t.AgeMillis, src.NowMillis()-d.StartMillis)
		}
		ids := visiblePartitions(h.Partitions, visible)
		if !isLong(t.AgeMillis) || len(ids) == 0 {
			continue
		}

		if len(held.Transactions) == 0 {
			held.First = ids[0]
		}
		held.Transactions = append(held.Transactions, t)
		for _, id := range ids {
			counted[id] = true
		}
	}
	if held.Partitions = len(counted); held.Partitions == 0 {
		return nil
	}
	return &held
}

func visiblePartitions(byTopic map[string][]int32, visible map[string]bool) (ids []ID) {
	for _, topic := range slices.Sorted(maps.Keys(byTopic)) {
		for _, n := range byTopic[topic] {
			if visible[topic] {
				ids = append(ids, ID{topic, n})
			}
		}
	}
	return ids
}

// addAges sets AgeMillis in the partitions that lag most, unless their next record is only in an object store.
func (l look) addAges() {
	most := l.lagging[:min(len(l.lagging), maxAged)]
	localStarts := l.src.LocalStarts(l.ctx, idsOf(most))
	inParallel(most, func(r *Row) {
		if start, known := localStarts[r.ID]; !known || r.search.Reached() < start {
			return
		}
		got, err := l.search(r)
		isAhead := r.cause == unread.Record || r.cause == unread.OpenTransaction
		if err == nil && isAhead && !got.HasRecord { // the search has needed no fetch to tell
			got, err = l.src.Fetch(l.ctx, r.ID, unread.Fetch{Offset: r.search.Reached(), MaxBytes: 1})
		}
		if err == nil && got.HasRecord && got.TimestampMillis >= 0 {
			r.AgeMillis = new(max(0, l.src.NowMillis()-got.TimestampMillis))
		}
	})
}

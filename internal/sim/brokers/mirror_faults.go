package brokers

import (
	"math"
	"slices"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/sim/events"
)

// This file has what happens to a mirror and its source, one fault after the other. The nemesis continues meanwhile.

// promotionKind says how a mirror is promoted.
type promotionKind int8

const (
	noPromotion promotionKind = iota
	// checkedPromotion waits until the mirror has all of the source's records.
	checkedPromotion
	forcedPromotion
)

// nextFault starts a fault, which calls it again when it is over.
func (m *mirroring) nextFault() {
	w := m.w
	if w.Healing || m.promotion != noPromotion {
		return
	}
	next := func() { w.After(events.Second+w.Rand.Int64N(2*events.Second), "mirror fault", m.nextFault) }
	if w.Chance(0.5) {
		m.verdict = m.verdict.Resumed()
	}

	switch n := w.Rand.IntN(100); {
	case n < 35 && w.Now > w.length-5*events.Second:
		m.promote(oneOf(w.Rand, checkedPromotion, forcedPromotion))
	case n < 35 || (n < 80 && !w.cfg.allowsLosses()):
		m.outlastTombstones(next)
	case n < 80:
		m.rollBack()
		if w.Now > w.length-8*events.Second && w.Chance(0.5) {
			m.promote(checkedPromotion) // no later record makes the leader wait for its followers
		}
		next()
	case n < 90:
		w.Note("-- the source has a new leader, and compacts its log")
		m.source.epoch++
		m.source.compact(w.WallMillis())
		next()
	default:
		m.cutSource(w.Between(0, 3*events.Second), next)
	}
}

// outlastTombstones pauses the link until the source has removed tombstones that the mirror lacks.
func (m *mirroring) outlastTombstones(then func()) {
	w := m.w
	const beforeCompaction, retention = 1500 * events.Millisecond, (sourceRetentionMillis + 100) * events.Millisecond
	w.Note("-- the link is paused")
	m.setPaused(true, func() {
		w.After(beforeCompaction, "source", func() { m.source.compact(w.WallMillis()) })
		w.After(beforeCompaction+retention, "source", func() {
			m.source.compact(w.WallMillis())
			m.holdFollowerBack()
			w.Note("-- the link is resumed")
			m.setPaused(false, then)
		})
	})
}

func (m *mirroring) setPaused(paused bool, then func()) {
	m.change(func(img *metadata.Image) metadata.Operation {
		previous, _ := img.Link(linkName)
		if previous.Paused == paused {
			return nil
		}
		next := previous
		next.Paused = paused
		return metadata.SetLink{Link: next, Previous: &previous}
	}, then)
}

// rollBack makes the source lose records that it hasn't compacted yet. The mirror may have.
func (m *mirroring) rollBack() {
	w, s := m.w, &m.source
	end := s.end() - 1 - w.Rand.Int64N(oneOf[int64](w.Rand, 5, 40))
	if l := m.leader(); l != nil && w.Chance(0.6) {
		end = min(end, l.replicas[mirrored].log().FirstDirtyOffset()-1-w.Rand.Int64N(15))
	}
	end = max(end, s.compactedBelow+1)
	if end >= s.end() {
		return
	}
	w.Note("-- the source is rolled back from %d to %d", s.end(), end)
	w.stats.SourceRollbacks++
	m.holdFollowerBack()
	s.rollBack(end)
	if w.Chance(0.3) {
		m.quietUntil = w.Now + w.Between(0, 3*events.Second)
	}
}

func (m *mirroring) cutSource(duration int64, then func()) {
	m.w.Note("-- the source is down")
	m.source.down = true
	m.w.After(duration, "source", func() {
		m.source.down = m.promotion == forcedPromotion
		then()
	})
}

// holdFollowerBack mostly keeps a follower from seeing what the leader does next.
func (m *mirroring) holdFollowerBack() {
	w, info := m.w, m.w.newestInfo(mirrored)
	followers := slices.DeleteFunc(slices.Clone(info.Replicas), func(id int32) bool { return id == info.Leader })
	if w.Healing || info.Leader < 0 || len(followers) == 0 {
		return
	}
	follower, duration := oneOf(w.Rand, followers...), 500*events.Millisecond+w.Rand.Int64N(5*events.Second)
	switch w.Rand.IntN(4) {
	case 0:
		w.stall(follower, info.Leader, duration)
	case 1, 2:
		w.takeAway(w.nodes[follower-1], duration)
	}
}

// interruptCopy is called when a leader has emptied the mirror. It mostly aims a fault at the copy that follows.
func (m *mirroring) interruptCopy(l *life) {
	w := m.w
	if w.Healing || !w.Chance(0.6) {
		return
	}
	l.Later(w.Between(0, 20*m.stepInterval), "interrupt the copy", func() {
		if w.Healing {
			return
		}
		w.stats.InterruptedCopies++
		w.Note("-- interrupt the copy of %v on node %d", mirrored, l.n.id)
		switch w.Rand.IntN(6) {
		case 0, 1:
			l.Die(w.losesPower())
		case 2:
			l.terminate()
		case 3:
			m.cutSource(w.Between(0, 8*events.Second), func() {})
		default:
			m.promote(oneOf(w.Rand, checkedPromotion, forcedPromotion))
		}
	})
}

// promote takes the topic through the states of a promotion. After a forced one, the source is gone.
func (m *mirroring) promote(kind promotionKind) {
	w := m.w
	if m.promotion != noPromotion {
		return
	}
	w.Note("-- %v is promoted, forced: %v", mirrored, kind == forcedPromotion)
	m.promotion = kind
	m.source.down = m.source.down || kind == forcedPromotion

	m.change(func(*metadata.Image) metadata.Operation {
		op := metadata.MoveFollowed{Link: linkName, Topics: []metadata.MovedTopic{{Name: mirrored.Topic}},
			From: []metadata.MirrorState{m.state()}, Promotion: metadata.Promotion{Force: kind == forcedPromotion}}
		switch m.state() {
		case metadata.Following, metadata.Stopped:
			op.To = metadata.Promoting
		case metadata.Promoting:
			m.verdict = m.verdict.Resumed()
			if m.leader() == nil || (kind == checkedPromotion && !m.hasCaughtUp()) {
				return awaited{}
			}
			if kind == checkedPromotion { // whatever a successor has beyond the source's end would stay forever
				m.checkElectable(m.source.table(m.source.end()), math.MaxInt64)
			}
			op.To, op.Topics[0].Ends = metadata.Sealed, []int64{m.leader().replicas[mirrored].p.HighWatermark()}
		case metadata.Sealed:
			op.To = metadata.Promoted
		case metadata.Promoted:
			return nil
		}
		return op
	}, func() {
		w.stats.Promotions++
		if l := m.leader(); l != nil && !w.Healing && w.Chance(0.5) {
			w.takeAway(l.n, w.Between(events.Second, 5*events.Second))
		}
	})
}

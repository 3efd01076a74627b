package storage

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/batch"
)

// healthyProducer is a client that numbers its batches correctly.
type healthyProducer struct {
	next            send
	version2, inTxn bool
}

// producerHistory is a leader's log after random events, with a follower that has fetched only now and then.
type producerHistory struct {
	random           *rand.Rand
	leader, follower *cleanLog
	producers        []*healthyProducer
	events           []string
}

func newProducerHistory(t *testing.T, seed uint64) *producerHistory {
	cfg := cleanConfig()
	cfg.Compact = seed%4 != 0
	h := &producerHistory{random: rand.New(rand.NewPCG(seed, 0)), leader: openClean(t, cfg), follower: openClean(t, cfg),
		producers: []*healthyProducer{
			{next: send{pid: 1}},
			{next: send{pid: 2, txn: true}},
			{next: send{pid: 3, txn: true}, version2: true},
		}}
	for range 10 + h.random.IntN(70) {
		h.events = append(h.events, h.step())
	}
	return h
}

// step causes one event, and describes it.
func (h *producerHistory) step() string {
	l, p := h.leader, h.producers[h.random.IntN(len(h.producers))]
	switch n := h.random.IntN(20); {
	case n < 6:
		return h.produce(p)
	case n < 10:
		return h.endTxn(p, p.version2)
	case n < 11:
		return h.endTxn(p, true)
	case n < 13:
		l.put(kv{"hot", "v"})
		return "overwrite"
	case n < 15:
		l.now += defaultProducerExpiryMillis
		l.ExpireProducers(l.now)
		return "a day passes"
	case n < 18:
		l.newSegment()
		if l.Config().Compact {
			l.compact()
		}
		return "roll and compact"
	case n < 19:
		return h.trim()
	}
	h.follower.catchUp(l)
	return "the follower fetches"
}

func (h *producerHistory) produce(p *healthyProducer) string {
	s := p.next
	s.records = []kv{{"hot", "v"}}
	if h.random.IntN(3) == 0 {
		s.records[0].key = fmt.Sprint(len(h.events)) // it is never overwritten
	}
	info, err := h.leader.offer(s, p.version2)
	if err == nil {
		p.next.seq++
		p.inTxn = s.txn
	}
	return fmt.Sprintf("%+v at offset %d: %v", s, info.FirstOffset, err)
}

// endTxn ends a transaction, which may be empty in this partition. An idempotent producer can only bump its epoch.
func (h *producerHistory) endTxn(p *healthyProducer, bumpsEpoch bool) string {
	l := h.leader
	if bumpsEpoch {
		p.next.epoch++
		p.next.seq = 0
	}
	if p.next.txn {
		kind := []batch.ControlType{batch.ControlAbort, batch.ControlCommit}[h.random.IntN(2)]
		_, err := appendAsLeader(l, l.now, 0, OriginCoordinator, batch.EndTxnMarker(l.now, p.next.pid, p.next.epoch, kind, 0))
		testkit.Check(l.t, err)
		l.SetHighWatermark(l.LogEndOffset())
		p.inTxn = false
	}
	return fmt.Sprintf("producer %d continues in epoch %d", p.next.pid, p.next.epoch)
}

func (h *producerHistory) trim() string {
	l := h.leader
	limit := l.LogEndOffset()
	for _, p := range h.producers {
		if p.version2 && p.inTxn { // a replica that has none of such a transaction's batches must reject the rest
			limit = min(limit, l.LastOffsetOf(p.next.pid))
		}
	}
	start := h.random.Int64N(limit + 1)
	testkit.Check(l.t, l.AdvanceLogStart(start))
	_, err := l.ApplyRetention(l.now, l.LogEndOffset())
	testkit.Check(l.t, err)
	return fmt.Sprint("delete the records below ", start)
}

func TestProducers_rebuilt_state_accepts_what_live_state_accepts(t *testing.T) {
	for seed := range uint64(testkit.Sample(800)) {
		h := newProducerHistory(t, seed)
		h.follower.catchUp(h.leader)
		rebuilt := map[string]*cleanLog{"a new replica": h.leader.newReplica(), "a returning replica": h.follower}
		for event, clean := range map[string]bool{"restart": true, "crash": false} {
			leader, replica := newProducerHistory(t, seed).leader, h.leader.newReplica()
			leader.reopen(clean)
			replica.reopen(clean)
			rebuilt["the leader after a "+event] = leader
			rebuilt["a new replica after a "+event] = replica
		}

		for _, p := range h.producers {
			if _, err := h.leader.offer(p.next, p.version2); err != nil {
				continue
			}
			for name, l := range rebuilt {
				if info, err := l.offer(p.next, p.version2); err != nil || info.Duplicate {
					t.Fatalf("seed %d: %+v on %s: got %+v and the error %v, want an append. The history:\n%s", seed, p.next,
						name, info, err, strings.Join(h.events, "\n"))
				}
			}
		}
	}
}

package clusterlink

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/base/mapkeys"
	"github.com/kbroker/kbroker/internal/sim/seeds"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/batch"
)

// raceWindow is how long before the seal a change at the source may go unnoticed: no client can lock the source.
const raceWindow = 300 * time.Millisecond

// migration changes the source, the link and the brokers at random while promotions run, and checks each promotion
// against what the source really has.
type migration struct {
	*world
	rng     *rand.Rand
	forward bool
	pending sync.WaitGroup
	serial  int
	// changedAt is when the source last changed. The source's mutex guards it and the fields below.
	changedAt time.Time
	// acknowledged has the values that forwarded producers were told are stored, by partition and offset.
	acknowledged map[partition]map[int64][]byte
	// committed has the partitions of each committed transaction, open those of the open ones, by producer.
	committed, open map[int64][]partition
	checked, forced int
}

// A promotion without --accept-loss leaves nothing behind, and a forced one splits no transaction.
func TestSimulation_promotion_succeeds_only_if_nothing_is_missing(t *testing.T) {
	checked, forced := 0, 0
	n := seeds.CountOr(testkit.Sample(200))
	seeds.Each(t, n, func(t *testing.T, seed uint64) {
		inWorld(t, func(_ *testing.T, w *world) {
			m := &migration{world: w, rng: rand.New(rand.NewPCG(seed, 1)), forward: seed%2 == 0,
				acknowledged: map[partition]map[int64][]byte{}, committed: map[int64][]partition{},
				open: map[int64][]partition{}}
			m.run()
			w.logDigest()
			checked, forced = checked+m.checked, forced+m.forced
		})
	})
	t.Logf("checked %d promotions and %d forced ones", checked, forced)
	tooFew := checked < n/4 || forced == 0
	if n >= 20 && tooFew {
		t.Error("too few promotions succeeded to test anything")
	}
}

func (m *migration) run() {
	a := Start{Forward: m.forward, Interval: []string{"1s", "1h"}[m.rng.IntN(2)], NoACLs: true}
	m.source.write("orders", 0, "old", "old")
	if m.rng.IntN(3) == 0 {
		time.Sleep(time.Hour)
		a.Since = "1m"
	}
	m.start(a)
	m.locked(func() { m.beforeApply = m.checkSeal })
	for range 25 {
		if m.Image().LinkState("prod").IsFullyPromoted() {
			break
		}
		m.step()
		time.Sleep(time.Duration(m.rng.IntN(900)) * time.Millisecond)
	}
	m.source.change(func() { m.source.brokers, m.source.fetchesStall = []string{"s1:9092"}, false })
	m.pending.Wait()
	m.promoteInBackground(Promote{Quiet: "1s", Wait: "8s"})
	m.pending.Wait()
}

func (m *migration) step() {
	switch n := m.rng.IntN(100); {
	case n < 60:
		m.source.change(func() {
			m.changedAt = time.Now()
			m.changeSource()
		})
	case n < 64:
		m.brokers[m.rng.IntN(2)].restart()
	case n < 65:
		m.serial++
		m.createLocal(fmt.Sprint("both", m.serial))
		m.source.change(func() {
			m.changedAt = time.Now()
			m.source.createLocked(fmt.Sprint("both", m.serial), 1)
		})
	case n < 82 && m.forward:
		m.serial++
		tp, b := partition{Topic: "orders", Partition: m.rng.Int32N(2)}, record(strconv.Itoa(m.serial))
		m.pending.Go(func() {
			if r := <-m.produce(tp, tp.Topic, tp.Partition, slices.Clone(b)); r.err == nil {
				m.source.change(func() {
					if m.acknowledged[tp] == nil {
						m.acknowledged[tp] = map[int64][]byte{}
					}
					m.acknowledged[tp][r.offset] = b[batch.HeaderSize:]
				})
			}
		})
	case n < 82:
	case n < 97:
		m.promoteInBackground(Promote{Quiet: "1s", Wait: "4s"})
	default:
		m.promoteInBackground(Promote{Force: true})
	}
}

func (m *migration) changeSource() {
	s := m.source
	names := mapkeys.Sorted(s.topics)
	tp := partition{Topic: names[m.rng.IntN(len(names))]}
	topic := s.topics[tp.Topic]
	tp.Partition = m.rng.Int32N(int32(len(topic.partitions)))
	p := topic.partitions[tp.Partition]
	m.serial++
	switch n := m.rng.IntN(100); {
	case n < 22:
		p.append(record(strconv.Itoa(m.serial)))
	case n < 34:
		producer := int64(m.serial)
		for i, p := range s.topics["orders"].partitions {
			p.writeInTransaction(producer, "txn")
			m.open[producer] = append(m.open[producer], partition{Topic: "orders", Partition: int32(i)})
		}
		m.pending.Go(func() { m.commitSlowly(producer) })
	case n < 50:
		name := fmt.Sprint("g", m.rng.IntN(3))
		if s.groups[name] == nil {
			s.groups[name] = &fakeGroup{offsets: map[partition]int64{}, denied: m.rng.IntN(6) == 0}
		}
		s.groups[name].offsets[tp] = m.rng.Int64N(p.log.end() + 1)
	case n < 53:
		s.denyCluster, s.denyOtherGroups = true, true
	case n < 61:
		s.createLocked(fmt.Sprint("t", m.serial), 1).partitions[0].append(record("first"))
	case n < 64:
		topic.partitions = append(topic.partitions, &fakePartition{open: map[int64]int64{}})
	case n < 66 && tp.Topic != "orders":
		s.createLocked(tp.Topic, 1).partitions[0].append(record("re-created"))
	case n < 72:
		topic.defaults[timestampAfter] = strconv.Itoa(m.serial)
	case n < 76:
		p.epoch++
	case n < 79 && !m.forward: // retention would also delete acknowledged records
		p.start = max(p.start, m.rng.Int64N(p.stable()+1))
	case n < 92:
		s.fetchesStall = !s.fetchesStall
	case n < 96:
		s.produceDelay = time.Duration(m.rng.IntN(3000)) * time.Millisecond
	case len(s.brokers) > 0:
		s.brokers = nil
	default:
		s.brokers = []string{"s1:9092"}
	}
}

// commitSlowly writes a transaction's markers one at a time.
func (m *migration) commitSlowly(producer int64) {
	var partitions []partition
	m.source.change(func() { partitions, m.committed[producer] = m.open[producer], m.open[producer] })
	for _, tp := range partitions {
		time.Sleep(701 * time.Millisecond)
		m.source.change(func() {
			m.changedAt = time.Now()
			m.source.topics[tp.Topic].partitions[tp.Partition].endTransaction(producer, batch.ControlCommit)
		})
	}
}

func (m *migration) promoteInBackground(a Promote) {
	s := m.service()
	m.pending.Go(func() {
		before := m.Image().MirrorTopics("prod")
		if s.promote(context.Background(), "prod", a) != nil {
			return
		}
		for _, name := range before {
			if state := m.state(name); state != metadata.Promoted {
				m.t.Errorf("promote succeeded, and %s is %s", name, state)
			}
		}
	})
}

// checkSeal runs in the controller, with the world's mutex held.
func (m *migration) checkSeal(op metadata.Operation) {
	move, ok := op.(metadata.MoveFollowed)
	if !ok || move.To != metadata.Sealed {
		return
	}
	sealed := map[string]bool{}
	for _, t := range move.Topics {
		sealed[t.Name] = true
	}
	m.source.change(func() {
		if move.Promotion.Force {
			m.forced++
			m.checkTransactions(sealed)
			return
		}
		m.checkAcknowledged(sealed)
		if time.Since(m.changedAt) > raceWindow {
			m.checked++
			m.checkTopics(sealed)
			m.checkGroups(sealed)
		}
	})
}

func (m *migration) checkAcknowledged(sealed map[string]bool) {
	for tp, records := range m.acknowledged {
		for offset, want := range records {
			if sealed[tp.Topic] && !slices.ContainsFunc(logOf(m.partitions[tp]), func(b storedBatch) bool {
				return b.BaseOffset == offset && bytes.HasSuffix(b.bytes, want)
			}) {
				m.t.Errorf("the acknowledged record at offset %d of %v is missing", offset, tp)
			}
		}
	}
}

func (m *migration) checkTopics(sealed map[string]bool) {
	for name, topic := range m.source.topics {
		if state := m.state(name); state == metadata.Promoted || state == metadata.Sealed {
			continue
		}
		if !sealed[name] || len(m.Image().Topic(name).Partitions) != len(topic.partitions) {
			m.t.Errorf("topic %s, or one of its partitions, is left behind", name)
			continue
		}
		for setting, want := range topic.defaults {
			if got := m.setting(name, setting); got != want {
				m.t.Errorf("%s has %s=%s here and %s at the source", name, setting, got, want)
			}
		}
		for n, p := range topic.partitions {
			local := m.partitions[partition{Topic: name, Partition: int32(n)}]
			start, end, _ := local.LogRange()
			kept := func(log history) history {
				return slices.DeleteFunc(slices.Clone(log), func(b storedBatch) bool { return b.BaseOffset < max(start, p.start) })
			}
			if end != p.log.end() || !slices.EqualFunc(kept(p.log), kept(logOf(local)), func(a, b storedBatch) bool {
				return bytes.Equal(a.bytes, b.bytes)
			}) {
				m.t.Errorf("%s-%d ends at %d here and at %d at the source, or has other records", name, n, end, p.log.end())
			}
		}
	}
}

func (m *migration) checkGroups(sealed map[string]bool) {
	for name, g := range m.source.groups {
		for tp, want := range g.offsets {
			if !sealed[tp.Topic] || m.partitions[tp] == nil {
				continue
			}
			start, end, _ := m.partitions[tp].LogRange()
			if got, ok := m.group(name).offsets[tp]; !ok || got != min(want, end) {
				m.t.Errorf("group %s has offset %d (%t) in %v here and %d at the source", name, got, ok, tp, want)
			}
			if max(want, m.source.topics[tp.Topic].partitions[tp.Partition].start) < start {
				m.t.Errorf("group %s has not read the records before offset %d of %v", name, start, tp)
			}
		}
	}
}

func (m *migration) checkTransactions(sealed map[string]bool) {
	for producer, partitions := range m.committed {
		markers, expected := 0, 0
		for _, tp := range partitions {
			local := m.partitions[tp]
			if !sealed[tp.Topic] || local == nil {
				continue
			}
			expected++
			log, source := logOf(local), m.source.topics[tp.Topic].partitions[tp.Partition].log
			isMarker := func(b storedBatch) bool { return b.ProducerID == producer && b.IsControl() }
			if i := slices.IndexFunc(source, isMarker); slices.ContainsFunc(log, isMarker) ||
				i >= 0 && source[i].BaseOffset < local.LogEndOffset() {
				markers++
			}
		}
		if markers != 0 && markers != expected && m.source.topics["orders"].partitions[0].start == 0 {
			m.t.Errorf("the transaction of producer %d is committed in %d of %d partitions", producer, markers, expected)
		}
	}
}

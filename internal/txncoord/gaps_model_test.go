package txncoord_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/coord"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/internal/txncoord"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/batch/batchtest"
	"github.com/kbroker/kbroker/storage/vfs"
)

// model writes transactions to a leader, and knows what a consumer must receive. It is also their coordinator.
type model struct {
	*leader
	random  *rand.Rand
	records []*record
	// mu guards the producers' states, which LostMarkers reads on its own goroutine.
	mu        sync.Mutex
	producers []*producer
}

type producer struct {
	txncoord.Producer
	// bumps is set for transaction version 2, where each marker has the next epoch.
	bumps    bool
	sequence int32
	state    txncoord.State
	latest   *transaction
}

type transaction struct {
	// marker is the marker's offset, or -1 while the transaction is open.
	marker                int64
	committed, markerLost bool
}

type record struct {
	value  string
	offset int64
	txn    *transaction // nil outside of transactions
	lost   bool
}

func newModel(t *testing.T, seed uint64) *model {
	m := &model{random: rand.New(rand.NewPCG(seed, 0))}
	m.leader = &leader{t: t, fs: vfs.NewMem(vfs.MemOptions{}), inCluster: m.chance(2), find: m.describe, closedAt: -1}
	for id := range int64(3) {
		m.producers = append(m.producers, &producer{Producer: txncoord.Producer{ID: id}, bumps: m.chance(2)})
	}
	m.start()
	t.Cleanup(func() { m.endTasks() })
	return m
}

// chance returns true once in n calls.
func (m *model) chance(n int) bool { return m.random.IntN(n) == 0 }

func (m *model) describe(context.Context, []int64) (map[int64]txncoord.Description, bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	found := map[int64]txncoord.Description{}
	for _, p := range m.producers {
		found[p.ID] = txncoord.Description{Producer: p.Producer, State: p.state,
			Partitions: []storage.TopicPartition{partitionName}}
	}
	return found, true
}

// work takes random steps, which may leave transactions open.
func (m *model) work(steps int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for range steps {
		switch p := m.producers[m.random.IntN(len(m.producers))]; {
		case m.chance(8):
			testkit.Must(m.log.RollActive(nowMillis(), 1))
		case m.chance(6):
			m.produce(nil)
		case p.state == txncoord.Ongoing && m.chance(2):
			m.end(p, !m.chance(3))
		default:
			m.produce(p)
		}
	}
}

// produce writes a record in the transaction of p, or outside of transactions if p is nil.
func (m *model) produce(p *producer) {
	r, b := &record{value: strconv.Itoa(len(m.records))}, batch.NewBuilder()
	if p != nil {
		if p.state != txncoord.Ongoing {
			p.state, p.latest = txncoord.Ongoing, &transaction{marker: -1}
		}
		r.txn = p.latest
		b.SetProducer(p.ID, p.Epoch, p.sequence).SetTransactional()
		p.sequence++
	}
	parsed := batchtest.Parse(b.Append(nowMillis(), nil, []byte(r.value)).Build())
	info, err := m.p.Append(replica.AppendRequest{Acks: -1, Batch: parsed})
	if errors.Is(err, storage.ErrOutOfOrderSequence) { // its latest batches are lost, so a client starts again
		m.end(p, false)
		p.Epoch, p.sequence, p.state = p.Epoch+1, 0, txncoord.Empty
		return
	}
	testkit.Check(m.t, err)
	r.offset = info.FirstOffset
	m.records = append(m.records, r)
}

func (m *model) end(p *producer, commit bool) {
	if p.bumps {
		p.Epoch, p.sequence = p.Epoch+1, 0
	}
	marker := coord.Marker{ProducerID: p.ID, Epoch: p.Epoch, Commit: commit, RaisedEpoch: p.bumps}
	m.markers.WriteMarker(partitionName, marker, func(err error) { testkit.Check(m.t, err) })
	p.latest.marker, p.latest.committed = m.log.LogEndOffset()-1, commit
	p.state = txncoord.CompleteAbort
	if commit {
		p.state = txncoord.CompleteCommit
	}
}

func (m *model) endOpenTransactions() {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, p := range m.producers {
		if p.state == txncoord.Ongoing {
			m.end(p, !m.chance(3))
		}
	}
}

// removeSegments removes the oldest, some middle, the newest or all segments of the stopped log.
func (m *model) removeSegments() {
	files := testkit.Must(m.fs.ReadDir(logDir))
	var bases []int64
	for _, f := range files {
		if base, suffix, _ := storage.SplitFileName(f.Name()); suffix == ".log" {
			bases = append(bases, base)
		}
	}
	n := len(bases)
	some := 1 + m.random.IntN(min(n, 2))
	middle := m.random.IntN(n - some + 1)
	choice := [][2]int{{0, some}, {middle, middle + some}, {n - some, n}, {0, n}}[m.random.IntN(4)]
	bases = append(bases, m.log.LogEndOffset()+1)
	removed := storage.OffsetRange{Start: bases[choice[0]], End: bases[choice[1]]}
	isRemoved := func(offset int64) bool { return removed.Start <= offset && offset < removed.End }

	withIndexes := m.chance(2)
	m.t.Logf("removing offsets %v; with indexes: %v, in a cluster: %v, closed at: %d", removed, withIndexes, m.inCluster,
		m.closedAt)
	for _, f := range files {
		base, suffix, ok := storage.SplitFileName(f.Name())
		chosen := withIndexes || suffix == ".log"
		if ok && chosen && isRemoved(base) {
			testkit.Check(m.t, m.fs.Remove(logDir+"/"+f.Name()))
		}
	}
	for _, r := range m.records {
		r.lost = isRemoved(r.offset)
		if r.txn != nil {
			r.txn.markerLost = isRemoved(r.txn.marker)
		}
	}
}

// check compares what a consumer receives with the model. Records whose marker is lost may have either outcome.
func (m *model) check(when string) {
	m.t.Helper()
	m.settle()
	_, highWatermark, lastStable := m.p.Offsets()
	anyOpen := slices.ContainsFunc(m.producers, func(p *producer) bool { return p.state == txncoord.Ongoing })
	if lastStable < highWatermark && !anyOpen {
		m.t.Fatalf("%s, the last stable offset is %d of %d, although no transaction is open", when, lastStable,
			highWatermark)
	}

	got := m.consume(m.random)
	var want []string
	for _, r := range m.records {
		switch {
		case r.lost:
		case r.txn != nil && r.txn.markerLost:
			got = slices.DeleteFunc(got, func(value string) bool { return value == r.value })
		case r.offset < lastStable && (r.txn == nil || r.txn.committed):
			want = append(want, r.value)
		}
	}
	if !slices.Equal(got, want) {
		m.t.Fatalf("%s, with the losses %v, a consumer has received\n%v, want\n%v", when, m.losses, got, want)
	}
}

func TestAGapCostsOnlyItsOwnRecords(t *testing.T) {
	testkit.Slow(t)
	testkit.SlowInRace(t)
	first := testkit.Seed(t)
	for seed := first; seed < first+uint64(testkit.Sample(2000)); seed++ {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { loseSegments(newModel(t, seed)) })
		})
	}
}

func loseSegments(m *model) {
	m.work(60)
	if m.chance(2) {
		m.endOpenTransactions()
	}
	if m.chance(2) {
		m.stop()
	} else {
		m.kill()
	}
	m.removeSegments()
	m.start()
	if m.chance(2) { // otherwise the producers continue before the broker has noticed the loss
		m.check("after the start")
	}

	steps := []struct {
		name string
		take func()
	}{
		{"after accepting the loss", m.acceptLoss},
		{"on a new replica", m.moveToNewReplica},
		{"after a restart", func() { m.stop(); m.start() }},
		{"after a crash", func() { m.kill(); m.start() }},
	}
	m.random.Shuffle(len(steps), func(i, j int) { steps[i], steps[j] = steps[j], steps[i] })
	m.work(m.random.IntN(8))
	m.check("with new records")
	for _, step := range steps {
		step.take()
		m.check(step.name)
		m.work(m.random.IntN(8))
		m.endOpenTransactions()
		m.produce(nil)
		m.check(step.name + " and with new records")
	}
}

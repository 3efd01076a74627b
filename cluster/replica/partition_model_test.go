package replica

import (
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"testing"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/metadata/metadatatest"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/vfs"
)

// replicaModel simulates one partition on a few brokers with the controller's real operations. A seed decides what goes
// wrong: messages are lost or late, requests to the controller arrive twice, brokers have metadata of different ages,
// processes die (and with fsync durability, their machines lose power). Everything runs on one goroutine, so a seed
// repeats exactly.
type replicaModel struct {
	t      testing.TB
	rng    *rand.Rand
	env    metadata.Env
	static *config.Static
	fsync  bool
	now    int64
	images []*metadata.Image
	nodes  []*modelReplica
	events []modelEvent

	values    int
	sent      map[string]bool  // values that may be in the logs
	acked     map[string]int64 // offset of each acknowledged value
	committed map[int64]string // values seen below a high watermark, by offset
	steps     []string

	stats struct{ acked, elections, crashes, truncations, changes int }
}

// modelEvent is a message in flight, or delayed work.
type modelEvent struct {
	do      func()
	timeout bool // it is a time-out
}

var modelTP = storage.TopicPartition{Topic: "m", Partition: 0}

func newReplicaModel(t testing.TB, seed uint64) *replicaModel {
	m := &replicaModel{t: t, rng: rand.New(rand.NewPCG(seed, 1)), now: 1_000_000, sent: map[string]bool{},
		acked: map[string]int64{}, committed: map[int64]string{}}
	m.env = metadatatest.Env()
	m.static = metadatatest.Static(t)
	m.env.Static = m.static
	m.fsync = m.chance(0.5)
	brokers := 2 + m.rng.IntN(2)
	minISR := 1 + m.rng.IntN(2)
	ids := []int32{1, 2, 3}[:brokers]
	records := []metadata.Record{metadata.ClusterRecord{ClusterID: "adminadminadminadminaQ"},
		metadata.FeatureRecord{Name: metadata.FeatureEligibleLeaderReplicas, Level: 1}}
	for _, id := range ids {
		records = append(records,
			metadata.BrokerRecord{BrokerInfo: metadata.BrokerInfo{ID: id, Epoch: 1, Directory: metadatatest.ID(int(id))}})
	}
	value := strconv.Itoa(minISR)
	records = append(records, metadata.TopicRecord{Name: "m", ID: metadatatest.ID(100)},
		metadata.ConfigRecord{Resource: metadata.ConfigResource{Type: metadata.ResourceTopic, Name: "m"},
			Key: "min.insync.replicas", Value: &value},
		metadata.PartitionRecord{TopicID: metadatatest.ID(100),
			PartitionInfo: metadata.PartitionInfo{Replicas: ids, ISR: slices.Clone(ids), Leader: 1}})
	img, _ := metadatatest.Apply(t, &metadata.Image{}, records...)
	m.images = []*metadata.Image{img}
	for _, id := range ids {
		n := &modelReplica{id: id, fs: vfs.NewMem(vfs.MemOptions{TrackSync: true}), epoch: 1}
		m.nodes = append(m.nodes, n)
		m.open(n)
	}
	m.note("%d brokers, min.insync.replicas=%d, fsync=%t", brokers, minISR, m.fsync)
	return m
}

func (m *replicaModel) chance(p float64) bool { return m.rng.Float64() < p }

func (m *replicaModel) note(format string, args ...any) {
	m.steps = append(m.steps, fmt.Sprintf(format, args...))
}

func (m *replicaModel) fail(format string, args ...any) {
	m.t.Helper()
	if os.Getenv("STEPS") != "" {
		for _, s := range m.steps {
			m.t.Log(s)
		}
	} else {
		m.t.Log("STEPS=1 with this SEED prints the steps that led here")
	}
	m.t.Fatalf(format, args...)
}

func (m *replicaModel) newest() *metadata.Image { return m.images[len(m.images)-1] }

func (m *replicaModel) info() *metadata.PartitionInfo { return m.newest().Partition("m", 0) }

func (m *replicaModel) minISR(img *metadata.Image) int {
	return metadata.MinInSyncReplicasOf(img.Layers(m.static, 1, "m"))
}

// later calls f at some later time, unless the message is lost.
func (m *replicaModel) later(f func()) {
	if !m.chance(0.05) {
		m.events = append(m.events, modelEvent{do: f})
	}
}

// decide lets the controller decide an operation and applies the records.
func (m *replicaModel) decide(op metadata.Operation) (any, error) {
	d, err := op.Decide(m.newest(), m.env)
	if err != nil {
		return nil, err
	}
	if len(d.Records) > 0 {
		m.apply(d.Records...)
	}
	return d.Result, nil
}

func (m *replicaModel) apply(records ...metadata.Record) {
	before := m.info()
	img, _ := metadatatest.Apply(m.t, m.newest(), records...)
	m.images = append(m.images, img)
	if after := m.info(); after.LeaderEpoch != before.LeaderEpoch {
		m.stats.elections++
		m.note("leader %d, epoch %d, ISR %v, ELR %v", after.Leader, after.LeaderEpoch, after.ISR, after.ELR)
	}
}

func (m *replicaModel) live() (live []*modelReplica) {
	for _, n := range m.nodes {
		if n.p != nil {
			live = append(live, n)
		}
	}
	return live
}

func (m *replicaModel) any() *modelReplica {
	live := m.live()
	if len(live) == 0 {
		return nil
	}
	return live[m.rng.IntN(len(live))]
}

// elect moves the leadership to another member of the ISR.
func (m *replicaModel) elect() {
	p := *m.info()
	if len(p.ISR) == 0 {
		return
	}
	p.Leader = p.ISR[m.rng.IntN(len(p.ISR))]
	p.LeaderEpoch++
	p.PartitionEpoch++
	m.apply(metadata.PartitionRecord{TopicID: metadatatest.ID(100), PartitionInfo: p})
}

// step does one random thing.
func (m *replicaModel) step() {
	m.now += m.rng.Int64N(20)
	n := m.any()
	if n == nil {
		m.restart(m.nodes[m.rng.IntN(len(m.nodes))])
		return
	}
	switch x := m.rng.IntN(100); {
	case x < 20:
		if n.p.Serving() == nil {
			m.produce(n)
		}
	case x < 45:
		m.fetch(n)
	case x < 75:
		if len(m.events) > 0 {
			m.happen(m.rng.IntN(min(len(m.events), 6))) // roughly in order
		}
	case x < 85:
		m.learn(n, min(n.seen+1, len(m.images)-1))
	case x < 90:
		n.p.Tick(m.now)
		if n.changed {
			m.change(n)
		}
	case x < 92:
		if n.changed {
			m.change(n)
		}
	case x < 93:
		if m.chance(0.5) {
			m.elect()
		}
	case x < 94:
		if m.chance(0.4) {
			m.crash(n)
		}
	case x < 96:
		for _, down := range m.nodes {
			if down.p == nil {
				m.restart(down)
				break
			}
		}
	case x < 98:
		m.supervise()
	case x < 99:
		if err := n.manager.Checkpoint(); err != nil {
			m.fail("checkpoint on broker %d: %v", n.id, err)
		}
	default:
		m.look(n)
	}
}

// happen runs an event; time-outs are rare.
func (m *replicaModel) happen(i int) {
	e := m.events[i]
	m.events = slices.Delete(m.events, i, i+1)
	if e.timeout && !m.chance(0.2) {
		m.events = append(m.events, e)
		return
	}
	e.do()
}

// supervise fences a broker that is down, sometimes a live one, and unfences live brokers that know of their
// registration.
func (m *replicaModel) supervise() {
	for _, n := range m.nodes {
		b := m.newest().Broker(n.id)
		switch {
		case !b.Fenced && (n.p == nil || m.chance(0.05)):
			_, _ = m.decide(metadata.FenceBroker{BrokerID: n.id, BrokerEpoch: b.Epoch})
		case b.Fenced && n.p != nil && m.images[n.seen].Broker(n.id).Epoch == n.epoch && b.Epoch == n.epoch:
			_, _ = m.decide(metadata.UnfenceBroker{BrokerID: n.id, BrokerEpoch: b.Epoch})
		}
	}
}

// invariants hold after every step.
func (m *replicaModel) invariants(before map[*modelReplica][2]int64) {
	for _, n := range m.live() {
		hw, end := n.p.highWatermark.Load(), n.p.LogEndOffset()
		if hw > end {
			m.fail("high watermark of broker %d: got %d, want at most the log end offset %d", n.id, hw, end)
		}
		if was := before[n]; was[0] == int64(n.life) && hw < was[1] {
			m.fail("high watermark of broker %d: got %d, want at least the previous %d", n.id, hw, was[1])
		}
		before[n] = [2]int64{int64(n.life), hw}
	}
}

// settle ends all faults and lets every replica catch up.
func (m *replicaModel) settle() {
	m.note("the faults end")
	for round := 0; ; round++ {
		for _, n := range m.nodes {
			if n.p == nil {
				m.restart(n)
			}
			m.learn(n, len(m.images)-1)
		}
		for _, n := range m.nodes {
			b := m.newest().Broker(n.id)
			if b.Fenced {
				_, _ = m.decide(metadata.UnfenceBroker{BrokerID: n.id, BrokerEpoch: b.Epoch})
			}
			m.learn(n, len(m.images)-1)
			m.fetch(n)
			n.p.Tick(m.now)
			if n.changed {
				m.change(n)
			}
		}
		for len(m.events) > 0 {
			i := slices.IndexFunc(m.events, func(e modelEvent) bool { return !e.timeout })
			m.happen(max(i, 0))
		}
		m.now += 200
		done := len(m.info().ISR) == len(m.nodes) && len(m.events) == 0
		for _, n := range m.nodes {
			done = done && n.p.highWatermark.Load() == m.nodes[0].p.LogEndOffset() &&
				n.p.LogEndOffset() == m.nodes[0].p.LogEndOffset()
		}
		if done {
			return
		}
		if round == 3000 {
			m.fail("partition long after the faults ended: got %+v, want all replicas in sync with equal offsets", *m.info())
		}
	}
}

func (m *replicaModel) run(steps int) {
	before := map[*modelReplica][2]int64{}
	for range steps {
		m.step()
		m.invariants(before)
	}
	m.settle()
	for _, n := range m.nodes {
		m.look(n)
	}
	for v, offset := range m.acked {
		if m.committed[offset] != v {
			m.fail("value at offset %d: got %q, want the acknowledged %q", offset, m.committed[offset], v)
		}
	}
}

// TestReplicas_REPL_01_03_04_05_survive_crashes_and_elections checks that acknowledged records survive, that all
// replicas have the same records below their high watermarks for ever, and that all are in sync once the faults end.
// STEPS=1 shows the steps of a failure; SEED is the first seed.
func TestReplicas_REPL_01_03_04_05_survive_crashes_and_elections(t *testing.T) {
	seeds, first := uint64(150), uint64(1)
	if s := os.Getenv("SEEDS"); s != "" {
		seeds, _ = strconv.ParseUint(s, 10, 64)
	}
	if s := os.Getenv("SEED"); s != "" {
		first, _ = strconv.ParseUint(s, 10, 64)
		if os.Getenv("SEEDS") == "" {
			seeds = 1
		}
	}
	var sum struct{ acked, elections, crashes, truncations, changes int }
	for seed := first; seed < first+seeds; seed++ {
		ok := t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			m := newReplicaModel(t, seed)
			m.run(1500)
			sum.acked += m.stats.acked
			sum.elections += m.stats.elections
			sum.crashes += m.stats.crashes
			sum.truncations += m.stats.truncations
			sum.changes += m.stats.changes
		})
		if !ok {
			return
		}
	}
	t.Logf("%+v", sum)
	if seeds > 50 && (sum.acked < 500 || sum.truncations < 50 || sum.changes < 100) {
		t.Errorf("events of all seeds: got %+v, want at least 500 acked, 50 truncations and 100 changes", sum)
	}
}

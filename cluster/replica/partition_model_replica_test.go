package replica

import (
	"context"
	"errors"
	"fmt"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/metadata/metadatatest"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/batch/batchtest"
	"github.com/kbroker/kbroker/storage/dirs"
	"github.com/kbroker/kbroker/storage/vfs"
)

// modelReplica is a broker of a replicaModel, with its replica of the partition.
type modelReplica struct {
	id          int32
	fs          *vfs.Mem
	manager     *dirs.Manager
	p           *Partition // nil while the process is down
	life        int
	seen        int   // index of the image that it knows
	epoch       int64 // its broker epoch
	asked       int   // number of the fetch that it waits for; 0: none
	asks        int
	changed     bool // it leads and has an ISR change to send
	incarnation byte
}

// alive wraps an event of a process, so that it does nothing once the process is dead.
func (n *modelReplica) alive(f func()) func() {
	life := n.life
	return func() {
		if n.p != nil && n.life == life {
			f()
		}
	}
}

// open starts a broker's process.
func (m *replicaModel) open(n *modelReplica) {
	var err error
	n.manager, err = dirs.OpenManager(context.Background(),
		dirs.ManagerConfig{FS: n.fs, Dirs: []string{"/d"}, CheckViews: true, ClusterID: "m", NodeID: n.id,
			NowMillis: func() int64 { return m.now }})
	if err != nil {
		m.fail("opening the directory of broker %d: %v", n.id, err)
	}
	n.life++
	n.seen, n.asked, n.changed = len(m.images)-1, 0, false
	img := m.newest()
	later := func(f func()) { m.events = append(m.events, modelEvent{do: n.alive(f)}) }
	host := &Host{
		NodeID: n.id, Fsync: m.fsync, LagMillis: 300,
		NowMillis: func() int64 { return m.now },
		Open: func(*Partition) (*storage.Log, error) {
			cfg := storage.DefaultLogConfig()
			cfg.SegmentBytes, cfg.RetentionMillis = 600, -1
			return n.manager.Open(modelTP, metadatatest.ID(100), cfg)
		},
		Background:                later,
		FlushLater:                func(p *Partition, _ int64) { later(p.Flush) },
		Metadata:                  metadatatest.ImageView(func() *metadata.Image { return m.images[n.seen] }),
		CheckpointedHighWatermark: n.manager.CheckpointedHighWatermark,
		OnISRChange:               func(*Partition) { n.changed = true },
	}
	n.p = NewPartition(host, modelTP, metadatatest.ID(100), img.Partition("m", 0), m.minISR(img), &TopicStats{})
	if _, err := n.p.Log(); err != nil {
		m.fail("opening the log of broker %d: %v", n.id, err)
	}
}

// learn gives a broker the metadata up to an image.
func (m *replicaModel) learn(n *modelReplica, to int) {
	for n.seen < to {
		old := m.images[n.seen].Partition("m", 0)
		n.seen++
		img := m.images[n.seen]
		if info := img.Partition("m", 0); info != old {
			n.p.Update(info, m.minISR(img))
		}
	}
}

func (m *replicaModel) produce(n *modelReplica) {
	m.values++
	value := fmt.Sprint("v", m.values)
	b := batch.NewBuilder()
	b.Append(m.now, nil, []byte(value))
	m.sent[value] = true
	info, err := n.p.Append(AppendRequest{Batch: batchtest.Parse(b.Build()), Acks: -1})
	if err != nil {
		return
	}
	acknowledge := func(err error) {
		if err == nil {
			m.acked[value] = info.FirstOffset
			m.stats.acked++
		}
	}
	if n.p.Committed(info.LastOffset, info.LeaderEpoch) {
		acknowledge(nil)
		return
	}
	m.events = append(m.events, modelEvent{do: n.alive(func() {
		if already, _ := n.p.AwaitCommitted(info.LastOffset, info.LeaderEpoch, acknowledge); already {
			acknowledge(nil)
		}
	})})
}

// fetch lets a follower fetch from its leader and process the answer, one fetch at a time, as the fetcher does.
func (m *replicaModel) fetch(n *modelReplica) {
	f, ok := n.p.Following()
	if !ok || n.asked != 0 {
		return
	}
	if err := n.p.SyncFollower(); err != nil {
		m.fail("SyncFollower on broker %d: %v", n.id, err)
	}
	n.asks++
	ask := n.asks
	n.asked = ask
	epoch := n.epoch
	leader := m.nodes[f.Leader-1]
	toFollower := func(f func()) func() {
		return n.alive(func() {
			if n.asked == ask {
				n.asked = 0
				f()
			}
		})
	}
	m.events = append(m.events, modelEvent{toFollower(func() {}), true})
	if leader.p == nil {
		return
	}
	m.later(leader.alive(func() {
		r, err := leader.p.ReadAsReplica(ReplicaRead{ReplicaID: n.id, ReplicaEpoch: epoch, Offset: f.Offset,
			LogStart: f.LogStart, MaxBytes: 300, AtLeastOne: true,
			CurrentLeaderEpoch: f.LeaderEpoch, LastFetchedEpoch: f.LastFetchedEpoch})
		if errors.Is(err, storage.ErrOffsetOutOfRange) {
			start, _, _ := leader.p.Offsets()
			end := leader.p.LogEndOffset()
			m.later(toFollower(func() {
				if f.Offset > end {
					m.took(n.p.ApplyDiverging(f.LeaderEpoch, storage.EpochEnd{Epoch: -1, EndOffset: end}, Fetched{LogStart: -1}))
				} else {
					m.took(n.p.StartAt(f.LeaderEpoch, start))
				}
			}))
			return
		}
		if err != nil {
			return
		}
		records, err := metadata.AppendRecords(nil, r.Records)
		if err != nil {
			m.fail("copying the records for broker %d at offset %d: %v", n.id, f.Offset, err)
		}
		m.later(toFollower(func() {
			if r.Diverging != nil {
				m.stats.truncations++
				m.took(n.p.ApplyDiverging(f.LeaderEpoch, *r.Diverging, Fetched{LogStart: r.LogStartOffset,
					Compaction: r.Compaction}))
				return
			}
			m.took(n.p.Replicated(f.LeaderEpoch, records, r.HighWatermark, r.LogStartOffset))
		}))
	}))
}

// took checks a follower's error after an answer.
func (m *replicaModel) took(err error) {
	if err != nil && !errors.Is(err, ErrFencedLeaderEpoch) {
		m.fail("a follower's handling of a fetch response: got the error %q, want none or a fenced leader epoch", err)
	}
}

// change carries an ISR change to the controller and its answer back.
func (m *replicaModel) change(n *modelReplica) {
	n.changed = false
	a, ok := n.p.ISRChange()
	if !ok {
		return
	}
	op := metadata.AlterPartitions{BrokerID: n.id, BrokerEpoch: n.epoch, Partitions: []metadata.AlterPartition{a}}
	answered := false
	answer := func(row *metadata.AlteredPartition, at int) func() {
		return n.alive(func() {
			if answered {
				return
			}
			answered = true
			m.learn(n, max(n.seen, at))
			n.p.OnISRResponse(m.now, a, row)
		})
	}
	m.events = append(m.events, modelEvent{answer(nil, 0), true})
	ask := func() {
		result, err := m.decide(op)
		if err != nil {
			m.later(answer(nil, 0))
			return
		}
		m.stats.changes++
		row := result.([]metadata.AlteredPartition)[0]
		m.note("broker %d asks for the ISR %v after partition epoch %d: %v", n.id, a.ISR, a.PartitionEpoch, row.Err)
		m.later(answer(&row, len(m.images)-1))
	}
	for range 1 + m.rng.IntN(2) {
		m.later(ask)
	}
}

// crash ends a process; with fsync durability, its machine loses power.
func (m *replicaModel) crash(n *modelReplica) {
	m.stats.crashes++
	m.note("broker %d dies", n.id)
	kept := vfs.CrashOptions{Unsynced: vfs.KeepAll}
	if m.fsync {
		kept = vfs.CrashOptions{Unsynced: []vfs.Survival{vfs.LoseUnsynced, vfs.KeepPrefix, vfs.KeepSubset,
			vfs.KeepAll}[m.rng.IntN(4)], Tear: m.chance(0.5), Seed: m.rng.Uint64()}
	}
	n.fs = n.fs.Crash(kept)
	n.p = nil
}

func (m *replicaModel) restart(n *modelReplica) {
	n.incarnation++
	result, err := m.decide(metadata.RegisterBroker{Broker: metadata.BrokerInfo{ID: n.id,
		Directory:   metadatatest.ID(int(n.id)),
		Incarnation: metadata.IncarnationID{1, n.incarnation, byte(n.id)}}})
	if err != nil {
		m.fail("registering broker %d: %v", n.id, err)
	}
	n.epoch = result.(metadata.BrokerRegistration).Epoch
	m.note("broker %d starts with epoch %d", n.id, n.epoch)
	m.open(n)
}

// readFrom reads all values of a replica from the log start up to its high watermark.
func (m *replicaModel) readFrom(n *modelReplica) (start int64, values []string) {
	start, _, _ = n.p.Offsets()
	n.p.found.highWatermarkReached.Store(true) // these disks only lose unsynced bytes, so even a checkpoint must be right
	for offset := start; ; {
		r, err := n.p.Read(ReadRequest{Offset: offset, MaxBytes: 1 << 20, AtLeastOne: true, CurrentLeaderEpoch: -1,
			LastFetchedEpoch: -1, FromFollower: true})
		if err != nil {
			m.fail("broker %d: read at %d: %v", n.id, offset, err)
		}
		b, err := metadata.AppendRecords(nil, r.Records)
		if err != nil {
			m.fail("broker %d: copying the records at %d: %v", n.id, offset, err)
		}
		if len(b) == 0 {
			return start, values
		}
		offset = r.Records.Next
		for len(b) > 0 {
			h, err := batch.ParseHeader(b)
			if err != nil {
				m.fail("broker %d: parsing a batch before offset %d: %v", n.id, offset, err)
			}
			if err := batch.EachRecord(b[:h.Size()], 1<<20, func(_ int, r batch.Record) error {
				values = append(values, string(r.Value))
				return nil
			}); err != nil {
				m.fail("broker %d: parsing the records before offset %d: %v", n.id, offset, err)
			}
			b = b[h.Size():]
		}
	}
}

// look reads what a consumer of a replica sees. The value at an offset must never change, and must have been sent.
func (m *replicaModel) look(n *modelReplica) {
	start, values := m.readFrom(n)
	for i, v := range values {
		offset := start + int64(i)
		if was, ok := m.committed[offset]; ok && was != v {
			m.fail("REPL_01 value at offset %d of broker %d: got %s, want the committed %s", offset, n.id, v, was)
		}
		m.committed[offset] = v
		if !m.sent[v] {
			m.fail("value at offset %d of broker %d: got %q, want one that was sent", offset, n.id, v)
		}
	}
}

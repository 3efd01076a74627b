package sim

import (
	"context"
	"errors"
	"fmt"
	"log/slog"

	"github.com/kbroker/kbroker/cluster/interbroker"
	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/metadata/metadatatest"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/groupcoord"
	"github.com/kbroker/kbroker/internal/coord"
	"github.com/kbroker/kbroker/internal/sim/clients"
	"github.com/kbroker/kbroker/internal/sim/history"
	"github.com/kbroker/kbroker/internal/sim/process"
	"github.com/kbroker/kbroker/internal/sim/server"
	"github.com/kbroker/kbroker/internal/txncoord"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/dirs"
	"github.com/kbroker/kbroker/storage/vfs"
)

const (
	nodeID  = 1
	dataDir = "/data"
)

// topic is the metadata of a simulated topic.
type topic struct {
	name       string
	id         storage.TopicID
	partitions int32
	config     storage.LogConfig
}

// disk is the state that survives a broker restart.
type disk struct {
	fs *vfs.Mem
	// known is set once the partitions were created. From then on, a missing partition means data loss.
	known bool
	// power is set if the broker died from a power loss rather than a process kill.
	power bool
}

// broker is one incarnation of a broker, from startup to exit.
type broker struct {
	*process.Process
	w         *world
	life      int
	epoch     int32 // leader epoch of all partitions
	fs        *vfs.Mem
	manager   *dirs.Manager
	names     []storage.TopicPartition
	parts     map[storage.TopicPartition]*replica.Partition
	logs      map[storage.TopicPartition]*storage.Log
	groups    *groupcoord.Service
	txns      *txncoord.Service
	markers   *txncoord.LocalMarkers
	admission *txncoord.Admission
	server    *server.Server
	conns     []*clients.Conn
}

// start starts the broker from the current disk contents.
func (w *world) start() {
	w.lives++
	b := &broker{
		Process: process.Start(w.Queue, 1), w: w, life: w.lives, epoch: w.leaderEpoch, fs: w.disk.fs,
		parts: map[storage.TopicPartition]*replica.Partition{}, logs: map[storage.TopicPartition]*storage.Log{},
	}
	w.Cleanup(b.Release)
	w.broker = b
	w.Note("broker %d starts, leader epoch %d", b.life, b.epoch)
	logger := w.WatchAlarms(b.Logger(slog.LevelDebug), func() bool {
		return b.Dead || w.cfg.HeldFiles || w.stats.DiskErrors+w.stats.FullDisks+w.stats.PowerCuts > 0
	})
	m, err := dirs.OpenManager(context.Background(), dirs.ManagerConfig{
		FS: b.fs, Dirs: []string{dataDir}, ClusterID: "sim", NodeID: nodeID, NowMillis: w.WallMillis, Logger: logger,
		ProducerExpiryMillis: producerExpiryMillis, LazyDirs: true, CheckViews: true,
		PaddingStep: process.PaddingStep(w.cfg.Seed),
	})
	if err == nil {
		b.manager = m
		err = b.open(logger)
	}
	switch {
	case b.Dead: // it was killed during startup
		return
	case err != nil:
		w.Broken("Recovery", "the broker can't start: %v", err)
		b.Dead = true
		return
	}
	w.disk.known = true
	b.checkRecovered()
	if w.cfg.Faulty.ForgetProducers {
		for _, tp := range b.names {
			b.logs[tp].ExpireProducers(w.WallMillis() + producerExpiryMillis)
		}
	}
	b.coordinators(logger)
	b.serve()
}

// open opens all partitions.
func (b *broker) open(logger *slog.Logger) error {
	w := b.w
	for _, t := range w.topics {
		for i := range t.partitions {
			tp := storage.TopicPartition{Topic: t.name, Partition: i}
			b.names = append(b.names, tp)
			later := func(f func()) { b.Later(w.Between(100, w.syncTime), "sync", f) }
			host := &replica.Host{
				NodeID: nodeID, NowMillis: w.WallMillis, Fsync: w.synced(t.name) && !w.cfg.Faulty.AckBeforeSync,
				Background: later, FlushLater: func(p *replica.Partition, _ int64) { later(p.Flush) },
				Metadata: &metadatatest.View{},
				Open: func(*replica.Partition) (*storage.Log, error) {
					open := b.manager.OpenKnown
					if !w.disk.known {
						open = b.manager.Open
					}
					l, err := open(tp, t.id, t.config)
					if err == nil {
						b.logs[tp] = l
					}
					return l, err
				},
			}
			p := replica.NewPartition(host, tp, t.id, &metadata.PartitionInfo{Replicas: []int32{nodeID},
				ISR: []int32{nodeID}, Leader: nodeID, LeaderEpoch: b.epoch}, 0, &replica.TopicStats{})
			b.parts[tp] = p
			if err := p.Serving(); err != nil {
				return fmt.Errorf("%v: %w", tp, err)
			}
		}
	}
	return nil
}

// coordinators creates both coordinators, which load after a short delay.
func (b *broker) coordinators(logger *slog.Logger) {
	w := b.w
	host := b.CoordinatorHost(w.WallMillis)
	gc := groupcoord.DefaultConfig()
	gc.InitialRebalanceDelayMillis = 100
	gc.MinSessionTimeoutMillis = 100
	b.groups = groupcoord.NewHosted(host, func() string { return fmt.Sprintf("%016x", w.Rand.Uint64()) }, gc, logger,
		groupcoord.ImageTopics(b.Image, w.static, nodeID))
	b.markers = &txncoord.LocalMarkers{
		Partition:    func(tp storage.TopicPartition) (txncoord.MarkerPartition, error) { return b.parts[tp], nil },
		OffsetsTopic: groupcoord.OffsetsTopic, EndTransaction: b.groups.EndTransaction, WallMillis: w.WallMillis,
	}
	tc := txncoord.DefaultConfig()
	tc.IDExpirationMillis, tc.RemoveExpiredIntervalMillis = w.idExpiryMillis, 500
	b.txns = txncoord.New(tc, logger, txncoord.Deps{
		Partitions:  func() int32 { return 1 },
		ProducerIDs: b, Markers: b, Own: ownMarkers{b.markers, b}, Host: host,
	})
	b.admission = txncoord.NewAdmission(nodeID, b.txns, func(int32) (node int32, ok bool) { return nodeID, true },
		interbroker.NoPeers{}, host)
	load := func(what string, name string, take func(log coord.Log)) {
		tp := storage.TopicPartition{Topic: name}
		log := coord.PartitionLog(b.parts[tp], b.epoch, func() int { return b.logs[tp].Config().MaxMessageBytes }, nil)
		b.Later(w.Between(0, 300*millisecond), what, func() { take(log) })
	}
	load("load groups", groupcoord.OffsetsTopic, func(log coord.Log) {
		if w.cfg.Faulty.GroupsBeforeCommit {
			log = earlyCommitLog{log}
		}
		b.groups.Runtime().Load(0, b.epoch, log)
	})
	load("load transactions", txncoord.StateTopic, func(log coord.Log) {
		if w.cfg.Faulty.DecideBeforeCommit {
			log = earlyCommitLog{log}
		}
		b.txns.Runtime().Load(0, b.epoch, log)
	})
}

// NextProducerID implements txncoord.ProducerIDs. The IDs come from the controller, which remembers them after a crash.
func (b *broker) NextProducerID(context.Context) (int64, error) {
	b.w.nextProducerID++
	return b.w.nextProducerID, nil
}

// WriteMarkers implements txncoord.MarkersWriter.
func (b *broker) WriteMarkers(tps []storage.TopicPartition, m coord.Marker,
	done func(tp storage.TopicPartition, err error)) {
	for _, tp := range tps {
		b.WriteMarker(tp, m, func(err error) { done(tp, err) })
	}
}

// WriteMarker implements txncoord.MarkerWriter. Markers behave like inter-broker requests: they are sent individually
// and with a delay, are sometimes duplicated, and sometimes their response is lost. Only with transaction version 2 may
// a duplicate arrive after the marker was acknowledged to the coordinator.
func (b *broker) WriteMarker(tp storage.TopicPartition, m coord.Marker, done func(error)) {
	w := b.w
	if w.Chance(0.3) {
		b.writeMarker(tp, m, done)
		return
	}
	arrives, lost := w.Between(0, w.Slow), !w.Healing && w.Chance(0.05)
	if !w.Healing && w.Chance(0.05) {
		again := w.Between(0, arrives)
		if m.RaisedEpoch {
			again = arrives + w.Between(0, second)
		}
		b.Later(again, "marker again", func() { b.writeMarker(tp, m, func(error) {}) })
	}
	b.Later(arrives, "marker", func() {
		b.writeMarker(tp, m, func(err error) {
			if lost {
				err = clients.ErrDisconnected
			}
			done(err)
		})
	})
}

func (b *broker) writeMarker(tp storage.TopicPartition, m coord.Marker, done func(error)) {
	b.w.Note("marker of producer %d epoch %d to %v: commit %v", m.ProducerID, m.Epoch, tp, m.Commit)
	if b.w.cfg.Faulty.ReportUnwrittenMarkers && b.w.Chance(0.3) {
		done(nil)
		return
	}
	b.markers.WriteMarker(tp, m, func(err error) {
		if errors.Is(err, txncoord.ErrNextTxnStarted) {
			b.w.stats.Begun++
			if b.w.cfg.Faulty.OverlookBegun {
				err = nil
			}
		}
		done(err)
	})
	if b.w.cfg.Faulty.EarlyLastStable {
		if l := b.logs[tp]; l != nil && l.Err() == nil {
			l.SetHighWatermark(l.LogEndOffset())
		}
	}
}

// ownMarkers gives the coordinator the state of the markers on its own broker.
type ownMarkers struct {
	*txncoord.LocalMarkers
	b *broker
}

// Committed implements txncoord.OwnMarkers.
func (m ownMarkers) Committed(tp storage.TopicPartition, producerID int64) bool {
	return m.b.w.cfg.Faulty.OweNothing || m.LocalMarkers.Committed(tp, producerID)
}

// earlyCommitLog reports every record as committed as soon as it is written.
type earlyCommitLog struct{ coord.Log }

func (l earlyCommitLog) HighWatermark() int64 {
	end, _ := l.LogEndOffset()
	return end
}

// onBrokerDeath applies the effects of a broker crash: its connections break, the disk loses what a crash may lose, and
// the broker restarts later.
func (w *world) onBrokerDeath(b *broker) {
	w.broker = nil
	w.lastHighWatermarks = map[storage.TopicPartition]int64{}
	for _, tp := range b.names {
		if b.logs[tp] != nil {
			_, hw, _ := b.parts[tp].Offsets()
			w.lastHighWatermarks[tp] = hw
		}
	}
	for _, c := range b.conns {
		c.Cut()
	}
	w.Note("broker %d has ended", b.life)
	w.disk.fs, w.disk.power = b.DiskAfterCrash(b.fs), b.LostPower
	if b.LostPower {
		w.stats.PowerCuts++
	} else {
		w.stats.Kills++
	}
	if w.Chance(0.5) {
		w.leaderEpoch++
	}
	w.After(w.Between(20*millisecond, 2*second), "start", w.start)
}

// stop shuts the broker down gracefully, as SIGTERM does.
func (b *broker) stop() {
	w := b.w
	w.Note("broker %d stops", b.life)
	b.admission.Close()
	b.groups.Close()
	b.txns.Close()
	for _, tp := range b.names {
		b.parts[tp].Stop(replica.ErrShuttingDown)
	}
	for _, tp := range b.names { // close them sequentially; the Manager would close them concurrently
		_ = b.logs[tp].Close(w.WallMillis())
	}
	err := b.manager.Close()
	if err != nil && !b.Dead {
		w.Note("stopping: %v", err)
	}
	b.Die(false)
}

// checkRecovered reads all recovered logs. They must consist of whole batches with valid checksums and without gaps, at
// least up to the high watermark of the previous incarnation.
func (b *broker) checkRecovered() {
	w := b.w
	for _, tp := range b.names {
		p, l := b.parts[tp], b.logs[tp]
		start, highWatermark, _ := p.Offsets()
		end := l.LogEndOffset()
		if reported := w.lastHighWatermarks[tp]; end < reported && (w.synced(tp.Topic) || !w.disk.power) {
			w.Broken("Prefix", "%v ends at %d after a crash, and its high watermark was %d", tp, end, reported)
		}
		next := start
		for next < end {
			r, err := p.Read(replica.ReadRequest{Offset: next, MaxBytes: 1 << 20, AtLeastOne: true, CurrentLeaderEpoch: -1,
				LastFetchedEpoch: -1, Reader: replica.ReaderCoordinator})
			if err != nil {
				w.Broken("Prefix", "%v can't be read at %d after a start: %v", tp, next, err)
				break
			}
			raw := clients.BytesOf(r.Records)
			before := next
			err = clients.EachBatch(raw, func(raw []byte, h batch.Header) error {
				if !batch.ValidCRC(raw) {
					return errors.New("bad checksum")
				}
				if h.BaseOffset > next && !w.Compacted(tp.Topic) && next > start {
					return fmt.Errorf("a hole up to %d", h.BaseOffset)
				}
				next = max(next, h.NextOffset())
				if h.IsControl() || !w.Recorded(tp.Topic) {
					return nil
				}
				return batch.EachRecord(raw, 1<<20, func(_ int, rec batch.Record) error {
					if at := h.BaseOffset + int64(rec.OffsetDelta); at >= start && at < highWatermark {
						w.History.Reads = append(w.History.Reads, history.Read{Consumer: "recovery", Partition: tp.String(), Offset: at,
							Key: string(rec.Key), Value: string(rec.Value), At: w.Now})
					}
					return nil
				})
			})
			if err != nil {
				w.Broken("Prefix", "%v after a start, at %d: %v", tp, next, err)
				break
			}
			if next == before {
				w.Broken("Prefix", "%v after a start: nothing to read at %d of %d", tp, next, end)
				break
			}
		}
	}
}

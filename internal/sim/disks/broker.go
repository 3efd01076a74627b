package disks

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/kbroker/kbroker/cluster"
	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/dirs"
	"github.com/kbroker/kbroker/storage/vfs"
)

const (
	nodeID = 1
	// clusterID is the same for all brokers, as it is for the containers of one compose file.
	clusterID = "simsimsimsimsimsimsimQ"
	// maxProducers is the number of producers that survive broker restarts.
	maxProducers = 4
)

// broker is one incarnation of the broker.
type broker struct {
	*world
	node    *cluster.Node
	manager *dirs.Manager
	// stop ends the node, and returns its error.
	stop func() error
}

// producer is an idempotent producer.
type producer struct {
	id        int64
	sequences map[storage.TopicPartition]int32
}

// live starts the broker, checks it, runs the clients, and stops it.
func (w *world) live(s settings) {
	w.note("start with %+v", s)
	layout, unmount := w.mount(s)
	b, err := w.start(layout)
	switch {
	case err == nil:
		b.check(s, layout)
		if w.Violations == nil {
			b.work(s)
		}
		b.end()
		if w.backup != nil {
			w.backup.overtaken = !s.mistaken && !layout.Single()
		}
	case errors.Is(err, dirs.ErrMismatch) && (s.mistaken || w.replaceObsolete(s, layout, err)):
		w.count("a start is refused")
		w.note("%v", err)
	default:
		w.broken("Starts", "%v", err)
	}
	unmount()
	if err == nil && s.mistaken {
		w.keep(s)
	}
}

// start performs the same startup steps as package broker.
func (w *world) start(l dirs.Layout) (_ *broker, err error) {
	if !w.Faulty.SkipCheck {
		if err := dirs.Check(l, dirs.Standalone); err != nil {
			return nil, err
		}
	}
	b, log := &broker{world: w}, slog.New(slog.DiscardHandler)
	if w.Trace != nil {
		log = slog.New(slog.NewTextHandler(w.Trace, &slog.HandlerOptions{Level: slog.LevelWarn}))
	}
	cfg := cluster.Config{NodeID: nodeID, ClusterID: clusterID, FS: w.fs, MetadataDir: l.Metadata, Logger: log}
	if w.fsync {
		cfg.Durability = cluster.DurabilityFsync
	}
	if cfg.Static, err = config.NewStatic(); err != nil {
		return nil, err
	}
	if cfg.Manager, err = dirs.OpenManager(context.Background(), dirs.ManagerConfig{FS: w.fs, Dirs: l.Data,
		ClusterID: clusterID, NodeID: nodeID, Logger: log, LazyDirs: l.Single(), CheckViews: true}); err != nil {
		return nil, err
	}
	b.node, b.manager = cluster.New(cfg), cfg.Manager
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- b.node.Run(ctx) }()
	b.stop = func() error { cancel(); return <-ended }
	select {
	case <-b.node.Ready():
		w.must(l.CountStart())
		time.Sleep(time.Millisecond) // until the logs are open
		return b, nil
	case err := <-ended:
		cancel()
		return nil, errors.Join(err, b.manager.Close())
	}
}

// end stops the broker, kills it, or simulates a power loss.
func (b *broker) end() {
	if b.Faulty.ForgetDirs {
		b.do(forgetDirs{})
	}
	switch n := b.rand.IntN(3); {
	case n == 0:
		b.must(errors.Join(b.stop(), b.manager.Close()))
		return
	case n == 1 && b.fsync:
		b.count("the power is cut")
		b.fs = b.fs.Crash(vfs.CrashOptions{Unsynced: vfs.Survival(b.rand.IntN(4)), Tear: true, Seed: b.rand.Uint64()})
	default:
		b.count("the broker is killed")
		b.fs = b.fs.Clone()
	}
	_ = b.stop() // its file system is no longer used
	b.manager.Abandon()
}

func (b *broker) do(op metadata.Operation) any {
	result, err := b.node.Do(context.Background(), op)
	b.must(err)
	return result
}

// led returns a partition if the broker leads it.
func (b *broker) led(tp storage.TopicPartition) *replica.Partition {
	p, err := b.node.Partition(tp.Topic, tp.Partition)
	if err != nil || b.node.Image().Partition(tp.Topic, tp.Partition).Leader != nodeID {
		return nil
	}
	return p
}

// check compares a started broker with the expected state.
func (b *broker) check(s settings, l dirs.Layout) {
	for _, tp := range b.truth.partitions() {
		if b.node.Image().Partition(tp.Topic, tp.Partition) == nil {
			b.broken("Topics", "%v is gone", tp)
			return
		}
		switch {
		case b.led(tp) != nil:
		case s.mistaken:
			b.count("a partition waits for its disk")
			continue
		case len(b.truth[tp]) > 0:
			b.broken("Starts", "%v has no leader", tp)
			return
		default: // its disk is lost, or it had no directory when another disk was missing
			b.count("a partition begins anew")
			b.do(metadata.ElectLeaders{Type: metadata.UncleanElection,
				Topics: []metadata.PartitionsOf{{Topic: tp.Topic, Partitions: []int32{tp.Partition}}}})
		}
		if p := b.led(tp); p == nil {
			b.broken("Starts", "%v has no leader after an unclean election", tp)
		} else if values := b.read(p); !slices.Equal(values, b.truth[tp]) {
			b.broken("Records", "%v has %v, acknowledged are %v", tp, values, b.truth[tp])
		}
	}
	for _, dir := range l.Data {
		entries, err := b.fs.ReadDir(dir)
		b.must(err)
		for _, e := range entries {
			dirPath, _, _ := strings.Cut(e.Name(), ".")
			if tp, _ := storage.ParsePartitionDir(dirPath); strings.HasSuffix(e.Name(), "-stray") && len(b.truth[tp]) > 0 {
				b.broken("Aside", "%s/%s", dir, e.Name())
			}
		}
	}
}

func (b *broker) read(p *replica.Partition) (values []string) {
	const maxBytes = 1 << 20
	r, err := p.Read(replica.ReadRequest{MaxBytes: maxBytes, CurrentLeaderEpoch: -1, LastFetchedEpoch: -1})
	if !b.must(err) {
		return nil
	}
	rest, err := metadata.AppendRecords(nil, r.Records)
	for b.must(err) && len(rest) > 0 {
		var h batch.Header
		if h, err = batch.ParseHeader(rest); err == nil {
			err = batch.EachRecord(rest[:h.Size()], maxBytes, func(_ int, r batch.Record) error {
				values = append(values, string(r.Value))
				return nil
			})
			rest = rest[h.Size():]
		}
	}
	return values
}

// work creates and deletes topics, and produces.
func (b *broker) work(s settings) {
	if len(b.truth) == 0 || b.chance(0.4) {
		// The first topic has the same name in all incarnations, since producers keep writing to it.
		t := metadata.NewTopic{Name: "first", Partitions: int32(2 + b.rand.IntN(4)), ReplicationFactor: 1}
		if len(b.truth) > 0 {
			t.Name = b.name("topic")
		}
		b.do(metadata.CreateTopics{Topics: []metadata.NewTopic{t}})
		for i := range t.Partitions {
			b.truth[storage.TopicPartition{Topic: t.Name, Partition: i}] = nil
		}
		if b.MacOS {
			b.createInUpperCase(t.Name)
		}
	}
	all := b.truth.partitions()
	if name := all[b.rand.IntN(len(all))].Topic; name != "first" && !s.mistaken && b.chance(0.15) {
		b.do(metadata.DeleteTopics{Topics: []metadata.TopicRef{{Name: &name}}})
		for _, tp := range all {
			if tp.Topic == name {
				delete(b.truth, tp)
			}
		}
		all = b.truth.partitions()
	}
	b.producers = append(b.producers[max(0, len(b.producers)+1-maxProducers):], b.newProducer())
	for range 12 {
		b.produce(b.producers[b.rand.IntN(len(b.producers))], all[b.rand.IntN(len(all))])
	}
}

func (b *broker) newProducer() *producer {
	p := &producer{sequences: map[storage.TopicPartition]int32{}}
	if b.Faulty.CountIDs {
		p.id, _ = b.do(countedIDs{}).(int64)
		return p
	}
	var err error
	p.id, err = b.node.NextProducerID(context.Background())
	b.must(err)
	return p
}

func (b *broker) produce(by *producer, tp storage.TopicPartition) {
	p, value := b.led(tp), b.name("v")
	if p == nil {
		return
	}
	records, err := batch.Parse(batch.NewBuilder().SetProducer(by.id, 0, by.sequences[tp]).
		Append(time.Now().UnixMilli(), nil, []byte(value)).Build())
	if !b.must(err) {
		return
	}
	info, err := p.Append(replica.AppendRequest{Batch: records, Acks: -1})
	switch {
	// The log was restored to an older state, so the client gets a new producer ID.
	case errors.Is(err, storage.ErrOutOfOrderSequence):
		*by = *b.newProducer()
	case !b.must(err):
	case info.Duplicate:
		b.broken("Duplicate", "%s of producer %d is acknowledged, and isn't written to %v", value, by.id, tp)
	case info.FirstOffset != int64(len(b.truth[tp])):
		b.broken("Records", "%v acknowledges offset %d after %v", tp, info.FirstOffset, b.truth[tp])
	default:
		committed := make(chan error, 1)
		if already, _ := p.AwaitCommitted(info.LastOffset, p.LeaderEpoch(), func(err error) { committed <- err }); !already {
			b.must(<-committed)
		}
		by.sequences[tp]++
		b.truth[tp] = append(b.truth[tp], value)
	}
}

// forgetDirs implements Faulty.ForgetDirs.
type forgetDirs struct{}

func (forgetDirs) Decide(img *metadata.Image, _ metadata.Env) (metadata.Decision, error) {
	info := *img.Broker(nodeID)
	info.LogDirs = nil
	return metadata.Decision{Records: []metadata.Record{metadata.BrokerRecord{BrokerInfo: info}}}, nil
}

// countedIDs implements Faulty.CountIDs.
type countedIDs struct{ metadata.AllocateProducerIDs }

func (op countedIDs) Decide(img *metadata.Image, env metadata.Env) (metadata.Decision, error) {
	env.NowMillis = 0
	return op.AllocateProducerIDs.Decide(img, env)
}

package backup

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/metadata/metadatatest"
	"github.com/kbroker/kbroker/internal/backup/service"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/dirs"
	"github.com/kbroker/kbroker/storage/vfs"
)

// testReadBytes is about two batches, so that much can happen during the copy of a partition.
const testReadBytes = 170

// testCluster has topics of one partition, in real logs with the real cleaner, and a model of what was written.
type testCluster struct {
	t      testing.TB
	fs     *vfs.Mem
	static *config.Static
	// millis is the clock. Every event advances it.
	millis  int64
	brokers int
	// extra are added to the metadata.
	extra   []metadata.Record
	topics  map[string]*testTopic
	created int
	// open are the open transactions, and epochs the producer epochs, by producer ID.
	open   map[int64]*testTransaction
	epochs map[int64]int16
	// pauses are the holders of pauses. With ignoresPauses, the cleaner runs anyway.
	pauses        map[string]bool
	ignoresPauses bool
	lastBackup    time.Time
}

type testTopic struct {
	name    string
	number  int
	configs map[string]string
	log     *storage.Log
	epoch   int32
	offline bool
	written []modelRecord
	// starts has the log start offset after each change, by time.
	starts map[int64]int64
}

type modelRecord struct {
	offset, millis int64
	// value is empty for a tombstone.
	key, value  string
	transaction *testTransaction
}

type testTransaction struct {
	topics []*testTopic
	// committed is the time of the last commit marker, or 0.
	committed int64
}

func newTestCluster(t testing.TB) *testCluster {
	return &testCluster{t: t, fs: vfs.NewMem(vfs.MemOptions{}), static: metadatatest.Static(t), brokers: 1,
		millis: time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC).UnixMilli(), topics: map[string]*testTopic{},
		open: map[int64]*testTransaction{}, epochs: map[int64]int16{}, pauses: map[string]bool{}}
}

func (c *testCluster) now() time.Time { return time.UnixMilli(c.millis).UTC() }

func (c *testCluster) tick() int64 {
	c.millis++
	return c.millis
}

func (c *testCluster) names() []string { return slices.Sorted(maps.Keys(c.topics)) }

func (c *testCluster) image() *metadata.Image {
	records := slices.Clone(c.extra)
	for _, name := range c.names() {
		records = append(records, metadatatest.TopicRecords(name, c.topics[name].number, 1)...)
		for key, value := range c.topics[name].configs {
			resource := metadata.ConfigResource{Type: metadata.ResourceTopic, Name: name}
			records = append(records, metadata.ConfigRecord{Resource: resource, Key: key, Value: &value})
		}
	}
	return metadatatest.Image(c.t, c.brokers, records...)
}

func (c *testCluster) createTopic(name string, configs map[string]string) {
	c.created++
	topic := &testTopic{name: name, number: c.created, configs: configs, starts: map[int64]int64{}}
	c.topics[name] = topic
	cfg := metadata.LogConfig(config.Layers{Static: c.static, Topic: configs})
	testkit.Check(c.t, vfs.MakeDurableDir(c.fs, topic.dir()))
	topic.log = testkit.Must(storage.OpenLog(c.fs, topic.dir(), storage.TopicPartition{Topic: name},
		metadatatest.ID(topic.number), cfg, storage.OpenOptions{NowMillis: c.millis}))
}

func (t *testTopic) dir() string { return fmt.Sprintf("/source%d/%s-0", t.number, t.name) }

func (t *testTopic) id() service.PartitionID {
	return service.IDOf(&metadata.TopicInfo{Name: t.name, ID: metadatatest.ID(t.number)}, 0)
}

func (t *testTopic) append(b []byte, now int64) (offset int64) {
	offset = t.log.LogEndOffset()
	batch.SetBaseOffset(b, offset)
	batch.SetLeaderEpoch(b, t.epoch)
	testkit.Must(t.log.AppendAsFollower(now, b))
	t.log.SetHighWatermark(t.log.LogEndOffset())
	return offset
}

// produce appends one batch of records KEY:VALUE. producer is 0 outside transactions. skew is added to the timestamp.
func (c *testCluster) produce(topic *testTopic, producer, skew int64, records ...string) {
	b, now := batch.NewBuilder(), c.tick()
	if producer > 0 {
		b.SetProducer(producer, c.epochs[producer], 0).SetTransactional()
		if c.open[producer] == nil {
			c.open[producer] = &testTransaction{}
		}
		if txn := c.open[producer]; !slices.Contains(txn.topics, topic) {
			txn.topics = append(txn.topics, topic)
		}
	}
	for i, record := range records {
		key, value, _ := strings.Cut(record, ":")
		var bytes []byte
		if value != "" {
			bytes = []byte(value)
		}
		b.Append(now+skew, []byte(key), bytes)
		offset := topic.log.LogEndOffset() + int64(i)
		topic.written = append(topic.written, modelRecord{offset, now, key, value, c.open[producer]})
	}
	topic.append(b.Build(), now)
}

// endTransaction writes the markers of transaction version 2, a millisecond apart.
func (c *testCluster) endTransaction(producer int64, kind batch.ControlType) {
	txn := c.open[producer]
	if txn == nil {
		return
	}
	c.epochs[producer]++
	for _, topic := range txn.topics {
		topic.append(batch.EndTxnMarker(c.tick(), producer, c.epochs[producer], kind, 0), c.millis)
	}
	if kind == batch.ControlCommit {
		txn.committed = c.millis
	}
	delete(c.open, producer)
}

// compact rolls the log and compacts it. It reports false if the cleaner is paused.
func (c *testCluster) compact(topic *testTopic) bool {
	if len(c.pauses) > 0 && !c.ignoresPauses {
		return false
	}
	testkit.Must(topic.log.RollActive(c.tick(), 0))
	testkit.Must(topic.log.Clean(storage.CleanRequest{NowMillis: c.millis, Keys: storage.NewOffsetMap(1<<14, 0.9),
		BufferBytes: 1}))
	return true
}

func (c *testCluster) deleteRecords(topic *testTopic, offset int64) {
	testkit.Check(c.t, topic.log.AdvanceLogStart(offset))
	topic.starts[c.tick()] = topic.log.LogStartOffset()
}

// view is what a read_committed consumer sees of a partition: "OFFSET KEY:VALUE" for each record.
type view []modelRecord

func (v view) String() string {
	words := make([]string, len(v))
	for i, r := range v {
		words[i] = fmt.Sprintf("%d=%s:%s", r.offset, r.key, r.value)
	}
	return strings.Join(words, " ")
}

// table returns the latest value of each key that isn't deleted.
func (v view) table() map[string]string {
	table := map[string]string{}
	for _, r := range v {
		table[r.key] = r.value
	}
	maps.DeleteFunc(table, func(_, value string) bool { return value == "" })
	return table
}

func (v view) from(offset int64) view {
	return slices.DeleteFunc(slices.Clone(v), func(r modelRecord) bool { return r.offset < offset })
}

// at returns the model's view at a time, without compaction and deletions, and the log start offset then.
func (t *testTopic) at(millis int64) (v view, start int64) {
	for _, r := range t.written {
		if txn := r.transaction; r.millis <= millis && (txn == nil || txn.committed != 0 && txn.committed <= millis) {
			v = append(v, r)
		}
	}
	for changed, offset := range t.starts {
		if changed <= millis {
			start = max(start, offset)
		}
	}
	return v, start
}

// restoredLog is a partition of a restored directory.
type restoredLog struct {
	start, end int64
	records    view
}

// readRestored reads the first partition of every topic in a restored directory, as a read_committed consumer does.
func readRestored(t testing.TB, fsys vfs.FS, dir string, img *metadata.Image) map[string]restoredLog {
	manager := testkit.Must(dirs.OpenManager(t.Context(), dirs.ManagerConfig{FS: fsys, Dirs: []string{dir}, NodeID: 1,
		Logger: slog.New(slog.DiscardHandler), NowMillis: func() int64 { return 0 }}))
	defer manager.Abandon()
	logs := map[string]restoredLog{}
	for topic := range img.Topics() {
		l := testkit.Must(manager.Open(storage.TopicPartition{Topic: topic.Name}, storage.TopicID(topic.ID),
			storage.DefaultLogConfig()))
		result, open := restoredLog{start: l.LogStartOffset(), end: l.LogEndOffset()}, map[int64]view{}
		for offset := result.start; offset < result.end; {
			batches := testkit.Must(metadata.AppendRecords(nil, testkit.Must(l.Read(offset, result.end, 1<<20, true))))
			offset = result.end
			for h, b := range eachBatch(batches) {
				offset = h.NextOffset()
				if commits, _ := readMarker(h, b); h.IsControl() {
					if commits {
						result.records = append(result.records, open[h.ProducerID]...)
					}
					delete(open, h.ProducerID)
				} else if h.IsTransactional() {
					open[h.ProducerID] = append(open[h.ProducerID], recordsOf(t, h, b)...)
				} else {
					result.records = append(result.records, recordsOf(t, h, b)...)
				}
			}
		}
		if len(open) > 0 {
			t.Fatalf("%s has open transactions: %v", topic.Name, open)
		}
		slices.SortFunc(result.records, func(a, b modelRecord) int { return int(a.offset - b.offset) })
		result.records = result.records.from(result.start)
		logs[topic.Name] = result
	}
	return logs
}

func recordsOf(t testing.TB, h batch.Header, b []byte) (v view) {
	testkit.Check(t, batch.EachRecord(b, maxRecordBytes, func(_ int, r batch.Record) error {
		v = append(v, modelRecord{offset: h.BaseOffset + int64(r.OffsetDelta), key: string(r.Key), value: string(r.Value)})
		return nil
	}))
	return v
}

// testSource is one command's connection to a testCluster. It calls before ahead of each request, and fails the request
// if that returns false.
type testSource struct {
	*testCluster
	before func(request string) bool
}

var errUnreachable = fmt.Errorf("the broker doesn't respond")

func (s testSource) Point(_ context.Context, r service.PointRequest) (service.Response, error) {
	if !s.before("point") {
		return service.Response{}, errUnreachable
	}
	resp := service.Response{Millis: s.tick(), Metadata: s.image().EncodeSnapshot(),
		TopicDefaults: service.TopicDefaults(config.Layers{Static: s.static})}
	for _, name := range slices.Backward(s.names()) {
		topic := s.topics[name]
		if topic.offline && !r.SkipUnavailable {
			return resp, &UnavailableError{name + "-0 has no leader"}
		}
		l := topic.log
		stable, unstable := l.FirstUnstableOffset()
		if !unstable {
			stable = l.LogEndOffset()
		}
		e := service.ExtentOf(topic.id(), l, l.LogStartOffset(), l.LogEndOffset(), stable)
		if topic.offline {
			e = service.Extent{PartitionID: topic.id(), Unavailable: "no leader"}
		}
		resp.Extents = append(resp.Extents, e)
	}
	return resp, nil
}

func (s testSource) Read(_ context.Context, r service.ReadRequest) (service.Response, error) {
	if !s.before(fmt.Sprintf("read %s@%d", r.Topic, r.Offset)) {
		return service.Response{}, errUnreachable
	}
	switch topic := s.topics[r.Topic]; {
	case topic == nil || topic.id() != r.PartitionID:
		return service.Response{Gone: true}, nil
	case topic.offline:
		return service.Response{}, &UnavailableError{"no leader"}
	default:
		return service.ReadLog(topic.log, 1, r, testReadBytes)
	}
}

func (s testSource) PauseCompaction(_ context.Context, holder string) func() {
	s.pauses[holder] = true
	return func() { delete(s.pauses, holder) }
}

func (s testSource) RecordBackup(_ context.Context, point time.Time) error {
	if !s.before("done") {
		return errUnreachable
	}
	s.lastBackup = point
	return nil
}

package clusterlink

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/metadata/metadatatest"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/base/mapkeys"
	"github.com/kbroker/kbroker/internal/base/offsetspec"
	"github.com/kbroker/kbroker/internal/base/wake"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/registry/catalog"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/batch/batchtest"
	"github.com/kbroker/kbroker/storage/dirs"
	"github.com/kbroker/kbroker/storage/vfs"
)

// world is a cluster of two brokers that run the real Service on real logs and metadata operations, beside a
// fakeSource. It runs in a synctest bubble, so waiting takes no time.
type world struct {
	t       *testing.T
	source  *fakeSource
	brokers []*fakeBroker
	env     metadata.Env
	image   atomic.Pointer[metadata.Image]
	applied *wake.Broadcaster

	mu         sync.Mutex
	partitions map[partition]*replica.Partition
	groups     map[string]*fakeGroup
	commits    int
	adopted    map[string]metadata.MovedProducer
	schemas    *catalog.Catalog
	digest     recordDigest
	// beforeApply is called with each operation that the controller accepts.
	beforeApply func(metadata.Operation)
	// producers counts the producer IDs that were given out, and logs the logs that were opened.
	producers int64
	logs      atomic.Int64
	// backedUp holds the history with which a partition's next log starts.
	backedUp sync.Map
}

// fakeBroker is a Node, and the Service that runs on it.
type fakeBroker struct {
	*world
	id         int32
	host       *replica.Host
	subscriber atomic.Pointer[func(metadata.Delta, *metadata.Image)]
	service    atomic.Pointer[Service]
	stop       func()
}

// inWorld runs a test in a new world, whose source has a topic orders with two partitions.
func inWorld(t *testing.T, test func(t *testing.T, w *world)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		w := &world{t: t, source: newFakeSource(), env: metadatatest.Env(), applied: wake.NewBroadcaster(),
			partitions: map[partition]*replica.Partition{}, groups: map[string]*fakeGroup{},
			adopted: map[string]metadata.MovedProducer{}, schemas: catalog.New("")}
		w.env.Static = metadatatest.Static(t, "default.replication.factor", "1",
			"authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer")
		w.image.Store(metadatatest.Image(t, 2))
		w.source.create("orders", 2)
		for id := int32(1); id <= 2; id++ {
			w.brokers = append(w.brokers, w.newBroker(id))
		}
		for _, b := range w.brokers {
			b.start()
			defer func() { b.stop() }()
		}
		test(t, w)
	})
}

func (w *world) newBroker(id int32) *fakeBroker {
	m := testkit.Must(dirs.OpenManager(w.t.Context(), dirs.ManagerConfig{FS: vfs.NewMem(vfs.MemOptions{}),
		Dirs: []string{"/d"}, ClusterID: "c", NodeID: id}))
	w.t.Cleanup(func() { _ = m.Close() })
	return &fakeBroker{world: w, id: id, host: &replica.Host{NodeID: id, LagMillis: 1 << 40, NowMillis: w.WallMillis,
		Metadata: metadatatest.ImageView(w.Image),
		Open: func(p *replica.Partition) (*storage.Log, error) {
			tp := p.Name()
			tp.Topic += fmt.Sprint("-", w.logs.Add(1)) // a re-created topic needs another directory
			log, err := m.Open(tp, p.TopicID(), storage.DefaultLogConfig())
			if restored, ok := w.backedUp.LoadAndDelete(p.Name()); ok && err == nil {
				for _, b := range restored.(history) {
					testkit.Must(log.AppendAsFollower(w.WallMillis(), b.bytes))
				}
			}
			return log, err
		}}}
}

func (b *fakeBroker) start() {
	s := New(Deps{Node: b, Static: b.env.Static, Log: slog.New(slog.DiscardHandler), Request: b.ask, Schemas: b.world,
		SchemasTopic: schemasTopic, Coordinator: func(context.Context, string, string) (int32, error) { return 2, nil },
		Adopt: func(_ context.Context, id string, producerID int64, epoch int16, timeoutMillis int32) int16 {
			p := metadata.MovedProducer{ID: producerID, Epoch: epoch, TimeoutMillis: timeoutMillis}
			b.locked(func() { b.adopted[id] = p })
			return 0
		}})
	s.network = b.source
	b.service.Store(s)
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { _ = s.Run(ctx) })
	b.stop = func() { cancel(); running.Wait() }
}

func (b *fakeBroker) restart() {
	b.stop()
	b.start()
}

func (b *fakeBroker) NodeID() int32                                     { return b.id }
func (b *fakeBroker) Subscribe(f func(metadata.Delta, *metadata.Image)) { b.subscriber.Store(&f) }

func (b *fakeBroker) Partition(topic string, n int32) (p *replica.Partition, err error) {
	b.locked(func() { p = b.partitions[partition{Topic: topic, Partition: n}] })
	if info := b.Image().Partition(topic, n); p == nil || info == nil || info.Leader != b.id {
		return nil, replica.ErrNotLeader
	}
	return p, nil
}

func (w *world) locked(f func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	f()
}

func (w *world) WallMillis() int64             { return time.Now().UnixMilli() }
func (w *world) Image() *metadata.Image        { return w.image.Load() }
func (w *world) CatchUp(context.Context) error { return nil }

func (w *world) AwaitImage(ctx context.Context, ok func(*metadata.Image) bool) error {
	for {
		applied := w.applied.Wait()
		if ok(w.Image()) {
			return nil
		}
		if !wake.SleepOr(ctx, time.Hour, applied) {
			return ctx.Err()
		}
	}
}

// Do is the controller.
func (w *world) Do(ctx context.Context, op metadata.Operation) (any, error) {
	if !wake.Sleep(ctx, time.Millisecond) {
		return nil, ctx.Err()
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.env.NowMillis = w.WallMillis()
	d, err := op.Decide(w.Image(), w.env)
	if err != nil || len(d.Records) == 0 {
		return d.Result, err
	}
	if w.beforeApply != nil {
		w.beforeApply(op)
	}
	w.digest.add(w.env.NowMillis, d.Records)
	img, delta := metadatatest.Apply(w.t, w.Image(), d.Records...)
	w.setImage(img)
	for _, b := range w.brokers {
		if f := b.subscriber.Load(); f != nil {
			(*f)(delta, img)
		}
	}
	w.applied.Broadcast()
	return d.Result, nil
}

// setImage publishes an image, and makes the partitions match it. The caller holds the mutex.
func (w *world) setImage(img *metadata.Image) {
	w.image.Store(img)
	maps.DeleteFunc(w.partitions, func(tp partition, _ *replica.Partition) bool { return img.Topic(tp.Topic) == nil })
	for t := range img.Topics() {
		for n, info := range t.Partitions {
			tp := partition{Topic: t.Name, Partition: int32(n)}
			if p := w.partitions[tp]; p == nil || p.TopicID() != t.ID {
				w.partitions[tp] = replica.NewPartition(w.brokers[info.Leader-1].host, tp, t.ID, info, 1, &replica.TopicStats{})
			} else {
				p.Update(info, 1)
			}
		}
	}
}

func (w *world) Read(_ context.Context, read func(*catalog.Catalog) error) (err error) {
	w.locked(func() { err = read(w.schemas) })
	return err
}

func (w *world) Write(_ context.Context, records []catalog.Record) (err error) {
	w.locked(func() {
		for _, r := range records {
			err = cmp.Or(err, w.schemas.Apply(r))
		}
	})
	return err
}

// ask is a broker's handlers.
func (w *world) ask(_ context.Context, _ int32, request kmsg.Request) (kmsg.Response, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	response := request.ResponseKind()
	at := func(topic string, n int32) *replica.Partition {
		return w.partitions[partition{Topic: topic, Partition: n}]
	}
	switch r := request.(type) {
	case *kmsg.ListOffsetsRequest:
		resp := response.(*kmsg.ListOffsetsResponse)
		for _, t := range r.Topics {
			for _, p := range t.Partitions {
				resp.Topics = append(resp.Topics, kmsg.ListOffsetsResponseTopic{Topic: t.Topic,
					Partitions: []kmsg.ListOffsetsResponseTopicPartition{listLocally(at(t.Topic, p.Partition), p,
						r.IsolationLevel)}})
			}
		}
	case *kmsg.FetchRequest:
		t := r.Topics[0]
		row := fetchLocally(at(t.Topic, t.Partitions[0].Partition), t.Partitions[0].FetchOffset, r.IsolationLevel)
		return &kmsg.FetchResponse{Topics: []kmsg.FetchResponseTopic{{
			Partitions: []kmsg.FetchResponseTopicPartition{row}}}}, nil
	case *kmsg.InitProducerIDRequest:
		w.producers++
		return &kmsg.InitProducerIDResponse{ProducerID: 1000 + w.producers}, nil
	case *kmsg.DescribeProducersRequest:
		resp := response.(*kmsg.DescribeProducersResponse)
		for _, t := range r.Topics {
			for _, n := range t.Partitions {
				row := kmsg.DescribeProducersResponseTopicPartition{Partition: n}
				for _, p := range at(t.Topic, n).Producers() {
					row.ActiveProducers = append(row.ActiveProducers, kmsg.DescribeProducersResponseTopicPartitionActiveProducer{
						ProducerID: p.ProducerID, ProducerEpoch: int32(p.ProducerEpoch), CoordinatorEpoch: p.CoordinatorEpoch,
						CurrentTxnStartOffset: p.CurrentTxnStartOffset})
				}
				resp.Topics = append(resp.Topics, kmsg.DescribeProducersResponseTopic{Topic: t.Topic,
					Partitions: []kmsg.DescribeProducersResponseTopicPartition{row}})
			}
		}
	case *kmsg.WriteTxnMarkersRequest:
		m := r.Markers[0]
		_, err := at(m.Topics[0].Topic, m.Topics[0].Partitions[0]).Append(replica.AppendRequest{Acks: -1,
			Origin: storage.OriginCoordinator, Batch: batchtest.Parse(batch.EndTxnMarker(w.WallMillis(), m.ProducerID,
				m.ProducerEpoch, batch.ControlAbort, m.CoordinatorEpoch))})
		return &kmsg.WriteTxnMarkersResponse{Markers: []kmsg.WriteTxnMarkersResponseMarker{{
			Topics: []kmsg.WriteTxnMarkersResponseMarkerTopic{{
				Partitions: make([]kmsg.WriteTxnMarkersResponseMarkerTopicPartition, 1)}}}}}, err
	case *kmsg.ProduceRequest:
		t := r.Topics[0]
		_, err := at(t.Topic, t.Partitions[0].Partition).Append(replica.AppendRequest{Acks: -1,
			Origin: storage.OriginClient, Batch: batchtest.Parse(t.Partitions[0].Records)})
		return &kmsg.ProduceResponse{Topics: []kmsg.ProduceResponseTopic{{
			Partitions: make([]kmsg.ProduceResponseTopicPartition, 1)}}}, err
	case *kmsg.DescribeTransactionsRequest:
		row := kmsg.DescribeTransactionsResponseTransactionState{}
		if _, known := w.adopted[r.TransactionalIDs[0]]; !known {
			row.ErrorCode = kerr.TransactionalIDNotFound.Code
		}
		resp := response.(*kmsg.DescribeTransactionsResponse)
		resp.TransactionStates = append(resp.TransactionStates, row)
	default:
		return w.coordinate(request), nil
	}
	return response, nil
}

func fetchLocally(p *replica.Partition, offset int64, isolation int8) (row kmsg.FetchResponseTopicPartition) {
	read := testkit.Must(p.Read(replica.ReadRequest{Offset: offset, MaxBytes: 1 << 20, AtLeastOne: true,
		Isolation: replica.Isolation(isolation), CurrentLeaderEpoch: -1, LastFetchedEpoch: -1}))
	row.RecordBatches = bytesOf(read.Records)
	for _, a := range read.Aborted {
		row.AbortedTransactions = append(row.AbortedTransactions,
			kmsg.FetchResponseTopicPartitionAbortedTransaction{ProducerID: a.ProducerID, FirstOffset: a.FirstOffset})
	}
	return row
}

func listLocally(p *replica.Partition, r kmsg.ListOffsetsRequestTopicPartition,
	isolation int8) kmsg.ListOffsetsResponseTopicPartition {
	row := kmsg.ListOffsetsResponseTopicPartition{Partition: r.Partition}
	if p == nil {
		row.ErrorCode = kerr.UnknownTopicOrPartition.Code
		return row
	}
	start, _, err := p.LogRange()
	switch {
	case err != nil || p.CheckEpoch(r.CurrentLeaderEpoch) != nil:
		row.ErrorCode = kerr.NotLeaderForPartition.Code
	case r.Timestamp == offsetspec.Earliest:
		row.Offset = start
	case r.Timestamp == offsetspec.Latest && isolation == 1:
		_, _, row.Offset = p.Offsets()
	case r.Timestamp == offsetspec.Latest:
		row.Offset = p.HighWatermark()
	default:
		row.Timestamp = testkit.Must(p.MaxTimestamp()).TimestampMillis
	}
	return row
}

// coordinate is the group coordinator.
func (w *world) coordinate(request kmsg.Request) kmsg.Response {
	switch r := request.(type) {
	case *kmsg.OffsetFetchRequest:
		name := r.Groups[0].Group
		return &kmsg.OffsetFetchResponse{Groups: []kmsg.OffsetFetchResponseGroup{offsetRows(name, w.group(name).offsets)}}
	case *kmsg.DeleteGroupsRequest:
		row := kmsg.DeleteGroupsResponseGroup{ErrorCode: kerr.NonEmptyGroup.Code}
		if w.group(r.Groups[0]).members == 0 {
			delete(w.groups, r.Groups[0])
			row.ErrorCode = 0
		}
		return &kmsg.DeleteGroupsResponse{Groups: []kmsg.DeleteGroupsResponseGroup{row}}
	case *kmsg.OffsetCommitRequest:
		g := w.group(r.Group)
		subscribes := func(t kmsg.OffsetCommitRequestTopic) bool { return t.Topic != g.ignores }
		if g.members > 0 && slices.ContainsFunc(r.Topics, subscribes) {
			return &kmsg.OffsetCommitResponse{Topics: []kmsg.OffsetCommitResponseTopic{{
				Partitions: []kmsg.OffsetCommitResponseTopicPartition{{ErrorCode: kerr.UnknownMemberID.Code}}}}}
		}
		w.commits++
		for _, t := range r.Topics {
			for _, p := range t.Partitions {
				g.offsets[partition{Topic: t.Topic, Partition: p.Partition}] = p.Offset
				if p.LeaderEpoch != -1 {
					w.t.Errorf("an offset was committed with leader epoch %d", p.LeaderEpoch)
				}
			}
		}
		return request.ResponseKind()
	}
	resp := &kmsg.ListGroupsResponse{}
	for name := range w.groups {
		resp.Groups = append(resp.Groups, kmsg.ListGroupsResponseGroup{Group: name, GroupState: "Empty"})
	}
	return resp
}

func (w *world) group(name string) *fakeGroup {
	w.groups[name] = cmp.Or(w.groups[name], &fakeGroup{offsets: map[partition]int64{}})
	return w.groups[name]
}

// service returns the Service of the broker that is not the links' coordinator.
func (w *world) service() *Service { return w.brokers[1].service.Load() }

// start starts the link prod, which syncs once a second unless a says otherwise, and lets it catch up.
func (w *world) start(a Start) {
	w.t.Helper()
	a.From, a.Interval = []string{"s1:9092"}, cmp.Or(a.Interval, "1s")
	testkit.Check(w.t, w.service().Start(w.t.Context(), "prod", a))
	w.settle()
}

// settle waits for two syncs.
func (w *world) settle() { time.Sleep(2500 * time.Millisecond) }

func (w *world) promote(a Promote) error { return w.service().promote(w.t.Context(), "prod", a) }
func (w *world) update(u Update) error   { return w.service().Update(w.t.Context(), "prod", u) }
func (w *world) resume() error           { return w.service().Resume(w.t.Context(), "prod") }
func (w *world) recoverLate() error      { return w.service().Recover(w.t.Context(), "prod") }
func (w *world) status() Status          { return testkit.Must(w.service().Status(w.t.Context(), "prod")) }

func (w *world) stopLink(a Stop) error {
	_, err := w.service().Stop(w.t.Context(), "prod", a)
	return err
}

// wantStatus fails unless the status has the given health and its summary contains the texts.
func (w *world) wantStatus(healthy bool, texts ...string) {
	w.t.Helper()
	st := w.status()
	lines := []string{"link " + st.State, "users " + st.UsersWithoutPassword}
	for _, part := range mapkeys.Sorted(st.Parts) {
		lines = append(lines, part+" "+st.Parts[part])
	}
	for _, t := range st.Topics {
		lines = append(lines, fmt.Sprintf("%s %s %s %s", t.Name, t.State, asJSON(t.RecordsBehind), cmp.Or(t.Problem, t.Note)))
	}
	for _, g := range st.Groups {
		lines = append(lines, g.Name+" "+g.String())
	}
	for name, reason := range st.NotCopied {
		lines = append(lines, name+" not copied "+reason)
	}
	for _, difference := range st.Accepted {
		lines = append(lines, "accepted "+difference)
	}
	all := strings.Join(append(lines, st.Notes...), "\n") + "\n"
	if st.Healthy != healthy ||
		slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(all, text) }) {
		w.t.Fatalf("want healthy=%t and %q, got healthy=%t:\n%s", healthy, texts, st.Healthy, all)
	}
}

// wantError fails unless err contains the texts.
func (w *world) wantError(err error, texts ...string) {
	w.t.Helper()
	for _, text := range texts {
		if err == nil || !strings.Contains(err.Error(), text) {
			w.t.Fatalf("got the error %v, want %q", err, text)
		}
	}
}

func (w *world) want(got any, want string) {
	w.t.Helper()
	if fmt.Sprint(got) != want {
		w.t.Fatalf("got %v, want %s", got, want)
	}
}

func (w *world) state(topic string) metadata.MirrorState {
	state, _ := w.Image().MirrorState(topic)
	return state
}

func (w *world) setting(topic, name string) string {
	return w.Image().Layers(w.env.Static, 1, topic).Effective(config.Topic, name)
}

func (w *world) offsets(group string) (offsets map[partition]int64) {
	w.locked(func() { offsets = maps.Clone(w.group(group).offsets) })
	return offsets
}

// commitAsMember does what the handler does with a member's commit.
func (w *world) commitAsMember(group string, tp partition, offset int64) {
	w.locked(func() { w.group(group).offsets[tp] = offset })
	w.service().OffsetsCommitted(group, []string{tp.Topic})
}

// logOf returns the batches of a local partition.
func logOf(p *replica.Partition) (log history) {
	start, end, _ := p.LogRange()
	for next := start; next < end; {
		r := testkit.Must(p.OpenedLog().Read(next, end, 1<<20, true))
		b := bytesOf(r)
		for h := range batch.EachHeader(b) {
			log, b = append(log, storedBatch{h, b[:h.Size()]}), b[h.Size():]
		}
		next = r.Next
	}
	return log
}

// values returns the values of a local partition, with a "|" for each transaction marker.
func (w *world) values(topic string, n int32) []string {
	var p *replica.Partition
	w.locked(func() { p = w.partitions[partition{Topic: topic, Partition: n}] })
	return w.valuesOf(logOf(p))
}

func (w *world) valuesOf(log history) (values []string) {
	for _, b := range log {
		var decoded kmsg.RecordBatch
		testkit.Check(w.t, decoded.ReadFrom(b.bytes))
		for rest := decoded.Records; len(rest) > 0; {
			var r kmsg.Record
			testkit.Check(w.t, r.ReadFrom(rest))
			if b.IsControl() {
				r.Value = []byte("|")
			}
			values, rest = append(values, string(r.Value)), rest[len(kbin.AppendVarint(nil, r.Length))+int(r.Length):]
		}
	}
	return values
}

// result is what a producer is told.
type result struct {
	offset int64
	err    error
}

// produce does what the produce handler does, at the partition's leader. The result arrives on the channel.
func (w *world) produce(client any, topic string, n int32, b []byte) <-chan result {
	done, leader := make(chan result, 1), w.brokers[w.Image().Partition(topic, n).Leader-1]
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	s := leader.service.Load()
	switch forward, err := s.Route(ctx, topic); {
	case err != nil:
		done <- result{-1, err}
	case forward:
		s.Forward(ctx, client, []partition{{Topic: topic, Partition: n}}, [][]byte{b},
			func(_ int, info storage.AppendInfo, err error) { done <- result{info.FirstOffset, err} })
	default:
		info, err := testkit.Must(leader.Partition(topic, n)).Append(replica.AppendRequest{Acks: -1,
			Origin: storage.OriginClient, Batch: batchtest.Parse(b)})
		done <- result{info.FirstOffset, err}
	}
	return done
}

func (w *world) createLocal(topic string) {
	created := testkit.Must(w.Do(w.t.Context(), metadata.CreateTopics{Topics: []metadata.NewTopic{{Name: topic,
		Partitions: 1, ReplicationFactor: 1}}})).([]metadata.CreatedTopic)
	if created[0].Err != nil {
		w.t.Fatal(created[0].Err)
	}
}

func (w *world) deleteLocal(topic string) {
	_ = testkit.Must(w.Do(w.t.Context(), metadata.DeleteTopics{Topics: []metadata.TopicRef{{Name: &topic}}}))
	if w.Image().Topic(topic) != nil {
		w.t.Fatal(errors.New("the topic was not deleted"))
	}
	w.locked(func() { deleteOffsets(w.groups, topic) })
}

// deleteOffsets does what a group coordinator does when a topic is deleted.
func deleteOffsets(groups map[string]*fakeGroup, topic string) {
	for _, g := range groups {
		maps.DeleteFunc(g.offsets, func(tp partition, _ int64) bool { return tp.Topic == topic })
	}
}

// worldBackup is the stored state of a world's cluster.
type worldBackup struct {
	image   *metadata.Image
	logs    map[partition]history
	offsets map[string]map[partition]int64
}

func (w *world) backUp() (b worldBackup) {
	w.locked(func() {
		b = worldBackup{w.Image(), map[partition]history{}, map[string]map[partition]int64{}}
		for tp, p := range w.partitions {
			b.logs[tp] = logOf(p)
		}
		for name, g := range w.groups {
			b.offsets[name] = maps.Clone(g.offsets)
		}
	})
	return b
}

// restoreFrom replaces the cluster by a restored one.
func (w *world) restoreFrom(backup worldBackup) {
	for _, b := range w.brokers {
		b.stop()
	}
	w.locked(func() {
		clear(w.partitions)
		clear(w.groups)
		for name, offsets := range backup.offsets {
			w.group(name).offsets = maps.Clone(offsets)
		}
		for tp, log := range backup.logs {
			w.backedUp.Store(tp, log)
		}
		img, _ := metadatatest.Apply(w.t, backup.image, backup.image.RestoredLinkRecords()...)
		w.setImage(img)
		for _, p := range w.partitions {
			testkit.Must(p.Log())
		}
	})
	for _, b := range w.brokers {
		b.start()
	}
}

// background runs a function, and returns a function that waits for its result.
func background(f func() error) (wait func() error) {
	done := make(chan error, 1)
	go func() { done <- f() }()
	return func() error { return <-done }
}

package clusterlink

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/metadata/metadatatest"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/base/offsetspec"
	"github.com/kbroker/kbroker/internal/sim/seeds"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/dirs"
	"github.com/kbroker/kbroker/storage/vfs"
)

// history is a log that the source has had.
type history []storedBatch

type storedBatch struct {
	batch.Header
	bytes []byte
}

func (h history) end() int64 {
	if len(h) == 0 {
		return 0
	}
	return h[len(h)-1].NextOffset()
}

// simSource is one partition of a Kafka whose leaders change, also to replicas that lack records.
type simSource struct {
	rng   *rand.Rand
	log   history
	past  []history
	start int64
	epoch int32
	// old says that fetches don't compare epochs, as before Kafka 2.7.
	old     bool
	written int
}

func (s *simSource) write() {
	b := batch.NewBuilder().SetBaseOffset(s.log.end()).SetLeaderEpoch(s.epoch)
	for range 1 + s.rng.IntN(4) {
		s.written++
		b.Append(1, nil, fmt.Append(nil, s.written))
	}
	built := slices.Clone(b.Build())
	h, _ := batch.ParseHeader(built)
	s.log = append(s.log, storedBatch{h, built})
}

func (s *simSource) elect(unclean bool) {
	s.epoch += 1 + s.rng.Int32N(3)
	if !unclean {
		return
	}
	s.past = append(s.past, slices.Clone(s.log))
	for n := s.rng.IntN(6); n > 0 && len(s.log) > 0 && s.log[len(s.log)-1].BaseOffset >= s.start; n-- {
		s.log = s.log[:len(s.log)-1]
	}
}

// endOf is Kafka's response for where an epoch has ended.
func (s *simSource) endOf(epoch int32) (found int32, end int64) {
	if epoch > s.epoch {
		return -1, -1
	}
	found, end = epoch, s.log.end()
	for _, b := range s.log {
		switch {
		case b.NextOffset() <= s.start:
		case b.LeaderEpoch > epoch:
			return found, max(b.BaseOffset, s.start)
		case epoch < s.epoch:
			found = b.LeaderEpoch
		}
	}
	return found, end
}

func (s *simSource) fenced(epoch int32) int16 {
	if epoch < s.epoch {
		return kerr.FencedLeaderEpoch.Code
	}
	return 0
}

func (s *simSource) Request(_ context.Context, r kmsg.Request) (kmsg.Response, error) {
	switch r := r.(type) {
	case *kmsg.ListOffsetsRequest:
		p := r.Topics[0].Partitions[0]
		row := kmsg.ListOffsetsResponseTopicPartition{Offset: s.start, ErrorCode: s.fenced(p.CurrentLeaderEpoch)}
		if p.Timestamp == offsetspec.Latest {
			row.Offset = s.log.end()
		}
		return &kmsg.ListOffsetsResponse{Topics: []kmsg.ListOffsetsResponseTopic{{Topic: "t",
			Partitions: []kmsg.ListOffsetsResponseTopicPartition{row}}}}, nil
	case *kmsg.OffsetForLeaderEpochRequest:
		p := r.Topics[0].Partitions[0]
		row := kmsg.OffsetForLeaderEpochResponseTopicPartition{ErrorCode: s.fenced(p.CurrentLeaderEpoch)}
		row.LeaderEpoch, row.EndOffset = s.endOf(p.LeaderEpoch)
		return &kmsg.OffsetForLeaderEpochResponse{Topics: []kmsg.OffsetForLeaderEpochResponseTopic{{Topic: "t",
			Partitions: []kmsg.OffsetForLeaderEpochResponseTopicPartition{row}}}}, nil
	}
	return &kmsg.FetchResponse{Topics: []kmsg.FetchResponseTopic{{Topic: "t",
		Partitions: []kmsg.FetchResponseTopicPartition{s.fetch(r.(*kmsg.FetchRequest).Topics[0].Partitions[0])}}}}, nil
}

func (s *simSource) fetch(p kmsg.FetchRequestTopicPartition) kmsg.FetchResponseTopicPartition {
	row := kmsg.NewFetchResponseTopicPartition()
	row.ErrorCode, row.HighWatermark, row.LogStartOffset = s.fenced(p.CurrentLeaderEpoch), s.log.end(), s.start
	epoch, end := s.endOf(p.LastFetchedEpoch)
	switch {
	case row.ErrorCode != 0:
	case p.FetchOffset >= s.start && !s.old && p.LastFetchedEpoch >= 0 &&
		(epoch < p.LastFetchedEpoch || end < p.FetchOffset):
		row.DivergingEpoch.Epoch, row.DivergingEpoch.EndOffset = epoch, end
	case p.FetchOffset < s.start || p.FetchOffset > s.log.end():
		row.ErrorCode = kerr.OffsetOutOfRange.Code
	default:
		for _, b := range s.log {
			if b.NextOffset() > p.FetchOffset && len(row.RecordBatches) < 300 {
				row.RecordBatches = append(row.RecordBatches, b.bytes...)
			}
		}
		if cut := s.rng.IntN(40); len(row.RecordBatches) > 200 { // the last batch may be incomplete
			row.RecordBatches = row.RecordBatches[:len(row.RecordBatches)-cut]
		}
	}
	return row
}

// simDeleteRetention is the delete.retention.ms of a compacted simMirror.
const simDeleteRetention = 24 * time.Hour

// simMirror is a partition here with several replicas, of which any leads and copies.
type simMirror struct {
	t        *testing.T
	source   *simSource
	config   storage.LogConfig
	view     *metadatatest.View
	disks    []vfs.FS
	managers []*dirs.Manager
	replicas []*replica.Partition
	info     metadata.PartitionInfo
	fetcher  *fetcher
	now      time.Time
	// older lists the followers that know nothing of rewinds. kept has the end offset of each log that was set aside.
	older []int32
	kept  []int64
	// mark is the stored mark of an unverified partition. It doesn't change while noQuorum is set.
	mark     metadata.MirrorTombstones
	noQuorum bool
}

func newSimMirror(t *testing.T, source *simSource) *simMirror {
	return newSimMirrorOf(t, source, 2, storage.DefaultLogConfig())
}

func newSimMirrorOf(t *testing.T, source *simSource, replicas int32, config storage.LogConfig) *simMirror {
	w := &simMirror{t: t, source: source, config: config, now: time.UnixMilli(1),
		view:     &metadatatest.View{Mirror: metadata.Following, Link: "link"},
		managers: make([]*dirs.Manager, replicas), replicas: make([]*replica.Partition, replicas)}
	for id := range replicas {
		w.info.Replicas, w.info.ISR = append(w.info.Replicas, id), append(w.info.ISR, id)
		w.disks = append(w.disks, vfs.NewMem(vfs.MemOptions{}))
	}
	for id := range replicas {
		w.restart(id)
	}
	w.lead(0)
	return w
}

// restart gives a replica a new process.
func (w *simMirror) restart(id int32) {
	if previous := w.managers[id]; previous != nil {
		testkit.Check(w.t, previous.Close())
	}
	m := testkit.Must(dirs.OpenManager(w.t.Context(), dirs.ManagerConfig{FS: w.disks[id], Dirs: []string{"/d"},
		ClusterID: "c", NodeID: id}))
	w.t.Cleanup(func() { _ = m.Close() })
	host := &replica.Host{NodeID: id, LagMillis: 1 << 40, NowMillis: func() int64 { return 1 }, Metadata: w.view,
		Background: func(job func()) { job() }, CheckpointedHighWatermark: m.CheckpointedHighWatermark,
		KeepOutdated: func(l *storage.Log) { w.kept = append(w.kept, l.LogEndOffset()) },
		Open:         func(p *replica.Partition) (*storage.Log, error) { return m.Open(p.Name(), p.TopicID(), w.config) }}
	host.KeepMirrored = host.KeepOutdated
	w.managers[id] = m
	w.replicas[id] = replica.NewPartition(host, partition{Topic: "t"}, metadatatest.ID(1), new(w.info), 1,
		&replica.TopicStats{})
}

func (w *simMirror) setISR(ids ...int32) {
	w.info.ISR = ids
	w.raise(w.info.LeaderEpoch)
}

// lead makes a replica the leader. If it leads already, that is like a new process.
func (w *simMirror) lead(id int32) {
	w.info.Leader = id
	if !slices.Contains(w.info.ISR, id) {
		w.info.ISR = append(slices.Clone(w.info.ISR), id)
	}
	w.raise(w.info.LeaderEpoch + 1)
	c := newMirror(w.replicas[id], w.now)
	c.origin = origin{epoch: w.source.epoch, deleteRetention: -1}
	if w.config.Compact {
		c.deleteRetention = simDeleteRetention
	}
	w.fetcher = newFetcher(w.source, []*mirror{c}, 0, func() time.Time { return w.now })
}

func (w *simMirror) raise(epoch int32) {
	w.info.LeaderEpoch, w.info.PartitionEpoch = max(w.info.LeaderEpoch, epoch), w.info.PartitionEpoch+1
	for _, p := range w.replicas {
		p.Update(new(w.info), 1)
	}
}

// copyOnce is a round of the fetcher, and what the mirrorManager does about its report.
func (w *simMirror) copyOnce() {
	w.now = w.now.Add(maxBackoff)
	w.fetcher.step(w.t.Context())
	c := w.fetcher.mirrors[0]
	c.updateReport(func(r *report) {
		if next := r.reconcileMark(w.mark); !w.noQuorum {
			w.mark = next
		}
	})
	r := c.currentReport()
	if r.stopReason != "" {
		w.t.Fatalf("the mirror has stopped: %s", r.stopReason)
	}
	if r.staleMetadata {
		c.updateReport(func(r *report) { r.staleMetadata = false })
		c.epoch = w.source.epoch
		w.raise(max(w.source.epoch, r.neededEpoch))
	}
}

// replicate is one fetch of the only follower here.
func (w *simMirror) replicate() { w.replicateTo(1 - w.info.Leader) }

// replicateTo is one fetch of a follower here.
func (w *simMirror) replicateTo(id int32) {
	leader, follower, epoch := w.replicas[w.info.Leader], w.replicas[id], w.info.LeaderEpoch
	at, _ := follower.Following()
	got, err := leader.ReadAsReplica(replica.ReplicaRead{ReplicaID: id, ReplicaEpoch: -1, Offset: at.Offset,
		LogStart: at.LogStart, MaxBytes: 200, AtLeastOne: true, CurrentLeaderEpoch: epoch,
		LastFetchedEpoch: at.LastFetchedEpoch, RewindID: at.RewindID, NamesRewind: !slices.Contains(w.older, id)})
	start, end, _ := leader.LogRange()
	switch outOfRange := errors.Is(err, storage.ErrOffsetOutOfRange); {
	case outOfRange && end < at.Offset:
		err = follower.ApplyDiverging(epoch, storage.EpochEnd{Epoch: -1, EndOffset: end}, replica.Fetched{LogStart: -1})
	case outOfRange && at.Offset < start:
		err = follower.StartAt(epoch, start)
	case err != nil:
	case got.Rewinds != nil:
		err = follower.ApplyRewinds(epoch, *got.Rewinds, replica.Fetched{HighWatermark: got.HighWatermark,
			LogStart: got.LogStartOffset})
	case got.Diverging != nil:
		err = follower.ApplyDiverging(epoch, *got.Diverging, replica.Fetched{LogStart: got.LogStartOffset,
			Compaction: got.Compaction})
	default:
		err = follower.Replicated(epoch, bytesOf(got.Records), got.HighWatermark, got.LogStartOffset)
	}
	if errors.Is(err, replica.ErrResigning) {
		w.setISR(slices.DeleteFunc(slices.Clone(w.info.ISR), func(member int32) bool { return member == id })...)
	} else if err != nil {
		w.t.Fatalf("the follower at %+v, the leader from %d to %d, the source from %d: %v", at, start, end, w.source.start, err)
	}
}

func bytesOf(r storage.Records) (b []byte) {
	defer r.Release()
	for _, c := range r.Chunks {
		b = append(b, c.Bytes...)
	}
	return b
}

// holds says whether a replica's records from the source's start on are a run of a history's batches, and returns where
// they end.
func (w *simMirror) holds(p *replica.Partition, h history) (end int64, ok bool) {
	start, end, _ := p.LogRange()
	start = max(start, w.source.start)
	var want, got []byte
	for _, b := range h {
		if b.NextOffset() > start && b.BaseOffset < end && start < end {
			want = append(want, b.bytes...)
		}
	}
	for next := start; next < end; {
		r, err := p.OpenedLog().Read(next, end, 1<<20, true)
		if err != nil {
			w.t.Fatal(err)
		}
		got, next = append(got, bytesOf(r)...), r.Next
	}
	return end, bytes.Equal(got, want)
}

// Whatever the source does, each replica here is a prefix of one of its histories, and in the end of its last one.
func TestCopy_is_always_a_prefix_of_a_history_of_the_source(t *testing.T) {
	cuts := 0
	n := seeds.CountOr(testkit.Sample(200))
	seeds.Each(t, n, func(t *testing.T, seed uint64) {
		rng := rand.New(rand.NewPCG(seed, 0))
		source := &simSource{rng: rng, old: seed%2 == 0}
		w := newSimMirror(t, source)
		for step := range 200 {
			switch n := rng.IntN(100); {
			case n < 30:
				source.write()
			case n < 62:
				w.copyOnce()
			case n < 85:
				w.replicate()
			case n < 93:
				source.elect(n < 90)
			case n < 95:
				source.start += rng.Int64N(source.log.end() - source.start + 1)
			default:
				cuts += int(w.fetcher.mirrors[0].currentReport().truncations)
				w.lead(rng.Int32N(2))
			}
			for id, p := range w.replicas {
				if !slices.ContainsFunc(append(source.past, source.log), func(h history) bool {
					_, ok := w.holds(p, h)
					return ok
				}) {
					t.Fatalf("step %d: replica %d is torn", step, id)
				}
			}
		}
		for range 200 {
			w.copyOnce()
			w.replicate()
		}
		for id, p := range w.replicas {
			if end, ok := w.holds(p, source.log); !ok || end != source.log.end() || p.HighWatermark() != end {
				t.Errorf("replica %d ends at %d with a high watermark of %d, the source at %d; the same records: %t", id,
					end, p.HighWatermark(), source.log.end(), ok)
			}
		}
	})
	if n >= 20 && cuts == 0 {
		t.Error("no mirror was ever truncated")
	}
}

func TestMirror_that_starts_within_a_batch_shows_its_follower_no_damage(t *testing.T) {
	source := &simSource{rng: rand.New(rand.NewPCG(1, 0))}
	for len(source.log) < 2 || source.log[len(source.log)-1].NumRecords == 1 {
		source.write()
	}
	source.start = source.log.end() - 1
	w := newSimMirror(t, source)
	for w.replicas[0].LogEndOffset() < source.log.end() {
		w.replicate()
		w.copyOnce()
	}
	testkit.Check(t, w.replicas[0].OffsetsKnown()) // no election has taken place

	w.lead(1)
	for range 3 {
		w.replicate() // fails the test at damaged offsets
	}
	for id, p := range w.replicas {
		if holes := p.OpenedLog().Integrity().UnresolvedHoles(); len(holes) > 0 {
			t.Errorf("damaged offsets of replica %d: got %v, want none", id, holes)
		}
	}
}

func TestMirror_that_restarts_within_a_batch_resets_a_follower_that_ends_there(t *testing.T) {
	w := newSimMirror(t, &simSource{})
	follower, epoch := w.replicas[1], w.info.LeaderEpoch
	testkit.Check(t, follower.Replicated(epoch, sourceBatch(0, 5, 0), 0, 0))

	testkit.Check(t, follower.Replicated(epoch, sourceBatch(4, 7, 1), 6, 6))
	if start, end, _ := follower.LogRange(); start != 6 || end != 8 {
		t.Errorf("the follower's log: got %d-%d, want 6-8", start, end)
	}
}

func TestMirror_that_starts_within_a_batch_never_shows_an_earlier_start(t *testing.T) {
	for range 50 {
		m := mirrorWith(t, partition{Topic: "t"})
		testkit.Check(t, m.reset(6))
		appended := make(chan error, 1)
		go func() { appended <- m.handleFetched(mirrorTime, fetchedRow(8, sourceBatch(5, 7, 0))) }()

		lowest := int64(6)
		for len(appended) == 0 {
			lowest = min(lowest, testkit.Must(m.local.MirrorPosition()).Start)
		}
		testkit.Check(t, <-appended)
		if lowest != 6 {
			t.Fatalf("the lowest log start offset: got %d, want 6", lowest)
		}
	}
}

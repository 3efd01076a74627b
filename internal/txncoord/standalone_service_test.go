package txncoord

import (
	"errors"
	"log/slog"
	"reflect"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/metadata/metadatatest"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/coord"
	"github.com/kbroker/kbroker/internal/coord/coordtest"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/batch/batchtest"
	"github.com/kbroker/kbroker/storage/dirs"
	"github.com/kbroker/kbroker/storage/vfs"
)

// standalone is a coordinator whose broker leads t0 and t1, with fsync durability.
type standalone struct {
	*Service
	t          *testing.T
	log        *coordtest.Log
	local      *LocalMarkers
	partitions map[TopicPartition]*replica.Partition

	mu sync.Mutex
	// disk is closed while syncs can complete.
	disk map[TopicPartition]chan struct{}
}

func withStandalone(t *testing.T, test func(*testing.T, *standalone)) {
	synctest.Test(t, func(t *testing.T) {
		s := &standalone{t: t, log: &coordtest.Log{}, partitions: map[TopicPartition]*replica.Partition{},
			disk: map[TopicPartition]chan struct{}{}}
		logs := testkit.Must(dirs.OpenManager(t.Context(),
			dirs.ManagerConfig{FS: vfs.NewMem(vfs.MemOptions{}), Dirs: []string{"/d"}, ClusterID: "c", NodeID: 1}))
		defer func() { _ = logs.Close() }()
		now := func() int64 { return time.Now().UnixMilli() }
		for _, tp := range []TopicPartition{t0, t1} {
			s.stall(tp)()
			host := &replica.Host{NodeID: 1, Fsync: true, NowMillis: now, FlushLater: func(*replica.Partition, int64) {},
				Metadata:   &metadatatest.View{},
				Background: func(f func()) { go s.afterDisk(tp, f) },
				Open: func(p *replica.Partition) (*storage.Log, error) {
					return logs.Open(tp, p.TopicID(), storage.DefaultLogConfig())
				}}
			s.partitions[tp] = replica.NewPartition(host, tp, metadatatest.ID(1),
				&metadata.PartitionInfo{Replicas: []int32{1}, ISR: []int32{1}, Leader: 1}, 1, &replica.TopicStats{})
		}
		s.local = &LocalMarkers{OffsetsTopic: "offsets", WallMillis: now,
			Partition: func(tp TopicPartition) (MarkerPartition, error) {
				if p := s.partitions[tp]; p != nil {
					return p, nil
				}
				return nil, replica.ErrUnknownTopicOrPartition
			}}
		s.start()
		defer func() { s.Close() }()
		test(t, s)
	})
}

func (s *standalone) start() {
	s.Service = New(DefaultConfig(), slog.New(slog.DiscardHandler), Deps{Partitions: func() int32 { return 1 },
		ProducerIDs: &fakeDeps{nextID: -1}, Markers: localWriter{s.local}, Own: s.local})
	s.Runtime().Load(0, 9, s.log)
	synctest.Wait()
}

type localWriter struct{ local *LocalMarkers }

func (w localWriter) WriteMarkers(tps []TopicPartition, m coord.Marker, done func(TopicPartition, error)) {
	for _, tp := range tps {
		w.local.WriteMarker(tp, m, func(err error) { done(tp, err) })
	}
}

// stall delays the syncs of a partition until resume is called.
func (s *standalone) stall(tp TopicPartition) (resume func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	disk := make(chan struct{})
	s.disk[tp] = disk
	return func() { close(disk) }
}

func (s *standalone) afterDisk(tp TopicPartition, f func()) {
	s.mu.Lock()
	disk := s.disk[tp]
	s.mu.Unlock()
	<-disk
	f()
}

// write appends a transaction's first record to each partition.
func (s *standalone) write(p Producer, partitions ...TopicPartition) {
	s.t.Helper()
	added := &answer{t: s.t}
	s.AddPartitions(&AddPartitions{ID: "x", Producer: p, Partitions: partitions, Implicit: true, Reply: added.code1})
	added.want(noProducer, nil)
	for _, tp := range partitions {
		testkit.Must(s.partitions[tp].Append(replica.AppendRequest{Acks: -1, Batch: batchtest.Parse(
			batch.NewBuilder().SetProducer(p.ID, p.Epoch, 0).SetTransactional().Append(1, nil, []byte("v")).Build())}))
	}
	synctest.Wait()
}

func (s *standalone) commit(p Producer) *answer {
	a := &answer{t: s.t}
	s.EndTxn(EndTxn{ID: "x", Producer: p, Commit: true, V2: true, Reply: a.end})
	return a
}

func (s *standalone) wantStableOffsets(first, second int64) {
	s.t.Helper()
	synctest.Wait()
	for tp, want := range map[TopicPartition]int64{t0: first, t1: second} {
		if _, _, got := s.partitions[tp].OffsetsNoSync(); got != want {
			s.t.Errorf("the last stable offset of %v is %d, want %d", tp, got, want)
		}
	}
}

func TestStandalone_SyncsItsMarkersSoonAfterTheResponse(t *testing.T) {
	withStandalone(t, func(t *testing.T, s *standalone) {
		p := begin(t, s.Service, t0, t1)
		s.write(p, t0, t1)
		s.commit(p).want(Producer{0, 1}, nil)
		s.wantStableOffsets(0, 0)
		if s.MarkersCommitted(0, []TopicPartition{t0}) || s.local.LastMarker(t0, 0) != 1 {
			t.Error("the marker isn't an unsynced record at offset 1")
		}
		time.Sleep(lazyMarkerSyncDelay)
		s.wantStableOffsets(2, 2)
		deleted := TopicPartition{Topic: "deleted"}
		if !s.MarkersCommitted(0, []TopicPartition{t0, t1, deleted}) || s.local.LastMarker(deleted, 0) != -1 ||
			s.local.LastMarker(t0, 99) != 1 {
			t.Error("a synced marker, a deleted partition or an expired producer is misreported")
		}

		records := s.log.Batches()
		time.Sleep(unwrittenMillis*time.Millisecond - lazyMarkerSyncDelay - time.Millisecond)
		synctest.Wait()
		early := s.log.Batches() - records
		time.Sleep(2 * time.Millisecond)
		synctest.Wait()
		if late := s.log.Batches() - records; early != 0 || late != 1 {
			t.Errorf("%d records just before the delay ends and %d after it, want only the completion then", early, late)
		}
	})
}

func TestStandalone_DecidesOnlyOnceAllEarlierMarkersAreSynced(t *testing.T) {
	withStandalone(t, func(t *testing.T, s *standalone) {
		p := begin(t, s.Service, t0, t1)
		s.write(p, t0, t1)
		resumeFirst, resumeSecond := s.stall(t0), s.stall(t1)
		s.commit(p).want(Producer{0, 1}, nil)
		records := s.log.Batches()
		s.write(Producer{0, 1}, t0)
		second := s.commit(Producer{0, 1})
		resumeFirst()
		second.none()
		if s.log.Batches() != records {
			t.Error("a record follows the decision before its markers are synced")
		}
		resumeSecond()
		second.want(Producer{0, 2}, nil)
		time.Sleep(lazyMarkerSyncDelay)
		s.wantStableOffsets(4, 2)
	})
}

func TestStandalone_FindsTheNextTransactionAfterARestart(t *testing.T) {
	withStandalone(t, func(t *testing.T, s *standalone) {
		p := begin(t, s.Service, t0, t1)
		s.write(p, t0, t1)
		s.commit(p).want(Producer{0, 1}, nil)
		s.write(Producer{0, 1}, t1)
		s.log.FailAppends(errors.New("the broker is killed"))
		s.Close()
		s.log.FailAppends(nil)
		s.start()
		d, _, err := s.Describe("x")
		if err != nil || d.State != Ongoing || !reflect.DeepEqual(d.Partitions, []TopicPartition{t1}) {
			t.Errorf("the transaction is %+v, %v; want it open in %v", d, err, t1)
		}
	})
}

func TestHoldEnds_DelaysCommitsUntilTheReleaseOrTheLimit(t *testing.T) {
	withStandalone(t, func(t *testing.T, s *standalone) {
		p := begin(t, s.Service, t0)
		s.HoldEnds(time.Second)
		first := s.commit(p)
		first.none()
		s.ReleaseEnds()
		first.want(Producer{0, 1}, nil)

		s.write(Producer{0, 1}, t0)
		s.HoldEnds(5 * time.Second)
		s.HoldEnds(2 * time.Second) // the first limit counts
		second := s.commit(Producer{0, 1})
		time.Sleep(4 * time.Second)
		second.none()
		time.Sleep(time.Second)
		second.want(Producer{0, 2}, nil)
		s.write(Producer{0, 2}, t0)
		s.commit(Producer{0, 2}).want(Producer{0, 3}, nil)
	})
}

func TestAdopt_AbortsAnOpenTransactionAndLetsTheProducerContinue(t *testing.T) {
	withStandalone(t, func(t *testing.T, s *standalone) {
		s.write(begin(t, s.Service, t0), t0)
		owners := func() (all []Owner) {
			testkit.Check(t, s.Runtime().Do(0, func(m *Shard, _ *coord.Output) { all = m.Owners() }))
			return all
		}
		if got := owners(); len(got) != 1 || !got[0].Open {
			t.Errorf("the owners are %+v, want one with an open transaction", got)
		}
		want := []Owner{{"new", Producer{8, 0}, -1, 1000, false}, {"x", Producer{7, 3}, 2, 5000, false}}
		for _, o := range want {
			a := &answer{t: t}
			s.Adopt(o, a.code1)
			a.want(noProducer, nil)
		}
		if got := owners(); !reflect.DeepEqual(got, want) {
			t.Errorf("the owners are %+v, want %+v", got, want)
		}
		s.wantStableOffsets(2, 0)
		s.write(Producer{7, 3}, t1)

		s.log.FailAppends(replica.ErrNotLeader)
		for _, id := range []string{"x", "other"} {
			a := &answer{t: t}
			s.Adopt(Owner{TransactionalID: id, Producer: Producer{9, 0}}, a.code1)
			a.want(noProducer, kerr.NotCoordinator)
		}
	})
}

func TestStatsAndList_DescribeTheLoadedShards(t *testing.T) {
	withStandalone(t, func(t *testing.T, s *standalone) {
		oldest := time.Now().UnixMilli()
		for i, id := range []string{"b", "a", "c", "idle"} {
			s.InitProducerID(InitProducerID{ID: id, TimeoutMillis: 60_000, Expected: noProducer,
				Reply: func(Producer, int16) {}})
			synctest.Wait()
			if id != "idle" {
				s.AddPartitions(&AddPartitions{ID: id, Producer: Producer{int64(i), 0}, Partitions: []TopicPartition{t0},
					Reply: func(int16) {}})
			}
			time.Sleep(time.Second)
		}
		want := []Stats{{IDs: map[State]int{Ongoing: 3, Empty: 1}, Open: 3, OldestStartMillis: oldest}}
		if got := s.Stats(); !reflect.DeepEqual(got, want) {
			t.Errorf("the statistics are %+v, want %+v", got, want)
		}
		if list, loading := s.List(); len(list) != 4 || list[0].ID != "a" || loading {
			t.Errorf("the list is %+v, loading: %t", list, loading)
		}
		if _, found, err := s.Describe("absent"); found || err != nil {
			t.Errorf("an unknown ID is found: %t, %v", found, err)
		}

		defer s.log.GateReads()()
		s.Runtime().Load(1, 9, s.log)
		if list, loading := s.List(); len(list) != 4 || !loading || len(s.Stats()) != 1 {
			t.Errorf("while a shard loads, the list has %d IDs, loading: %t", len(list), loading)
		}
	})
}

func TestMarkerOrder_DropsRequestsFromASendersOlderConnection(t *testing.T) {
	var order MarkerOrder
	for _, c := range []struct {
		sender     string
		connection uint64
		want       bool
	}{{"a", 5, true}, {"a", 5, true}, {"b", 1, true}, {"a", 4, false}, {"a", 6, true}, {"a", 5, false}, {"b", 1, true}} {
		wrote := false
		if got := order.Write(c.sender, c.connection, func() { wrote = true }); got != c.want || wrote != c.want {
			t.Errorf("%+v: Write returns %t, and has written: %t", c, got, wrote)
		}
	}
}

func TestStateNames(t *testing.T) {
	for state, want := range map[State]string{-1: "Unknown", Empty: "Empty", PrepareEpochFence: "PrepareEpochFence",
		PrepareEpochFence + 1: "Unknown"} {
		if state.String() != want || KnownState(want) != (want != "Unknown") {
			t.Errorf("state %d is called %s, want %s", state, state, want)
		}
	}
}

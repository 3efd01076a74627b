package cluster

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/cluster/tier"
	"github.com/kbroker/kbroker/internal/objectstore"
	"github.com/kbroker/kbroker/internal/objectstore/storetest"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/batch/batchtest"
	"github.com/kbroker/kbroker/storage/vfs"
)

// KAFKA-15351, KAFKA-16146: the log start jumped to the local one after a restart.
func TestTiering_keeps_the_log_start_across_local_retention_and_restarts(t *testing.T) {
	withTieredNode(t, evictAtOnce, func(n *tieredNode) {
		n.write(4)
		rounds(2)
		n.want(0, 6, 6)
		if info := mustAppend(n.t, n.p(), "x"); info.LogStartOffset != 0 {
			n.t.Errorf("a producer is told of log start %d", info.LogStartOffset)
		}
		n.written = append(n.written, "x")
		n.restart(n.kill(), n.store.faulty())
		n.want(0, 6, 6)
		if epoch := n.p().EpochOf(0); epoch != 0 {
			n.t.Errorf("the leader epoch of a remote offset is %d", epoch)
		}
		n.wantNoGarbage()
	})
}

func TestTiering_an_advance_of_the_clock_copies_and_expires(t *testing.T) {
	withTieredNode(t, []string{"local.retention.ms", "3600000", "retention.ms", "86400000"}, func(n *tieredNode) {
		rounds(1)
		n.Clock().Freeze()
		n.write(3)
		testkit.Must(n.Clock().Advance(n.t.Context(), 2*time.Hour))
		n.want(0, 6, 6) // the idle topic is wholly remote
		testkit.Must(n.Clock().Advance(n.t.Context(), 24*time.Hour))
		n.want(6, 6, 6)
		n.wantNoGarbage()
	})
}

// KAFKA-19530: the lag wasn't shown while the store was down.
func TestTiering_deletes_nothing_locally_while_uploads_fail(t *testing.T) {
	for _, fault := range []storetest.Fault{storetest.Fail, storetest.LoseResponse} {
		withTieredNode(t, evictAtOnce, func(n *tieredNode) {
			n.store.failSegments("put", fault)
			n.write(4)
			rounds(5)
			n.want(0, 0, 0)
			if s := n.status(); !errors.Is(s.Err, storetest.ErrInjected) || s.CopyErrors == 0 ||
				s.Partitions[0].CopyLagSegments != 3 || s.Partitions[0].Err == nil {
				n.t.Errorf("while uploads fail: %+v", s)
			}
			n.store.fault.Store(nil)
			rounds(3)
			n.want(0, 6, 6)
			n.wantNoGarbage()
			if s := n.status(); s.Err != nil || s.Partitions[0].CopyLagBytes != 0 || s.Partitions[0].RemoteSegments != 3 {
				n.t.Errorf("afterwards: %+v", s)
			}
		})
	}
}

// hangingStore never answers the uploads of segments while hangs is set.
type hangingStore struct {
	objectstore.Memory
	hangs   atomic.Bool
	hanging atomic.Int32
}

func (s *hangingStore) Put(ctx context.Context, name string, data []byte) error {
	if !s.hangs.Load() || !strings.HasSuffix(name, ".segment") {
		return s.Memory.Put(ctx, name, data)
	}
	s.hanging.Add(1)
	defer s.hanging.Add(-1)
	<-ctx.Done()
	return ctx.Err()
}

// With Aiven's plug-in, an upload that never returned stopped its partition's copying for good.
func TestTiering_uploads_are_limited_in_number_and_time(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := &hangingStore{}
		store.hangs.Store(true)
		n := runNode(t, newMem(), withStore(t, store, "remote.log.manager.copier.thread.pool.size", "2"))
		n.create("t", 3)
		n.configure(metadata.ConfigResource{Type: metadata.ResourceTopic, Name: "t"}, metadata.RemoteStorageEnable, "true")
		for partition := range int32(3) {
			mustAppend(t, n.partition("t", partition), "a")
		}
		testkit.Check(t, n.RollTopic("t"))
		rounds(5)
		if got := store.hanging.Load(); got != 2 {
			t.Errorf("%d uploads run at the same time", got)
		}
		store.hangs.Store(false)
		rounds(35)
		if got := n.Image().NumRemoteSegments(); got != 3 {
			t.Errorf("%d segments were copied", got)
		}
	})
}

// KAFKA-20732, KAFKA-17062: retention.bytes counted segments in both tiers twice.
func TestTiering_retention_counts_each_offset_once(t *testing.T) {
	withTieredNode(t, []string{"retention.ms", "-1"}, func(n *tieredNode) {
		n.write(5)
		rounds(2)
		n.want(0, 0, 8)
		n.set("retention.bytes", fmt.Sprint(n.p().Size()*3/5))
		rounds(3)
		n.want(4, 4, 8)
		n.wantNoGarbage()
	})
}

func TestTiering_retention_goes_on_while_the_store_is_down(t *testing.T) {
	withTieredNode(t, []string{"local.retention.bytes", "1", "retention.ms", "60000"}, func(n *tieredNode) {
		n.write(2)
		rounds(2)
		n.store.fault.Store(new(func(storetest.Call) storetest.Fault { return storetest.Fail }))
		n.write(2)
		rounds(62)
		n.want(8, 8, 2)
		n.store.fault.Store(nil)
		n.write(2)
		rounds(3)
		n.want(8, 10, 10)
		n.wantNoGarbage()
	})
}

// KAFKA-17428: failed deletions weren't repeated.
func TestTiering_DeleteRecords_moves_the_start_before_objects_go(t *testing.T) {
	withTieredNode(t, evictAtOnce, func(n *tieredNode) {
		n.write(4)
		rounds(2)
		n.store.failSegments("delete", storetest.Fail)
		if d := testkit.Must(n.p().DeleteRecords(3)); d.LowWatermark != 3 {
			n.t.Errorf("deleted %+v", d)
		}
		n.want(3, 6, 6)
		if _, err := n.p().Read(replica.ReadRequest{Offset: 2, CurrentLeaderEpoch: -1, LastFetchedEpoch: -1}); !errors.Is(
			err, storage.ErrOffsetOutOfRange) {
			n.t.Errorf("reading below the log start: %v", err)
		}
		rounds(3)
		if s := n.status(); s.Err == nil || s.DeleteLagSegments != 1 {
			n.t.Errorf("while deletions fail: %+v", s)
		}
		n.store.fault.Store(nil)
		rounds(2)
		n.wantNoGarbage()
		testkit.Must(n.p().DeleteRecords(7))
		n.restart(n.kill(), n.store.faulty())
		n.want(7, 7, 6)
		n.write(1)
		rounds(8)
		n.want(7, 8, 8)
		n.wantNoGarbage()
	})
}

// Kafka 4.4.0 copies nothing after this sequence, and then deletes the only copy.
func TestTiering_copies_again_after_it_was_disabled(t *testing.T) {
	withTieredNode(t, []string{"retention.ms", "-1"}, func(n *tieredNode) {
		n.write(3)
		rounds(2)
		n.set(metadata.RemoteStorageEnable, "false")
		rounds(2)
		n.want(0, 0, 0)
		n.wantNoGarbage()
		n.set(metadata.RemoteStorageEnable, "true", "local.retention.bytes", "1")
		rounds(2)
		n.want(0, 4, 4)
		n.wantNoGarbage()
		n.set(metadata.RemoteStorageEnable, "false")
		n.want(4, 4, 0)
	})
}

func TestTiering_an_upload_that_was_overtaken_is_never_listed(t *testing.T) {
	for name, overtake := range map[string]func(*tieredNode){
		"election": func(n *tieredNode) { n.info("t", 0, func(p *metadata.PartitionInfo) { p.LeaderEpoch++ }) },
		"disabled and enabled": func(n *tieredNode) {
			n.set(metadata.RemoteStorageEnable, "false", metadata.RemoteStorageEnable, "true")
		},
	} {
		t.Run(name, func(t *testing.T) {
			withTieredNode(t, evictAtOnce, func(n *tieredNode) {
				first, release := make(chan string, 1), make(chan struct{})
				n.store.fault.Store(new(func(c storetest.Call) storetest.Fault {
					if strings.HasSuffix(c.Name, ".segment") {
						first <- c.Name
						<-release
					}
					return storetest.None
				}))
				n.write(2)
				var overtaken string
				select {
				case overtaken = <-first:
				case <-time.After(10 * tierRound):
					n.t.Fatal("no segment was uploaded")
				}
				n.store.fault.Store(nil)
				overtake(n)
				close(release)
				rounds(130) // until the next listing
				n.want(0, 2, 2)
				n.wantNoGarbage()
				if n.store.segments(n.Image())[0] == overtaken || n.status().CopyErrors > 0 {
					n.t.Errorf("the list has %s; status %+v", overtaken, n.status())
				}
			})
		})
	}
}

func TestTiering_copying_can_be_paused_and_delayed(t *testing.T) {
	withTieredNode(t, []string{"retention.ms", "-1", "remote.log.copy.disable", "true"}, func(n *tieredNode) {
		n.write(3)
		rounds(2)
		n.want(0, 0, 0)
		n.set("remote.copy.lag.ms", "60000", "remote.log.copy.disable", "false")
		rounds(50)
		n.want(0, 0, 0)
		if s := n.status().Partitions[0]; s.CopyLagSegments != 0 {
			n.t.Errorf("segments that aren't due count as lag: %+v", s)
		}
		rounds(10)
		n.want(0, 0, 4)
	})
}

func TestTiering_obeys_the_copy_quota(t *testing.T) {
	withTieredNode(t, evictAtOnce, func(n *tieredNode) {
		n.configure(metadata.ConfigResource{Type: metadata.ResourceBroker}, "remote.log.manager.copy.max.bytes.per.second",
			"100")
		n.write(20)
		rounds(20)
		if copied := n.remote().Bytes; copied < 1500 || copied > 2500 {
			n.t.Errorf("copied %d bytes in 20 seconds", copied)
		}
	})
}

func TestTiering_a_deleted_topic_leaves_no_objects_even_after_a_crash(t *testing.T) {
	withTieredNode(t, evictAtOnce, func(n *tieredNode) {
		n.write(3)
		rounds(2)
		n.remove("t")
		n.testNode = runNode(n.t, n.kill(), withStore(n.t, n.store.faulty()))
		rounds(30)
		if len(n.store.segments(n.Image())) != 2 {
			n.t.Error("objects were deleted before file.delete.delay.ms")
		}
		rounds(35)
		n.wantNoGarbage()
	})
}

func producerBatch(sequence int32, transactional bool) batch.Batch {
	b := batch.NewBuilder().SetProducer(7, 0, sequence)
	if transactional {
		b.SetTransactional()
	}
	return batchtest.Parse(b.Append(time.Now().UnixMilli(), nil, []byte("p")).Build())
}

func TestTiering_an_open_transaction_holds_copying_up(t *testing.T) {
	withTieredNode(t, evictAtOnce, func(n *tieredNode) {
		testkit.Must(n.p().Append(replica.AppendRequest{Batch: producerBatch(0, true), Acks: -1}))
		n.write(2)
		rounds(2)
		if s := n.status().Partitions[0]; s.RemoteEndOffset != 0 || s.CopyLagSegments != 2 {
			n.t.Fatalf("with an open transaction: %+v", s)
		}
		marker := batchtest.Parse(batch.EndTxnMarker(time.Now().UnixMilli(), 7, 0, batch.ControlAbort, 0))
		testkit.Must(n.p().Append(replica.AppendRequest{Batch: marker, Acks: -1, Origin: storage.OriginCoordinator}))
		rounds(2)
		r := testkit.Must(n.p().ReadWait(n.t.Context(), replica.ReadRequest{MaxBytes: 1000, CurrentLeaderEpoch: -1,
			LastFetchedEpoch: -1, Isolation: replica.ReadCommitted}))
		r.Records.Release()
		if n.p().LocalLogStartOffset() != 3 || len(r.Aborted) != 1 {
			n.t.Errorf("local start %d, aborted transactions %v", n.p().LocalLogStartOffset(), r.Aborted)
		}
	})
}

func TestTiering_a_leader_without_its_log_continues_after_the_remote_log(t *testing.T) {
	withTieredNode(t, evictAtOnce, func(n *tieredNode) {
		testkit.Must(n.p().Append(replica.AppendRequest{Batch: producerBatch(0, false), Acks: -1}))
		n.written = []string{"p"}
		n.write(2)
		testkit.Check(n.t, n.RollTopic("t"))
		rounds(2)
		fs := n.kill()
		for _, e := range testkit.Must(fs.ReadDir("/data/t-0")) {
			if e.Name() != "partition.metadata" {
				testkit.Check(n.t, fs.Remove("/data/t-0/"+e.Name()))
			}
		}
		n.store.failSegments("get", storetest.Fail)
		n.restart(fs, n.store.faulty())
		rounds(3)
		if _, err := n.p().Append(replica.AppendRequest{Batch: testBatch("x")}); !errors.Is(err, replica.ErrNotLeader) ||
			n.status().Err == nil {
			n.t.Fatalf("before it has its state, an append returns %v and the status is %v", err, n.status().Err)
		}
		n.store.fault.Store(nil)
		rounds(2)
		if info := testkit.Must(n.p().Append(replica.AppendRequest{Batch: producerBatch(0, false)})); !info.Duplicate {
			n.t.Errorf("a retry of a remote batch: %+v", info)
		}
		n.write(2)
		rounds(2)
		n.want(0, 7, 7)
	})
}

// A replica that fetched a compacted log doesn't know exactly where an epoch began. That is no reason to drop its log.
func TestTiering_a_gap_at_the_end_of_the_remote_log_is_no_contradiction(t *testing.T) {
	withTieredNode(t, []string{"remote.log.copy.disable", "true"}, func(n *tieredNode) {
		rounds(1)
		n.info("t", 0, func(p *metadata.PartitionInfo) { p.Leader, p.LeaderEpoch = 2, 2 })
		for epoch, offset := range []int64{0, 5} {
			b := batch.NewBuilder().SetBaseOffset(offset).SetLeaderEpoch(int32(epoch))
			testkit.Check(n.t, n.p().Replicated(2, b.Append(time.Now().UnixMilli(), nil, nil).Build(), offset+1, 0))
		}
		n.do(metadata.AppendRemoteSegments{StoreID: n.Image().RemoteStoreID(),
			RemoteLogChange: metadata.RemoteLogChange{TopicID: n.p().TopicID(), LeaderEpoch: 2},
			Segments:        []metadata.RemoteSegment{{End: 4, Bytes: 1, ObjectBytes: 1, LastEpoch: 1, LeaderEpoch: 2}}})
		n.info("t", 0, func(p *metadata.PartitionInfo) { p.Leader, p.LeaderEpoch = 1, 3 })
		if n.p().BehindTier() {
			n.t.Error("the new leader is about to drop the record at offset 5")
		}
	})
}

func TestTiering_splits_a_large_segment_into_few_objects(t *testing.T) {
	withTieredNode(t, evictAtOnce, func(n *tieredNode) {
		for i := range 70 {
			n.written = append(n.written, fmt.Sprintf("%01000000d", i))
			mustAppend(n.t, n.p(), n.written[i])
		}
		n.write(1)
		rounds(2)
		n.want(0, 70, 70)
		if s := n.status(); s.CopyRequests != 2 || s.Partitions[0].RemoteSegments != 2 {
			n.t.Errorf("%+v", s)
		}
	})
}

func TestTiering_dedicated_controllers_need_no_store(t *testing.T) {
	withNet(t, func(t *testing.T, net *testNet) {
		net.controllersBelow(t, 10)
		controller := net.start(t, 1, newMem(), 1)
		registered(t, controller)
		store := &testStore{}
		net.config = func(c *Config) {
			c.JoinedExisting = true
			withStore(t, store.faulty())(c)
		}
		n := &tieredNode{testNode: net.join(t, controller, 11), store: store}
		up(t, n.testNode)
		rounds(1)
		created := n.do(metadata.CreateTopics{Topics: []metadata.NewTopic{{Name: "t", Partitions: 1, ReplicationFactor: 1,
			Configs: []metadata.ConfigValue{{Key: metadata.RemoteStorageEnable, Value: new("true")}}}}})
		if refusal := created.([]metadata.CreatedTopic)[0].Err; refusal != nil {
			t.Fatal(refusal)
		}
		n.write(3)
		rounds(2)
		n.want(0, 0, 4)
	})
}

func TestTiering_a_broker_needs_the_clusters_store(t *testing.T) {
	withTieredNode(t, evictAtOnce, func(n *tieredNode) {
		n.write(2)
		rounds(2)
		fs := n.kill().(*vfs.Mem)
		without := testkit.Must(newTestNode(n.t, fs.Clone()))
		if err := without.Run(n.t.Context()); err == nil || !strings.Contains(err.Error(), "--tiered-storage") {
			n.t.Errorf("without a store: %v", err)
		}
		testkit.Check(n.t, without.manager.Close())

		other := &objectstore.Memory{}
		n.restart(fs, other)
		n.write(2)
		rounds(5)
		if err := n.status().Err; !errors.Is(err, tier.ErrWrongStore) || other.Bytes() > 0 {
			n.t.Errorf("with another store: %v; it got %d bytes", err, other.Bytes())
		}
		n.restart(n.kill(), n.store.faulty())
		rounds(2)
		n.want(0, 6, 6)
	})
}

func TestTiering_a_copied_data_directory_deletes_nothing(t *testing.T) {
	withTieredNode(t, evictAtOnce, func(n *tieredNode) {
		n.write(3)
		rounds(2)
		clone := &tieredNode{store: n.store, testNode: n.testNode}
		clone.restart(n.fs.(*vfs.Mem).Clone(), n.store.faulty())
		testkit.Must(clone.p().DeleteRecords(-1))
		rounds(300)
		n.want(0, 4, 4)
		n.wantNoGarbage()
		if !errors.Is(n.status().Err, tier.ErrSharedStore) || !errors.Is(clone.status().Err, tier.ErrSharedStore) {
			n.t.Errorf("the original reports %v, the copy %v", n.status().Err, clone.status().Err)
		}
		clone.stop()
		testkit.Check(n.t, tier.RemoveAll(n.t.Context(), &n.store.Memory, n.Image().RemoteStoreID()+"/claims"))
		testkit.Must(n.p().DeleteRecords(2))
		rounds(10)
		n.wantNoGarbage()
		testkit.Check(n.t, n.status().Err)
	})
}

func TestTiering_reports_a_missing_object(t *testing.T) {
	withTieredNode(t, evictAtOnce, func(n *tieredNode) {
		n.write(3)
		rounds(2)
		testkit.Check(n.t, n.store.Delete(n.t.Context(), n.store.segments(n.Image())[0]))
		rounds(125)
		if s := n.status(); s.MissingSegments != 1 || s.Partitions[0].MissingSegments != 1 {
			n.t.Errorf("%+v", s)
		}
		testkit.Must(n.p().DeleteRecords(2))
		if s := n.status(); s.MissingSegments != 0 {
			n.t.Errorf("after its records were deleted: %+v", s)
		}
	})
}

func TestTiering_the_disk_budget_evicts_and_loses_nothing(t *testing.T) {
	const budget = 8 << 20
	withTieredNode(t, nil, func(n *tieredNode) {
		n.create("other", 1)
		mustAppend(n.t, n.partition("other", 0), "old")
		testkit.Check(n.t, n.RollTopic("other"))
		fill := func() error {
			value := fmt.Sprintf("%0100000d", len(n.written))
			_, err := n.p().Append(replica.AppendRequest{Batch: testBatch(value)})
			if err == nil {
				n.written = append(n.written, value)
			}
			time.Sleep(20 * time.Millisecond)
			return err
		}
		for range 3 * budget / 100_000 {
			testkit.Check(n.t, fill())
		}
		if s := n.DiskStats(); s.EarlyDroppedBytes > 0 || s.RefusedWrites > 0 {
			n.t.Errorf("with a working store: %+v", s)
		}
		n.store.failSegments("put", storetest.Fail)
		var err error
		for i := 0; err == nil && i < budget/100_000; i++ {
			err = fill()
		}
		if !errors.Is(err, storage.ErrNoSpace) {
			n.t.Errorf("with a failing store: %v", err)
		}
		n.store.fault.Store(nil)
		rounds(4)
		testkit.Check(n.t, fill())
		rounds(2)
		n.want(0, n.p().LocalLogStartOffset(), n.remote().End)
	}, func(c *Config) { c.DiskBudget, c.DiskSoftBytes = budget, budget/10*8 })
}

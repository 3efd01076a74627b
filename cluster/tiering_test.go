package cluster

import (
	"context"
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
	"github.com/kbroker/kbroker/internal/testutil/expect"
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
		expect.Equal(n.t, "log start offset in a producer's response", mustAppend(n.t, n.p(), "x").LogStartOffset, 0)
		n.written = append(n.written, "x")

		n.restart(n.kill(), n.store.faulty())
		n.want(0, 6, 6)
		expect.Equal(n.t, "leader epoch of a remote offset", n.p().EpochOf(0), 0)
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
			when := fmt.Sprint(" while uploads have fault ", fault)
			s := n.status()
			expect.ErrorIs(n.t, "status"+when, s.Err, storetest.ErrInjected)
			if s.CopyErrors == 0 {
				n.t.Errorf("failed uploads%s: got 0, want at least 1", when)
			}
			expect.Equal(n.t, "segments to upload"+when, s.Partitions[0].CopyLagSegments, 3)
			if s.Partitions[0].Err == nil {
				n.t.Errorf("partition's status%s: got no error, want one", when)
			}

			n.store.fault.Store(nil)
			rounds(3)
			n.want(0, 6, 6)
			n.wantNoGarbage()
			when = fmt.Sprintf(" after fault %d has ended", fault)
			s = n.status()
			expect.ErrorIs(n.t, "status"+when, s.Err, nil)
			expect.Equal(n.t, "bytes to upload"+when, s.Partitions[0].CopyLagBytes, 0)
			expect.Equal(n.t, "remote segments"+when, s.Partitions[0].RemoteSegments, 3)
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
		expect.Equal(t, "concurrent uploads", store.hanging.Load(), 2)

		store.hangs.Store(false)
		rounds(35)
		expect.Equal(t, "remote segments after the uploads have timed out", n.Image().NumRemoteSegments(), 3)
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
		expect.Equal(n.t, "low watermark", testkit.Must(n.p().DeleteRecords(3)).LowWatermark, 3)
		n.want(3, 6, 6)
		_, err := n.p().Read(replica.ReadRequest{Offset: 2, CurrentLeaderEpoch: -1, LastFetchedEpoch: -1})
		expect.ErrorIs(n.t, "read below the log start offset", err, storage.ErrOffsetOutOfRange)
		rounds(3)
		s := n.status()
		if s.Err == nil {
			n.t.Error("status while deletions fail: got no error, want one")
		}
		expect.Equal(n.t, "segments to delete while deletions fail", s.DeleteLagSegments, 1)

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
				if n.store.segments(n.Image())[0] == overtaken {
					n.t.Errorf("first segment: got the overtaken upload %s, want a later one", overtaken)
				}
				expect.Equal(n.t, "failed uploads", n.status().CopyErrors, 0)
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
		expect.Equal(n.t, "segments to upload before they are due", n.status().Partitions[0].CopyLagSegments, 0)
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
			n.t.Errorf("bytes uploaded in 20 s at 100 per second: got %d, want 1,500 to 2,500", copied)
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
		expect.Equal(n.t, "segments in the store before file.delete.delay.ms is over", len(n.store.segments(n.Image())), 2)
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
		s := n.status().Partitions[0]
		expect.RequireEqual(n.t, "end of the remote log during the transaction", s.RemoteEndOffset, 0)
		expect.RequireEqual(n.t, "segments to upload during the transaction", s.CopyLagSegments, 2)

		marker := batchtest.Parse(batch.EndTxnMarker(time.Now().UnixMilli(), 7, 0, batch.ControlAbort, 0))
		testkit.Must(n.p().Append(replica.AppendRequest{Batch: marker, Acks: -1, Origin: storage.OriginCoordinator}))
		rounds(2)
		r := testkit.Must(n.p().ReadWait(n.t.Context(), replica.ReadRequest{MaxBytes: 1000, CurrentLeaderEpoch: -1,
			LastFetchedEpoch: -1, Isolation: replica.ReadCommitted}))
		r.Records.Release()
		expect.Equal(n.t, "local log start offset after the abort", n.p().LocalLogStartOffset(), 3)
		expect.Equal(n.t, "aborted transactions of a remote read", len(r.Aborted), 1)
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
		_, err := n.p().Append(replica.AppendRequest{Batch: testBatch("x")})
		expect.RequireErrorIs(n.t, "append before the producer state is downloaded", err, replica.ErrNotLeader)
		if n.status().Err == nil {
			n.t.Fatal("status while downloads fail: got no error, want one")
		}

		n.store.fault.Store(nil)
		rounds(2)
		retry := testkit.Must(n.p().Append(replica.AppendRequest{Batch: producerBatch(0, false)}))
		expect.Equal(n.t, "whether the retry of a remote batch is a duplicate", retry.Duplicate, true)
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
		expect.Equal(n.t, "whether the new leader is about to reset its log to the remote log's end", n.p().BehindTier(),
			false)
	})
}

func TestTiering_splits_a_large_segment_into_few_objects(t *testing.T) {
	testkit.SlowInRace(t)
	withTieredNode(t, evictAtOnce, func(n *tieredNode) {
		for i := range 70 {
			n.written = append(n.written, fmt.Sprintf("%01000000d", i))
			mustAppend(n.t, n.p(), n.written[i])
		}
		n.write(1)
		rounds(2)
		n.want(0, 70, 70)
		s := n.status()
		expect.Equal(n.t, "upload requests", s.CopyRequests, 2)
		expect.Equal(n.t, "remote segments", s.Partitions[0].RemoteSegments, 2)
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
		if rejection := created.([]metadata.CreatedTopic)[0].Err; rejection != nil {
			t.Fatalf("creating a tiered topic: %v", rejection)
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
		expect.ErrorContains(n.t, "startup without a store", without.Run(n.t.Context()), "--tiered-storage")
		testkit.Check(n.t, without.manager.Close())

		other := &objectstore.Memory{}
		n.restart(fs, other)
		n.write(2)
		rounds(5)
		expect.ErrorIs(n.t, "status with another store", n.status().Err, tier.ErrWrongStore)
		expect.Equal(n.t, "bytes written to the other store", other.Bytes(), 0)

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
		expect.ErrorIs(n.t, "status of the original", n.status().Err, tier.ErrSharedStore)
		expect.ErrorIs(n.t, "status of the copy", clone.status().Err, tier.ErrSharedStore)

		clone.stop()
		testkit.Check(n.t, tier.RemoveAll(n.t.Context(), &n.store.Memory, n.Image().RemoteStoreID()+"/claims"))
		testkit.Must(n.p().DeleteRecords(2))
		rounds(10)
		n.wantNoGarbage()
		n.wantStatus(nil)
	})
}

func TestTiering_reports_a_missing_object(t *testing.T) {
	withTieredNode(t, evictAtOnce, func(n *tieredNode) {
		n.write(3)
		rounds(2)
		testkit.Check(n.t, n.store.Delete(n.t.Context(), n.store.segments(n.Image())[0]))
		rounds(125)
		s := n.status()
		expect.Equal(n.t, "missing segments", s.MissingSegments, 1)
		expect.Equal(n.t, "missing segments of the partition", s.Partitions[0].MissingSegments, 1)

		testkit.Must(n.p().DeleteRecords(2))
		expect.Equal(n.t, "missing segments after their records were deleted", n.status().MissingSegments, 0)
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
			expect.RequireNoError(n.t, "append with a working store", fill())
		}
		s := n.DiskStats()
		expect.Equal(n.t, "bytes deleted early with a working store", s.EarlyDroppedBytes, 0)
		expect.Equal(n.t, "rejected writes with a working store", s.RefusedWrites, 0)

		n.store.failSegments("put", storetest.Fail)
		var err error
		for i := 0; err == nil && i < budget/100_000; i++ {
			err = fill()
		}
		expect.ErrorIs(n.t, "appends while uploads fail", err, storage.ErrNoSpace)

		n.store.fault.Store(nil)
		rounds(4)
		expect.RequireNoError(n.t, "append once the store works again", fill())
		rounds(2)
		n.want(0, n.p().LocalLogStartOffset(), n.remote().End)
	}, func(c *Config) { c.DiskBudget, c.DiskSoftBytes, c.DeletesEarly = budget, budget/10*8, true })
}

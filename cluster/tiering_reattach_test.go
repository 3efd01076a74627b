package cluster

import (
	"path"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/cluster/tier"
	"github.com/kbroker/kbroker/internal/objectstore/storetest"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/batch/batchtest"
	"github.com/kbroker/kbroker/storage/vfs"
)

var markerNames = map[batch.ControlType]string{batch.ControlAbort: "abort marker", batch.ControlCommit: "commit marker"}

func (n *tieredNode) endTransaction(outcome batch.ControlType) {
	marker := batchtest.Parse(batch.EndTxnMarker(n.WallMillis(), 7, 0, outcome, 0))
	testkit.Must(n.p().Append(replica.AppendRequest{Batch: marker, Acks: -1, Origin: storage.OriginCoordinator}))
	rounds(2)
}

// uploadTransaction uploads the record of a transaction without its marker, and stops the node. It returns the disk
// from before the marker. Nothing but the object shows that this disk is outdated.
func (n *tieredNode) uploadTransaction(outcome batch.ControlType) *vfs.Mem {
	testkit.Must(n.p().Append(replica.AppendRequest{Batch: producerBatch(0, true), Acks: -1}))
	testkit.Check(n.t, n.RollTopic("t"))
	earlier := n.snapshot()
	n.endTransaction(outcome)
	n.stop()
	testkit.Check(n.t, tier.RemoveAll(n.t.Context(), &n.store.Memory, n.Image().RemoteStoreID()+"/claims"))
	return earlier
}

func TestTiering_reattaching_ends_a_reopened_transaction_as_its_object_records(t *testing.T) {
	for stored, late := range map[batch.ControlType]batch.ControlType{
		batch.ControlAbort: batch.ControlCommit, batch.ControlCommit: batch.ControlAbort,
	} {
		withBothCopies(t, func(n *tieredNode, _ string) {
			n.restart(n.uploadTransaction(stored), n.store.faulty())
			n.resolve(tier.Reattach)
			n.endTransaction(late)
			aborted := testkit.Must(n.p().OpenedLog().AbortedTxns(8, 9))
			expect.Equal(n.t, "whether the log has aborted a transaction whose object records the "+markerNames[stored],
				len(aborted) > 0, stored == batch.ControlAbort)
		})
	}
}

func TestTiering_an_object_that_differs_only_in_an_outcome_is_kept(t *testing.T) {
	withBothCopies(t, func(n *tieredNode, _ string) {
		earlier := n.uploadTransaction(batch.ControlCommit)
		key := n.store.segments(n.Image())[3]
		committed := testkit.Must(n.store.Get(n.t.Context(), key, 1<<20))
		n.loseObject(key)
		n.restart(earlier, n.store.faulty())
		n.endTransaction(batch.ControlAbort)
		testkit.Check(n.t, n.store.Put(n.t.Context(), key, committed))
		n.wantObjectsKept([]string{key})
	})
}

func TestTiering_reattaching_keeps_the_local_records_before_the_first_object(t *testing.T) {
	for name, firstUploaded := range map[string]int64{"they overlap": 1, "the local log ends earlier": 3} {
		t.Run(name, func(t *testing.T) {
			withTieredNode(t, []string{"retention.ms", "-1"}, func(n *tieredNode) {
				n.write(1)
				rounds(2)
				earlier := n.snapshot()
				n.write(2)
				testkit.Must(n.p().DeleteRecords(firstUploaded))
				rounds(2)
				n.stop()
				n.restart(earlier, n.store.faulty())
				n.resolve(tier.Reattach, "would delete the records from offset 0")
				testkit.Must(n.p().DeleteRecords(min(firstUploaded, 2)))
				n.resolve(tier.Reattach)
				n.written = n.written[:4]
				n.want(firstUploaded, 4, 4)
			})
		})
	}
}

func TestTiering_reattaching_replaces_a_corrupt_object_with_the_local_records(t *testing.T) {
	withBothCopies(t, func(n *tieredNode, _ string) {
		earlier := n.snapshot()
		n.write(2)
		testkit.Check(n.t, n.RollTopic("t"))
		rounds(2)
		n.stop()
		n.flipBit(n.store.segments(n.Image())[3])
		n.restart(earlier, n.store.faulty())
		n.resolve(tier.Reattach)
		n.want(0, 12, 12)
	})
}

func TestTiering_an_object_that_cannot_be_compared_stops_only_its_partition(t *testing.T) {
	withBothCopies(t, func(n *tieredNode, _ string) {
		earlier := n.snapshot()
		mustAppend(n.t, n.p(), "only in the corrupt object")
		testkit.Check(n.t, n.RollTopic("t"))
		rounds(2)
		n.flipBit(n.store.segments(n.Image())[3])
		n.create("u", 1)
		n.configure(metadata.ConfigResource{Type: metadata.ResourceTopic, Name: "u"}, metadata.RemoteStorageEnable, "true")
		mustAppend(n.t, n.partition("u", 0), "a")
		testkit.Check(n.t, n.RollTopic("u"))
		rounds(2)
		n.stop()

		n.restart(earlier, n.store.faulty())
		n.resolve(tier.Reattach, "t-0: its log may have the only copy")
		n.want(0, 0, 6)
		expect.Equal(n.t, "records of the other topic", readBothTiers(n.t, n.partition("u", 0), 0), []string{"a"})
	})
}

func TestTiering_retention_waits_after_a_rollback_to_before_the_first_upload(t *testing.T) {
	withTieredNode(t, []string{"retention.ms", "60000"}, func(n *tieredNode) {
		n.write(1)
		rounds(2)
		earlier := n.snapshot()
		n.set("retention.ms", "-1")
		testkit.Check(n.t, n.RollTopic("t"))
		rounds(100)
		n.stop()

		n.store.fault.Store(new(func(storetest.Call) storetest.Fault { return storetest.Fail }))
		n.restart(earlier, n.store.faulty())
		rounds(5)
		n.store.fault.Store(nil)
		expect.Equal(n.t, "start of the remote log", n.remote().Start, 0)
	})
}

func TestTiering_reattaching_deletes_no_object_that_it_leaves_out(t *testing.T) {
	for _, uploads := range []int{1, 2} {
		withBothCopies(t, func(n *tieredNode, _ string) {
			earlier := n.snapshot()
			n.store.fault.Store(new(func(c storetest.Call) storetest.Fault {
				if c.Method == "put" && strings.Contains(c.Name, "/topics/") {
					return storetest.Fail
				}
				return storetest.None
			}))
			mustAppend(n.t, n.p(), "later")
			n.write(uploads)
			rounds(2)
			n.stop()
			n.store.fault.Store(nil)
			key := n.store.segments(n.Image())[2+uploads]
			data := testkit.Must(n.store.Get(n.t.Context(), key, 1<<20))
			testkit.Check(n.t, n.store.Put(n.t.Context(), key, data[:len(data)-1]))
			n.restart(earlier, n.store.faulty())
			n.resolve(tier.Reattach, "can't explain 1 object")
			n.wantObjectsKept([]string{key})
			testkit.Check(n.t, n.store.Put(n.t.Context(), key, data))
			n.resolve(tier.Reattach)
		})
	}
}

func TestTiering_reattaching_resumes_no_retention_that_a_corrupt_description_may_have_raised(t *testing.T) {
	withTieredNode(t, []string{"retention.ms", "60000"}, func(n *tieredNode) {
		n.write(2)
		rounds(2)
		earlier := n.snapshot()
		n.set("retention.ms", "-1")
		rounds(100)
		n.stop()
		dir := n.Image().RemoteStoreID() + "/topics"
		description := dir + "/" + testkit.Must(n.store.List(n.t.Context(), dir))[0].Name
		n.flipBit(description)
		keys := n.store.segments(n.Image())
		n.restart(earlier, n.store.faulty())
		n.resolve(tier.Reattach, "may have had a longer retention", path.Base(description))
		n.wantObjectsKept(keys)
		n.loseObject(description)
		n.resolve(tier.Reattach, "would delete offsets 0 to", "--drop-expired")
		n.wantObjectsKept(keys)
		n.resolve(tier.ReattachAndExpire)
	})
}

func TestTiering_a_corrupt_block_does_not_make_other_records_garbage(t *testing.T) {
	withBothCopies(t, func(n *tieredNode, _ string) {
		earlier := n.snapshot()
		mustAppend(n.t, n.p(), "lost")
		n.write(1)
		rounds(2)
		n.stop()
		testkit.Check(n.t, tier.RemoveAll(n.t.Context(), &n.store.Memory, n.Image().RemoteStoreID()+"/claims"))
		key := n.store.segments(n.Image())[3]
		n.flipBit(key)
		n.restart(earlier, n.store.faulty())
		n.write(2)
		n.wantObjectsKept([]string{key})
	})
}

func TestTiering_reattaching_hides_no_object_behind_a_compacted_log(t *testing.T) {
	for _, compacted := range []bool{false, true} {
		withBothCopies(t, func(n *tieredNode, _ string) {
			topic := metadata.ConfigResource{Type: metadata.ResourceTopic, Name: "u"}
			n.create("u", 1)
			n.configure(topic, "min.compaction.lag.ms", "86400000")
			n.configure(topic, "cleanup.policy", "compact")
			for range 3 {
				b := batch.NewBuilder().Append(n.WallMillis(), []byte("key"), []byte("value")).Build()
				testkit.Must(n.partition("u", 0).Append(replica.AppendRequest{Batch: batchtest.Parse(b), Acks: -1}))
			}
			testkit.Check(n.t, n.RollTopic("u"))
			earlier := n.snapshot()
			n.configure(topic, "cleanup.policy", "delete")
			n.configure(topic, metadata.RemoteStorageEnable, "true")
			rounds(2)
			n.stop()
			n.restart(earlier, n.store.faulty())
			testkit.Must(n.partition("u", 0).Log())
			problems := []string{"this cluster doesn't use 1 object"} // it has uploaded the same records again
			if compacted {
				n.configure(topic, "min.compaction.lag.ms", "0")
				testkit.Must(n.CompactTopic(n.t.Context(), "u"))
				problems = []string{"its log has other records"}
			}
			n.resolve(tier.Reattach, "once cleanup.policy is delete")
			rounds(3)
			n.resolve(tier.Reattach, problems...)
		})
	}
}

func TestTiering_a_reused_epoch_is_no_duplicate_of_a_reattached_transaction(t *testing.T) {
	withBothCopies(t, func(n *tieredNode, _ string) {
		earlier := n.snapshot()
		n.uploadTransaction(batch.ControlCommit)
		n.restart(earlier, n.store.faulty())
		n.resolve(tier.Reattach)
		_, err := n.p().Append(replica.AppendRequest{Batch: producerBatch(0, true), Acks: -1})
		expect.ErrorIs(n.t, "append with the epoch and sequence of the reattached transaction", err,
			storage.ErrOutOfOrderSequence)
	})
}

func TestTiering_reattaching_fails_if_a_corrupt_older_object_keeps_the_partition_offline(t *testing.T) {
	withBothCopies(t, func(n *tieredNode, key string) {
		earlier := n.snapshot()
		n.write(2)
		testkit.Check(n.t, n.RollTopic("t"))
		rounds(2)
		n.stop()
		n.flipBit(key)
		n.restart(earlier, n.store.faulty())
		n.resolve(tier.Reattach, "The partition is offline", "kbroker tier accept-loss")
		n.resolve(tier.AcceptLoss)
		n.want(0, 12, 12)
	})
}

func TestTiering_a_deletion_after_a_rollback_does_not_take_the_unexplained_objects(t *testing.T) {
	for problem, remove := range map[string]func(n *tieredNode){
		"may have other records": func(n *tieredNode) {
			n.write(4)
			testkit.Must(n.p().DeleteRecords(n.p().HighWatermark()))
		},
		"records that it never had": func(n *tieredNode) {
			n.do(metadata.DeleteTopics{Topics: []metadata.TopicRef{{Name: new("t")}}})
		},
	} {
		withBothCopies(t, func(n *tieredNode, _ string) {
			earlier := n.snapshot()
			mustAppend(n.t, n.p(), "lost")
			n.write(2)
			rounds(5)
			keys := n.store.segments(n.Image())
			n.restart(earlier, n.store.faulty())
			rounds(2)
			remove(n)
			n.resolve(tier.Reattach, problem, "--drop-expired")
			n.wantObjectsKept(keys)
		})
	}
}

func TestTiering_a_check_replaces_a_description_with_earlier_configs(t *testing.T) {
	withBothCopies(t, func(n *tieredNode, _ string) {
		ctx, dir := n.t.Context(), n.Image().RemoteStoreID()+"/topics"
		key := func() string { return dir + "/" + testkit.Must(n.store.List(ctx, dir))[0].Name }
		oldKey := key()
		old := testkit.Must(n.store.Get(ctx, oldKey, 1<<20))
		n.set("retention.ms", "987654321")
		rounds(5)
		n.loseObject(key())
		testkit.Check(n.t, n.store.Put(ctx, oldKey, old))
		n.resolve(tier.Check)
		if got := string(testkit.Must(n.store.Get(ctx, key(), 1<<20))); !strings.Contains(got, "987654321") {
			n.t.Errorf("description after the check: got %s, want one with retention.ms 987654321", got)
		}
	})
}

func TestTiering_reattaching_without_a_foreign_claim_expires_nothing(t *testing.T) {
	withTieredNode(t, []string{"retention.ms", "60000"}, func(n *tieredNode) {
		n.write(2)
		rounds(2)
		earlier := n.snapshot()
		n.write(3)
		rounds(3)
		n.stop()
		keys, claims := n.store.segments(n.Image()), n.Image().RemoteStoreID()+"/claims"
		for _, o := range testkit.Must(n.store.List(n.t.Context(), claims)) {
			n.loseObject(claims + "/" + o.Name)
		}
		n.restart(earlier, n.store.faulty())
		n.wantObjectsKept(keys)
		n.resolve(tier.Reattach, "would delete offsets 0 to", "--drop-expired")
		n.restart(n.kill(), n.store.faulty())
		n.wantObjectsKept(keys)
		n.wantStatus(tier.ErrDeletionsHeld)
		n.resolve(tier.Check, "are suspended")
		n.set("retention.ms", "-1")
		n.resolve(tier.Reattach)
		n.wantStatus(nil)
		n.wantObjectsKept(keys)
	})
}

package cluster

import (
	"slices"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/metadata/metadatatest"
	"github.com/kbroker/kbroker/cluster/tier"
	"github.com/kbroker/kbroker/internal/objectstore/storetest"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/vfs"
)

// startCopy starts another node on the same objects. The store's faults don't apply to it.
func (n *tieredNode) startCopy(fs vfs.FS) *tieredNode {
	other := &tieredNode{store: n.store, testNode: n.testNode}
	other.restart(fs, &n.store.Memory)
	return other
}

func TestTiering_a_copy_waits_for_a_slower_original_even_after_a_restart(t *testing.T) {
	withBothCopies(t, func(n *tieredNode, key string) {
		n.testNode = runNode(n.t, n.kill(), withStore(n.t, n.store.faulty()), func(c *Config) {
			c.Static = metadatatest.Static(n.t, "remote.log.storage.system.enable", "true")
		})
		rounds(2)
		clone := n.startCopy(n.snapshot())
		testkit.Must(clone.p().DeleteRecords(6))
		rounds(10)
		clone.restart(clone.kill(), n.store.faulty())
		n.wantObjectsKept([]string{key})
		clone.wantRejected(tier.Discard, "another cluster is running")
	})
}

func TestTiering_a_copy_deletes_nothing_if_an_idle_original_ran_on_and_is_cut_off(t *testing.T) {
	withBothCopies(t, func(n *tieredNode, key string) {
		rounds(5)
		earlier := n.snapshot()
		rounds(2)
		n.store.fault.Store(new(func(storetest.Call) storetest.Fault { return storetest.Fail }))
		clone := n.startCopy(earlier)
		testkit.Must(clone.p().DeleteRecords(6))
		n.wantObjectsKept([]string{key})
		clone.wantStatus(tier.ErrSharedStore)
	})
}

func TestTiering_objects_that_return_after_a_rollback_of_the_store_are_kept(t *testing.T) {
	withBothCopies(t, func(n *tieredNode, _ string) {
		ctx := n.t.Context()
		storeID := n.Image().RemoteStoreID()
		earlier := n.snapshot()
		mustAppend(n.t, n.p(), "lost")
		n.write(1)
		rounds(2)
		key := n.store.segments(n.Image())[3]
		lost := testkit.Must(n.store.Get(ctx, key, 1<<20))
		n.stop()
		n.loseObject(key)
		testkit.Check(n.t, tier.RemoveAll(ctx, &n.store.Memory, storeID+"/claims"))
		n.restart(earlier, n.store.faulty())
		n.write(2)
		rounds(5)

		testkit.Check(n.t, n.store.Put(ctx, key, lost))
		n.wantObjectsKept([]string{key})
		n.wantStatus(tier.ErrUnexplained)
		n.resolve(tier.Reattach, "other records than the log's", key)
		losses := testkit.Must(tier.Recover(ctx, &n.store.Memory, storeID, nil)).Topics[0].Logs[0].Losses
		if len(losses) != 1 || !strings.Contains(losses[0], key) {
			n.t.Errorf("losses that a restore reports: got %q, want one that names %s", losses, key)
		}
		n.resolve(tier.Discard)
		rounds(10)
		n.wantStatus(nil)
		n.wantNoGarbage()
	})
}

func TestTiering_an_object_that_returns_after_its_rival_has_expired_is_kept(t *testing.T) {
	withBothCopies(t, func(n *tieredNode, _ string) {
		earlier := n.snapshot()
		mustAppend(n.t, n.p(), "lost", "lost")
		n.write(1)
		rounds(4)
		key := n.store.segments(n.Image())[3]
		lost := testkit.Must(n.store.Get(n.t.Context(), key, 1<<20))
		n.stop()
		n.loseObject(key)
		n.restart(earlier, n.store.faulty())
		n.resolve(tier.Reattach, "offsets 6 to 9 were uploaded, but their objects are missing")
		n.resolve(tier.Discard)
		n.write(1)
		rounds(5)
		testkit.Must(n.p().DeleteRecords(8))

		testkit.Check(n.t, n.store.Put(n.t.Context(), key, lost))
		n.wantObjectsKept([]string{key}) // there is nothing to compare it with yet
		n.write(2)
		n.wantObjectsKept([]string{key})
		n.wantStatus(tier.ErrUnexplained)
		n.resolve(tier.Discard)
		rounds(10)
		n.wantNoGarbage()
	})
}

func TestTiering_an_object_with_the_next_version_is_compared_although_its_offsets_have_left_the_disk(t *testing.T) {
	withTieredNode(t, evictAtOnce, func(n *tieredNode) {
		n.write(2)
		rounds(2)
		earlier := n.snapshot()
		for range 3 { // a segment for each record, so that this history uses more versions for the same offsets
			testkit.Check(n.t, n.RollTopic("t"))
			mustAppend(n.t, n.p(), "lost")
		}
		rounds(4)
		keys := n.store.segments(n.Image())
		key := keys[3]
		lost := testkit.Must(n.store.Get(n.t.Context(), key, 1<<20))
		n.stop()
		for _, later := range keys[1:] {
			n.loseObject(later)
		}
		testkit.Check(n.t, tier.RemoveAll(n.t.Context(), &n.store.Memory, n.Image().RemoteStoreID()+"/claims"))
		n.restart(earlier, n.store.faulty())
		n.write(2)
		rounds(5)
		n.want(0, 6, 6)

		testkit.Check(n.t, n.store.Put(n.t.Context(), key, lost))
		n.resolve(tier.Check, "t-0: the metadata can't explain 1 object")
		n.resolve(tier.Discard)
		rounds(10)
		n.wantNoGarbage()
	})
}

func TestTiering_a_deleted_topic_keeps_its_tombstone_until_the_take_over(t *testing.T) {
	withTieredNode(t, nil, func(n *tieredNode) {
		rounds(2)
		dir := metadata.TopicDir(metadata.TopicID{1})
		adoption := tier.RecordAdoption(n.Image())
		adoption.New = `{"` + tier.NewStoreID() + "/" + dir + `/0": [{"Start": 0, "End": 2}]}`
		testkit.Must(n.Do(n.t.Context(), adoption))
		testkit.Must(n.Do(n.t.Context(), metadata.ChangeTombstones{Add: []string{dir}}))
		for _, want := range []bool{true, false} {
			rounds(twoListings)
			expect.RequireEqual(n.t, "whether the topic has a tombstone", n.Image().HasTombstone(dir), want)
			n.resolve(tier.TakeOver)
		}
	})
}

func TestTiering_a_replica_that_moves_while_its_broker_is_fenced_is_kept(t *testing.T) {
	withBothCopies(t, func(n *tieredNode, _ string) {
		self := *n.Image().Broker(1)
		self.Fenced = true
		n.do(metadatatest.Records(metadata.BrokerRecord{BrokerInfo: self}))
		n.info("t", 0, func(p *metadata.PartitionInfo) { p.Replicas, p.ISR, p.Leader = []int32{2}, []int32{2}, 2 })
		rounds(twoListings)
		isStray := func(name string) bool { return strings.HasPrefix(name, "t-0.") }
		if !slices.ContainsFunc(strayDirs(n.fs), isStray) {
			n.t.Errorf("entries of the data directory: got %q, want a stray directory of t-0", dirNames(n.fs))
		}
	})
}

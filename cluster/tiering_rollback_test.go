package cluster

import (
	"errors"
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/cluster/tier"
	"github.com/kbroker/kbroker/internal/objectstore/storetest"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/vfs"
)

func TestTiering_a_rolled_back_broker_keeps_and_reattaches_later_objects(t *testing.T) {
	withTieredNode(t, evictAtOnce, func(n *tieredNode) {
		n.write(2)
		rounds(2)
		earlier := n.snapshot()
		n.write(3)
		testkit.Check(n.t, n.RollTopic("t"))
		n.create("later", 2)
		later := metadata.ConfigResource{Type: metadata.ResourceTopic, Name: "later"}
		n.configure(later, metadata.RemoteStorageEnable, "true")
		n.configure(later, "retention.ms", "-1")
		mustAppend(n.t, n.partition("later", 1), "a", "b")
		testkit.Check(n.t, n.RollTopic("later"))
		rounds(3)
		keys := n.store.segments(n.Image())
		n.stop()

		n.restart(earlier, n.store.faulty())
		testkit.Must(n.p().DeleteRecords(2))
		n.wantObjectsKept(keys)
		n.wantStatus(tier.ErrSharedStore)
		n.resolve(tier.Check, "later-1: the metadata can't explain 1 object", "t-0: the metadata can't explain 4 objects")
		n.resolve(tier.Reattach, "covers 1 object among offsets 0 to 1")
		n.resolve(tier.ReattachAndExpire)
		n.wantStatus(nil)
		n.want(2, 10, 10)
		expect.Equal(n.t, "records of the later topic", readBothTiers(n.t, n.partition("later", 1), 0), []string{"a", "b"})
		expect.Equal(n.t, "retention.ms of the later topic", n.Image().Configs(later)["retention.ms"], "-1")

		n.write(2)
		rounds(10)
		n.want(2, 12, 12)
		expect.Equal(n.t, "segments in the store once deletions have resumed", len(n.store.segments(n.Image())),
			n.Image().NumRemoteSegments())
	})
}

// The retention of a rolled-back broker may be one that was raised later.
func TestTiering_retention_waits_while_deletions_are_suspended(t *testing.T) {
	withTieredNode(t, evictAtOnce, func(n *tieredNode) {
		n.write(2)
		rounds(2)
		earlier := n.snapshot()
		n.write(3)
		rounds(2)
		n.stop()

		n.restart(earlier, n.store.faulty())
		rounds(2)
		n.configure(metadata.ConfigResource{Type: metadata.ResourceTopic, Name: "t"}, "retention.bytes", "1")
		rounds(10)
		expect.Equal(n.t, "start of the remote log", n.remote().Start, 0)
	})
}

func TestTiering_reattaching_keeps_the_longer_retention(t *testing.T) {
	for _, c := range []struct{ lost, current string }{{"100000", "-1"}, {"-1", "100000"}, {"100000", "200000"}} {
		withTieredNode(t, append([]string{"retention.bytes", "100000"}, evictAtOnce...), func(n *tieredNode) {
			n.write(2)
			rounds(2)
			earlier := n.snapshot()
			n.set("retention.bytes", c.lost)
			n.write(3)
			rounds(2)
			n.stop()

			n.restart(earlier, n.store.faulty())
			n.set("retention.bytes", c.current)
			rounds(2)
			n.resolve(tier.Reattach)
			want := c.current
			if c.lost == "-1" {
				want = c.lost
			}
			got := n.Image().Configs(metadata.ConfigResource{Type: metadata.ResourceTopic, Name: "t"})["retention.bytes"]
			expect.Equal(n.t, fmt.Sprintf("retention.bytes after reattaching (%+v)", c), got, want)
		})
	}
}

// Until the store responds, a broker can't know whether it was rolled back.
func TestTiering_retention_waits_for_the_first_response_of_the_store(t *testing.T) {
	withTieredNode(t, evictAtOnce, func(n *tieredNode) {
		n.write(2)
		rounds(2)
		earlier := n.snapshot()
		n.stop()

		n.store.fault.Store(new(func(storetest.Call) storetest.Fault { return storetest.Fail }))
		n.restart(earlier, n.store.faulty())
		n.configure(metadata.ConfigResource{Type: metadata.ResourceTopic, Name: "t"}, "retention.bytes", "1")
		rounds(10)
		expect.Equal(n.t, "start of the remote log while the store is down", n.remote().Start, 0)

		n.store.fault.Store(nil)
		rounds(10)
		if n.remote().Start == 0 {
			n.t.Error("start of the remote log once the store responds: got 0, want retention to have advanced it")
		}
	})
}

// withEarlierMetadata returns the current file system with the metadata log of an earlier one.
func (n *tieredNode) withEarlierMetadata(earlier *vfs.Mem) vfs.FS {
	return n.replaceMetadata(n.kill(), earlier)
}

// replaceMetadata gives fs the metadata log of another file system, and returns it.
func (n *tieredNode) replaceMetadata(fs, other vfs.FS) vfs.FS {
	n.t.Helper()
	const dir = "/data/__cluster_metadata-0"
	testkit.Check(n.t, errors.Join(fs.RemoveAll(dir), vfs.MakeDurableDir(fs, dir)))
	for _, e := range testkit.Must(other.ReadDir(dir)) {
		name := dir + "/" + e.Name()
		testkit.Check(n.t, vfs.WriteFile(fs, name, testkit.Must(vfs.ReadFile(other, name, 1<<30)), true))
	}
	return fs
}

func TestTiering_a_truncated_metadata_log_loses_no_records(t *testing.T) {
	for _, c := range []struct{ before, after int }{{3, 4}, {3, 1}, {1, 4}} {
		withTieredNode(t, evictAtOnce, func(n *tieredNode) {
			n.write(c.before)
			rounds(2)
			earlier := n.snapshot()
			n.write(c.after)
			rounds(2)
			keys, end := n.store.segments(n.Image()), n.remote().End

			n.restart(n.withEarlierMetadata(earlier), n.store.faulty())
			// Without the claims, nothing but the objects shows the rollback.
			testkit.Check(n.t, tier.RemoveAll(n.t.Context(), &n.store.Memory, n.Image().RemoteStoreID()+"/claims"))
			n.write(2)
			n.wantObjectsKept(keys)
			n.wantStatus(tier.ErrUnexplained)
			_, err := n.p().ReadWait(n.t.Context(), replica.ReadRequest{Offset: n.remote().End, MaxBytes: 1000,
				CurrentLeaderEpoch: -1, LastFetchedEpoch: -1})
			if !n.remote().Empty() {
				expect.ErrorIs(n.t, fmt.Sprintf("read of offsets that the metadata has lost (%+v)", c), err,
					replica.ErrRemoteUnavailable)
			}

			n.resolve(tier.AcceptLoss, "no loss was accepted")
			n.resolve(tier.Reattach)
			rounds(3)
			n.wantStatus(nil)
			n.want(0, end+4, end+4)
			n.wantNoGarbage()
		})
	}
}

func TestTiering_reattaching_never_replaces_records_written_after_a_rollback(t *testing.T) {
	withTieredNode(t, evictAtOnce, func(n *tieredNode) {
		n.write(2)
		rounds(2)
		earlier, written := n.snapshot(), len(n.written)
		n.write(3)
		rounds(2)
		keys := n.store.segments(n.Image())
		n.stop()
		n.restart(earlier, n.store.faulty())
		n.written = append(n.written[:written], "other")
		mustAppend(n.t, n.p(), "other")
		n.resolve(tier.Reattach, "its log has other records")
		n.write(1)
		n.wantObjectsKept(keys)
		n.want(0, 2, 2)

		n.resolve(tier.Discard)
		synctest.Wait() // Recover fails if the node replaces a description while it reads
		found := testkit.Must(tier.Recover(n.t.Context(), &n.store.Memory, n.Image().RemoteStoreID(), nil))
		if end := found.Topics[0].Logs[0].End; end > 5 {
			n.t.Errorf("end of the log that the store describes after the discard: got %d, want at most 5", end)
		}
		rounds(10)
		n.wantStatus(nil)
		n.want(0, 5, 5)
		n.wantNoGarbage()
	})
}

func TestTiering_discarded_objects_stay_discarded_if_the_log_start_moves_before_their_deletion(t *testing.T) {
	withTieredNode(t, evictAtOnce, func(n *tieredNode) {
		n.write(2)
		rounds(2)
		earlier := n.snapshot()
		n.write(3)
		rounds(2)
		n.stop()

		n.restart(earlier, n.store.faulty())
		n.store.failSegments("delete", storetest.Fail)
		n.resolve(tier.Discard)
		n.write(1)
		rounds(10)
		testkit.Must(n.p().DeleteRecords(4))
		n.stop() // the next process knows the garbage only from a listing

		n.store.fault.Store(nil)
		n.restart(n.snapshot(), n.store.faulty())
		rounds(10)
		n.wantStatus(nil)
		n.wantNoGarbage()
	})
}

func TestTiering_discarding_spares_the_objects_of_a_cluster_that_is_running(t *testing.T) {
	withTieredNode(t, evictAtOnce, func(n *tieredNode) {
		n.write(2)
		rounds(2)
		clone, earlier := &tieredNode{store: n.store, testNode: n.testNode}, n.snapshot()
		n.write(2)
		rounds(2)
		clone.restart(earlier, n.store.faulty())
		rounds(5)
		clone.wantRejected(tier.Discard, "another cluster is running")
		n.wantObjectsKept(n.store.segments(n.Image()))
		clone.wantStatus(tier.ErrSharedStore)
	})
}

func TestTiering_stray_files_are_no_sign_of_another_cluster(t *testing.T) {
	withTieredNode(t, evictAtOnce, func(n *tieredNode) {
		n.write(3)
		rounds(2)
		id := n.Image().RemoteStoreID()
		for _, dir := range []string{id, id + "/claims", id + "/topics", metadata.RemoteDir(id, n.p().TopicID(), 0)} {
			for _, name := range []string{".DS_Store", "Thumbs.db"} {
				testkit.Check(n.t, n.store.Put(n.t.Context(), dir+"/"+name, []byte("x")))
			}
		}
		n.restart(n.kill(), n.store.faulty())
		testkit.Must(n.p().DeleteRecords(2))
		rounds(10)
		n.wantStatus(nil)
		n.wantNoGarbage()
	})
}

func TestTiering_two_topics_of_one_name_are_restored_by_their_directories(t *testing.T) {
	withTieredNode(t, evictAtOnce, func(n *tieredNode) {
		n.write(2)
		rounds(2)
		earlier := n.snapshot()
		fill := func() metadata.TopicID {
			n.create("n", 1)
			n.configure(metadata.ConfigResource{Type: metadata.ResourceTopic, Name: "n"}, metadata.RemoteStorageEnable, "true")
			mustAppend(n.t, n.partition("n", 0), "a")
			testkit.Check(n.t, n.RollTopic("n"))
			rounds(3)
			return n.Image().Topic("n").ID
		}
		lost := fill()
		n.stop()
		n.restart(earlier, n.store.faulty())
		for _, id := range []metadata.TopicID{lost, fill()} {
			only := []string{metadata.TopicDir(id)}
			found := testkit.Must(tier.Recover(n.t.Context(), n.store.faulty(), n.Image().RemoteStoreID(), only))
			expect.RequireEqual(n.t, "topics that a restore finds for "+only[0], len(found.Topics), 1)
			expect.Equal(n.t, "topic ID that a restore finds", found.Topics[0].ID, id)
			expect.Equal(n.t, "losses that a restore finds for "+only[0], found.Losses, nil, cmpopts.EquateEmpty())
		}
	})
}

func TestTiering_reattaching_keeps_records_that_a_copy_has_only_expired(t *testing.T) {
	withTieredNode(t, append([]string{"file.delete.delay.ms", "86400000"}, evictAtOnce...), func(n *tieredNode) {
		n.write(2)
		rounds(2)
		earlier := n.snapshot()
		testkit.Must(n.p().DeleteRecords(2))
		rounds(2)
		n.stop()
		n.restart(earlier, n.store.faulty())
		rounds(2)
		n.resolve(tier.Reattach)
		n.want(0, 2, 2)
	})
}

func TestTiering_uploads_after_a_rollback_are_restorable_although_the_topic_was_deleted_later(t *testing.T) {
	for _, uploaded := range []int{0, 2} {
		withTieredNode(t, append([]string{"file.delete.delay.ms", "86400000"}, evictAtOnce...), func(n *tieredNode) {
			n.write(uploaded)
			rounds(2)
			earlier := n.snapshot()
			for i := range 40 {
				n.set("retention.ms", fmt.Sprint(1_000_000_000+i))
			}
			n.remove("t")
			rounds(2)
			n.stop()

			n.restart(earlier, n.store.faulty())
			rounds(2)
			n.write(3)
			rounds(3)

			found := testkit.Must(tier.Recover(n.t.Context(), n.store.faulty(), n.Image().RemoteStoreID(), nil))
			when := fmt.Sprintf(" (%d segments before the rollback)", uploaded)
			expect.RequireEqual(n.t, "topics that a restore finds"+when, len(found.Topics), 1)
			expect.Equal(n.t, "segments that a restore finds"+when, len(found.Topics[0].Logs[0].Segments),
				len(n.remote().Segments))
		})
	}
}

func TestTiering_reattaching_keeps_what_a_rollback_has_brought_back(t *testing.T) {
	withBothCopies(t, func(n *tieredNode, _ string) {
		earlier := n.snapshot()
		testkit.Must(n.p().DeleteRecords(4))
		rounds(10)
		n.stop()
		n.restart(earlier, n.store.faulty())
		rounds(2)
		_, _ = n.tier.Resolve(n.t.Context(), tier.Reattach) // it reports the missing objects
		n.resolve(tier.AcceptLoss)
		rounds(10)
		expect.Equal(n.t, "records", readBothTiers(n.t, n.p(), 0), n.written)
	})
}

func TestTiering_reattaching_rejects_another_outcome_of_a_transaction(t *testing.T) {
	outcomes := []batch.ControlType{batch.ControlAbort, batch.ControlCommit}
	for _, stored := range outcomes {
		for _, local := range outcomes {
			withBothCopies(t, func(n *tieredNode, _ string) {
				testkit.Must(n.p().Append(replica.AppendRequest{Batch: producerBatch(0, true), Acks: -1}))
				testkit.Check(n.t, n.RollTopic("t"))
				earlier := n.snapshot()
				n.endTransaction(stored)
				n.stop()
				n.restart(earlier, n.store.faulty())
				n.endTransaction(local)
				if stored == local { // the records were uploaded again
					n.resolve(tier.Reattach, "doesn't use 1 object")
				} else {
					n.resolve(tier.Reattach, "other transaction outcomes")
				}
			})
		}
	}
}

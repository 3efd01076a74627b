package cluster

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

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

// twoListings is longer than two listings of the store and the default file.delete.delay.ms.
const twoListings = 320

func (n *tieredNode) snapshot() *vfs.Mem { return n.fs.(*vfs.Mem).Clone() }

func (n *tieredNode) wantStatus(want ...error) {
	n.t.Helper()
	got := n.status().Err
	if !slices.ContainsFunc(want, func(err error) bool { return errors.Is(got, err) }) {
		n.t.Fatalf("the status is %v, want one of %v", got, want)
	}
}

// resolve applies an operator's decision, and checks that the remaining problems contain the given texts.
func (n *tieredNode) resolve(action tier.Action, problems ...string) {
	n.t.Helper()
	report := testkit.Must(n.ResolveTier(n.t.Context(), action))
	all := strings.Join(report.Problems, "\n")
	if len(problems) == 0 && all != "" ||
		slices.ContainsFunc(problems, func(p string) bool { return !strings.Contains(all, p) }) {
		n.t.Fatalf("%s has done %q, and leaves the problems %q; want %q", action, report.Done, report.Problems, problems)
	}
}

// wantObjectsKept checks that the store still has these objects much later.
func (n *tieredNode) wantObjectsKept(keys []string) {
	n.t.Helper()
	rounds(twoListings)
	stored := n.store.segments(n.Image())
	for _, key := range keys {
		if !slices.Contains(stored, key) {
			n.t.Fatalf("%s was deleted", key)
		}
	}
}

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
		n.resolve(tier.Reattach)
		n.wantStatus(nil)
		n.want(2, 10, 10)
		if got := readBothTiers(n.t, n.partition("later", 1), 0); !slices.Equal(got, []string{"a", "b"}) ||
			n.Image().Configs(later)["retention.ms"] != "-1" {
			n.t.Errorf("the later topic has %q and the configs %v", got, n.Image().Configs(later))
		}
		n.write(2)
		rounds(10)
		n.want(2, 12, 12)
		if len(n.store.segments(n.Image())) != n.Image().NumRemoteSegments() {
			n.t.Errorf("deletions have not resumed: %q", n.store.segments(n.Image()))
		}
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
		if start := n.remote().Start; start != 0 {
			n.t.Errorf("the log starts at %d", start)
		}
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
			if got != want {
				n.t.Errorf("%+v: retention.bytes is %s", c, got)
			}
		})
	}
}

func TestTiering_a_description_that_vanishes_is_written_again(t *testing.T) {
	for _, notice := range []func(n *tieredNode){
		func(n *tieredNode) { n.resolve(tier.Check) },
		func(*tieredNode) { rounds(125) },
	} {
		withTieredNode(t, evictAtOnce, func(n *tieredNode) {
			n.write(2)
			rounds(5)
			dir := n.Image().RemoteStoreID() + "/topics"
			for _, o := range testkit.Must(n.store.List(n.t.Context(), dir)) {
				testkit.Check(n.t, n.store.Delete(n.t.Context(), dir+"/"+o.Name))
			}
			notice(n)
			found := testkit.Must(tier.Recover(n.t.Context(), n.store.faulty(), n.Image().RemoteStoreID(), nil))
			if len(found.Topics) != 1 {
				n.t.Errorf("a restore finds %+v", found)
			}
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
		if start := n.remote().Start; start != 0 {
			n.t.Errorf("the log starts at %d", start)
		}
		n.store.fault.Store(nil)
		rounds(10)
		if n.remote().Start == 0 {
			n.t.Error("retention has not resumed")
		}
	})
}

// withEarlierMetadata returns the current file system with the metadata log of an earlier one.
func (n *tieredNode) withEarlierMetadata(earlier *vfs.Mem) vfs.FS {
	const dir = "/data/__cluster_metadata-0"
	fs := n.kill()
	testkit.Check(n.t, errors.Join(fs.RemoveAll(dir), vfs.MakeDurableDir(fs, dir)))
	for _, e := range testkit.Must(earlier.ReadDir(dir)) {
		name := dir + "/" + e.Name()
		testkit.Check(n.t, vfs.WriteFile(fs, name, testkit.Must(vfs.ReadFile(earlier, name, 1<<30)), true))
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
			if !n.remote().Empty() && !errors.Is(err, replica.ErrRemoteUnavailable) {
				n.t.Errorf("a read of the offsets that the metadata has lost returns %v", err)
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
		found := testkit.Must(tier.Recover(n.t.Context(), &n.store.Memory, n.Image().RemoteStoreID(), nil))
		if end := found.Topics[0].Logs[0].End; end > 5 {
			n.t.Errorf("the store still describes the discarded records, up to offset %d", end)
		}
		rounds(10)
		n.wantStatus(nil)
		n.want(0, 5, 5)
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
		clone.resolve(tier.Discard)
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

func TestTiering_a_success_that_stored_nothing_is_no_upload(t *testing.T) {
	for name, lies := range map[string]func(storetest.Call) bool{
		"to every request": func(storetest.Call) bool { return true },
		"about uploads":    func(c storetest.Call) bool { return c.Method == "put" && strings.HasSuffix(c.Name, ".segment") },
		"about the marker": func(c storetest.Call) bool { return strings.HasSuffix(c.Name, "/marker") },
	} {
		t.Run(name, func(t *testing.T) {
			withTieredNode(t, evictAtOnce, func(n *tieredNode) {
				n.write(2)
				rounds(2)
				n.store.fault.Store(new(func(c storetest.Call) storetest.Fault {
					if lies(c) {
						return storetest.Ignore
					}
					return storetest.None
				}))
				n.write(2)
				rounds(5)
				if n.remote().End != 2 || n.status().Err == nil {
					n.t.Fatalf("copied up to %d, with the status %v", n.remote().End, n.status().Err)
				}
				n.store.fault.Store(nil)
				rounds(3)
				n.wantStatus(nil)
				n.want(0, 6, 6)
			})
		})
	}
}

func TestTiering_a_bad_store_is_reported_before_the_first_tiered_topic(t *testing.T) {
	for _, fault := range []storetest.Fault{storetest.Fail, storetest.Ignore} {
		synctest.Test(t, func(t *testing.T) {
			n := &tieredNode{store: &testStore{}}
			n.store.fault.Store(new(func(storetest.Call) storetest.Fault { return fault }))
			n.testNode = runNode(t, newMem(), withStore(t, n.store.faulty()))
			synctest.Wait()
			if n.status().Err == nil {
				t.Errorf("a store with fault %d counts as working", fault)
			}
			n.store.fault.Store(nil)
			rounds(2)
			n.wantStatus(nil)
			if n.store.Bytes() > 0 {
				t.Errorf("the check has left %d bytes in the store", n.store.Bytes())
			}
		})
	}
}

func TestTiering_keeps_local_segments_whose_object_is_missing(t *testing.T) {
	withTieredNode(t, []string{"retention.ms", "-1"}, func(n *tieredNode) {
		n.write(4)
		rounds(2)
		testkit.Check(n.t, n.store.Delete(n.t.Context(), n.store.segments(n.Image())[1]))
		rounds(125)
		n.set(evictAtOnce...)
		rounds(2)
		n.want(0, 2, 6)

		n.restart(n.kill(), n.store.faulty())
		n.write(1)
		rounds(5)
		n.wantStatus(tier.ErrIncompleteStore)
		n.want(0, 2, 6)
		n.resolve(tier.Check, "t-0: the store lacks 1 object among offsets 2 to 3")
		held := func() bool { return n.Image().ReplicasHeld(n.p().TopicID(), 0) }
		if rounds(1); !held() {
			n.t.Error("a reassignment could remove the last copy")
		}
		n.resolve(tier.AcceptLoss)
		rounds(3)
		if s := n.status(); s.Err != nil || s.MissingSegments != 0 || held() {
			n.t.Errorf("after the object was replaced: %+v; reassignments wait: %v", s, held())
		}
		n.want(0, 8, 8)
	})
}

func TestTiering_accepting_a_loss_replaces_a_corrupt_object(t *testing.T) {
	withTieredNode(t, []string{"retention.ms", "-1"}, func(n *tieredNode) {
		n.write(4)
		rounds(2)
		key := n.store.segments(n.Image())[1]
		data := slices.Clone(testkit.Must(n.store.Get(n.t.Context(), key, 1<<20)))
		data[100]++
		testkit.Check(n.t, n.store.Put(n.t.Context(), key, data))
		n.resolve(tier.AcceptLoss)
		n.set(evictAtOnce...)
		rounds(2)
		n.want(0, 6, 6)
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
			if len(found.Topics) != 1 || found.Topics[0].ID != id || len(found.Losses) > 0 {
				n.t.Errorf("for %s, a restore finds %+v", only, found)
			}
		}
	})
}

// The object can't be built again without its first record.
func TestTiering_keeps_local_segments_whose_object_cannot_be_replaced(t *testing.T) {
	withTieredNode(t, []string{"retention.ms", "-1"}, func(n *tieredNode) {
		n.write(4)
		rounds(2)
		testkit.Must(n.p().DeleteRecords(1))
		testkit.Check(n.t, n.store.Delete(n.t.Context(), n.store.segments(n.Image())[0]))
		n.resolve(tier.AcceptLoss)
		n.set(evictAtOnce...)
		rounds(12)
		if s := n.status(); s.Err != nil || s.MissingSegments != 1 || n.p().LocalLogStartOffset() != 1 {
			n.t.Errorf("the local log starts at %d: %+v", n.p().LocalLogStartOffset(), s)
		}
		testkit.Must(n.p().DeleteRecords(2))
		rounds(12)
		n.want(2, 6, 6)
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

func TestTiering_a_check_that_misses_an_object_protects_its_local_segment(t *testing.T) {
	withTieredNode(t, []string{"retention.ms", "-1"}, func(n *tieredNode) {
		n.write(4)
		rounds(2)
		testkit.Check(n.t, n.store.Delete(n.t.Context(), n.store.segments(n.Image())[0]))
		n.resolve(tier.Check, "t-0: the store lacks 1 object among offsets 0 to 1")
		n.set(evictAtOnce...)
		rounds(2)
		n.want(0, 0, 6)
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
			if len(found.Topics) != 1 || len(found.Topics[0].Logs[0].Segments) != len(n.remote().Segments) {
				n.t.Errorf("%d objects were uploaded, and a restore finds %+v", len(n.remote().Segments), found)
			}
		})
	}
}

func TestTiering_copies_past_a_gap_only_when_its_loss_is_accepted(t *testing.T) {
	withTieredNode(t, evictAtOnce, func(n *tieredNode) {
		n.write(2)
		rounds(2)
		n.store.failSegments("put", storetest.Fail)
		n.write(2)
		testkit.Check(n.t, n.p().OpenedLog().AdvanceLogStart(4))
		n.store.fault.Store(nil)
		rounds(5)
		n.wantStatus(tier.ErrLeaderLacksRecords)
		n.resolve(tier.Check, "offsets 2 to 3 are neither in the store nor in the leader's log")
		n.resolve(tier.AcceptLoss)
		rounds(3)
		n.wantStatus(nil)
		if got := readBothTiers(n.t, n.p(), 0); !slices.Equal(got, slices.Delete(n.written, 2, 4)) {
			n.t.Errorf("read %d records", len(got))
		}
	})
}

func TestTiering_a_transaction_whose_marker_was_lost_keeps_its_outcome(t *testing.T) {
	for kind, want := range map[batch.ControlType]int{batch.ControlAbort: 1, batch.ControlCommit: 0} {
		withTieredNode(t, evictAtOnce, func(n *tieredNode) {
			testkit.Must(n.p().Append(replica.AppendRequest{Batch: producerBatch(0, true), Acks: -1}))
			testkit.Check(n.t, n.RollTopic("t"))
			marker := batchtest.Parse(batch.EndTxnMarker(n.WallMillis(), 7, 0, kind, 0))
			testkit.Must(n.p().Append(replica.AppendRequest{Batch: marker, Acks: -1, Origin: storage.OriginCoordinator}))
			rounds(2)
			fs := n.kill()
			for _, e := range testkit.Must(fs.ReadDir("/data/t-0")) {
				if e.Name() != "partition.metadata" {
					testkit.Check(n.t, fs.Remove("/data/t-0/"+e.Name()))
				}
			}
			n.restart(fs, n.store.faulty())
			rounds(2)
			mustAppend(n.t, n.p(), "after")
			aborted := testkit.Must(n.p().OpenedLog().AbortedTxns(1, 3))
			if _, end, stable := n.p().Offsets(); end != 3 || stable != 3 || len(aborted) != want {
				n.t.Errorf("marker %d: the log ends at %d, is stable up to %d, and has the aborted transactions %v", kind, end,
					stable, aborted)
			}
		})
	}
}

func copyOfStore(t testing.TB, from objectstore.Store, dir string) *testStore {
	to := &testStore{}
	for _, o := range testkit.Must(from.List(t.Context(), dir)) {
		name := dir + "/" + o.Name
		testkit.Check(t, to.Put(t.Context(), name, testkit.Must(from.Get(t.Context(), name, 1<<20))))
	}
	return to
}

// Broker 11 leads the partition and keeps the old bucket. Broker 12 starts with a copy.
func TestTiering_a_rolling_move_never_splits_the_history(t *testing.T) {
	for _, stale := range []bool{false, true} {
		t.Run(fmt.Sprint("stale copy ", stale), func(t *testing.T) {
			withNet(t, func(t *testing.T, net *testNet) {
				net.controllersBelow(t, 10)
				controller := net.start(t, 1, newMem(), 1)
				registered(t, controller)
				join := func(id int32, store *testStore) *tieredNode {
					net.config = func(c *Config) {
						c.JoinedExisting = true
						withStore(t, store.faulty())(c)
					}
					n := &tieredNode{testNode: net.join(t, controller, id), store: store}
					up(t, n.testNode)
					rounds(3)
					return n
				}
				old := join(11, &testStore{})
				old.do(metadata.CreateTopics{Topics: []metadata.NewTopic{{Name: "t", Partitions: 1, ReplicationFactor: 1,
					Configs: []metadata.ConfigValue{{Key: metadata.RemoteStorageEnable, Value: new("true")}}}}})
				old.write(3)
				rounds(2)
				copied := copyOfStore(t, &old.store.Memory, old.Image().RemoteStoreID())
				if stale {
					old.write(1)
					rounds(2)
				}
				moved, end := join(12, copied), old.remote().End
				old.write(2)
				rounds(5)
				if stale {
					moved.wantStatus(tier.ErrIncompleteStore)
					old.wantStatus(nil)
					end += 4
				} else {
					moved.wantStatus(nil)
					old.wantStatus(tier.ErrWrongStore)
				}
				old.want(0, 0, end)
			})
		})
	}
}

func TestTiering_forgets_a_deleted_topic_once_its_objects_are_gone(t *testing.T) {
	withTieredNode(t, evictAtOnce, func(n *tieredNode) {
		n.write(3)
		rounds(2)
		n.remove("t")
		rounds(400)
		descriptions := testkit.Must(n.store.List(n.t.Context(), n.Image().RemoteStoreID()+"/topics"))
		n.wantStatus(nil)
		if len(n.Image().Tombstones())+len(descriptions) > 0 {
			n.t.Errorf("the tombstones %q and the descriptions %v are left", n.Image().Tombstones(), descriptions)
		}
		n.wantNoGarbage()
	})
}

// replaceContents makes a store have the objects of another one below dir.
func (s *testStore) replaceContents(t testing.TB, from *testStore, dir string) {
	testkit.Check(t, tier.RemoveAll(t.Context(), &s.Memory, dir))
	for _, o := range testkit.Must(from.List(t.Context(), dir)) {
		name := dir + "/" + o.Name
		testkit.Check(t, s.Put(t.Context(), name, testkit.Must(from.Get(t.Context(), name, 1<<20))))
	}
}

// withOlderStore runs a test with a node whose store was just replaced by a copy that lacks offsets 2 to 5 of "t".
// Those are still on disk. complete is what the store had before.
func withOlderStore(t *testing.T, test func(n *tieredNode, complete *testStore), change ...func(*Config)) {
	t.Helper()
	withTieredNode(t, []string{"retention.ms", "-1"}, func(n *tieredNode) {
		for _, name := range []string{"other", "deleted"} {
			n.create(name, 1)
			n.configure(metadata.ConfigResource{Type: metadata.ResourceTopic, Name: name}, metadata.RemoteStorageEnable, "true")
		}
		n.write(2)
		rounds(2)
		id := n.Image().RemoteStoreID()
		older := copyOfStore(n.t, &n.store.Memory, id)
		n.write(2)
		rounds(2)
		mustAppend(n.t, n.partition("deleted", 0), "the latest upload")
		testkit.Check(n.t, n.RollTopic("deleted"))
		rounds(2)
		n.remove("deleted")
		rounds(1)
		complete := copyOfStore(n.t, &n.store.Memory, id)
		n.store.replaceContents(n.t, older, id)
		test(n, complete)
	}, change...)
}

func TestTiering_an_older_copy_of_the_store(t *testing.T) {
	t.Run("fails the status of an idle broker until the objects are back", func(t *testing.T) {
		withOlderStore(t, func(n *tieredNode, complete *testStore) {
			rounds(1)
			n.wantStatus(tier.ErrIncompleteStore)
			n.store.replaceContents(n.t, complete, n.Image().RemoteStoreID())
			n.set(evictAtOnce...)
			rounds(3)
			n.wantStatus(nil)
			n.want(0, 6, 6)
		})
	})
	t.Run("gets no uploads until the loss is accepted", func(t *testing.T) {
		withOlderStore(t, func(n *tieredNode, _ *testStore) {
			mustAppend(n.t, n.partition("other", 0), "a")
			testkit.Check(n.t, n.RollTopic("other"))
			if _, err := n.RetainTopic("other"); !errors.Is(err, tier.ErrIncompleteStore) {
				n.t.Errorf("an upload of another topic returns %v", err)
			}
			n.resolve(tier.Check, "t-0: the store lacks 2 objects among offsets 2 to 5")
			n.resolve(tier.AcceptLoss)
			rounds(2)
			if n.wantStatus(nil); n.Image().Partition("other", 0).Remote.End != 1 {
				n.t.Error("copying has not resumed")
			}
		})
	})
	for name, deleteSegments := range map[string]func(*tieredNode){
		"a round":        func(*tieredNode) { rounds(3) },
		"RetainTopic":    func(n *tieredNode) { testkit.Must(n.RetainTopic("t")) },
		"ApplyRetention": func(n *tieredNode) { n.ApplyRetention(n.t.Context()) },
		"a full disk":    func(n *tieredNode) { n.EvictTiered(n.t.Context()) },
	} {
		t.Run("lets "+name+" delete no local segment", func(t *testing.T) {
			withOlderStore(t, func(n *tieredNode, _ *testStore) {
				n.set(evictAtOnce...)
				deleteSegments(n)
				n.want(0, 0, 6)
			})
		})
	}
}

func TestTiering_uploads_list_no_objects(t *testing.T) {
	withTieredNode(t, evictAtOnce, func(n *tieredNode) {
		n.write(2)
		rounds(2)
		n.store.fault.Store(new(func(c storetest.Call) storetest.Fault {
			if c.Method == "list" && !strings.HasSuffix(c.Name, "/claims") && !strings.HasSuffix(c.Name, "/topics") {
				n.t.Errorf("the broker sends %v", c)
			}
			return storetest.None
		}))
		n.write(10)
		rounds(3)
		n.want(0, 22, 22)
	})
}

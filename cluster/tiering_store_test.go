package cluster

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/tier"
	"github.com/kbroker/kbroker/internal/objectstore"
	"github.com/kbroker/kbroker/internal/objectstore/storetest"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// descriptionChecks are the ways in which a node notices that a topic's description is missing or corrupt.
var descriptionChecks = map[string]func(*tieredNode){
	"a check":   func(n *tieredNode) { n.resolve(tier.Check) },
	"a listing": func(*tieredNode) { rounds(125) },
}

func (n *tieredNode) wantRestorableTopic(after string) {
	n.t.Helper()
	synctest.Wait() // a restore expects a stopped cluster, so the node must not be replacing the description just now
	found := testkit.Must(tier.Recover(n.t.Context(), n.store.faulty(), n.Image().RemoteStoreID(), nil))
	if len(found.Topics) != 1 {
		n.t.Errorf("what a restore finds after %s: got %+v, want one topic", after, found)
	}
}

func TestTiering_a_description_that_vanishes_is_written_again(t *testing.T) {
	for name, notice := range descriptionChecks {
		withTieredNode(t, evictAtOnce, func(n *tieredNode) {
			n.write(2)
			rounds(5)
			dir := n.Image().RemoteStoreID() + "/topics"
			for _, o := range testkit.Must(n.store.List(n.t.Context(), dir)) {
				testkit.Check(n.t, n.store.Delete(n.t.Context(), dir+"/"+o.Name))
			}
			notice(n)
			described := len(testkit.Must(n.store.List(n.t.Context(), dir))) > 0
			expect.Equal(n.t, "there is a description after "+name, described, true)
			n.wantRestorableTopic(name)
		})
	}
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
				expect.RequireEqual(n.t, "end of the remote log while the store lies", n.remote().End, 2)
				if n.status().Err == nil {
					n.t.Fatal("status while the store lies: got no error, want one")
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
				t.Errorf("status of a store with fault %d: got no error, want one", fault)
			}

			n.store.fault.Store(nil)
			rounds(2)
			n.wantStatus(nil)
			expect.Equal(t, "bytes that the check has left in the store", n.store.Bytes(), 0)
		})
	}
}

func copyOfStore(t testing.TB, from objectstore.Store, dir string) *testStore {
	t.Helper()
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
		expect.Equal(n.t, "tombstones", n.Image().Tombstones(), nil, cmpopts.EquateEmpty())
		expect.Equal(n.t, "descriptions", descriptions, nil, cmpopts.EquateEmpty())
		n.wantNoGarbage()
	})
}

// replaceContents makes a store have the objects of another one below dir.
func (s *testStore) replaceContents(t testing.TB, from *testStore, dir string) {
	t.Helper()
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

func TestTiering_an_older_copy_of_the_store_stops_uploads_and_local_deletions(t *testing.T) {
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
			_, err := n.RetainTopic("other")
			expect.ErrorIs(n.t, "upload of another topic", err, tier.ErrIncompleteStore)
			n.resolve(tier.Check, "t-0: the store lacks 2 objects among offsets 2 to 5")

			n.resolve(tier.AcceptLoss)
			rounds(2)
			n.wantStatus(nil)
			expect.Equal(n.t, "end of the other topic's remote log after the loss was accepted",
				n.Image().Partition("other", 0).Remote.End, 1)
		})
	})
	for name, deleteSegments := range map[string]func(*tieredNode){
		"a round":        func(*tieredNode) { rounds(3) },
		"RetainTopic":    func(n *tieredNode) { testkit.Must(n.RetainTopic("t")) },
		"ApplyRetention": func(n *tieredNode) { n.applyRetention(n.t.Context(), everyPartition) },
		"a full disk":    func(n *tieredNode) { n.evictAllTiered(n.t.Context()) },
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
				n.t.Errorf("request during uploads: got %v, want no listing except of claims and topics", c)
			}
			return storetest.None
		}))
		n.write(10)
		rounds(3)
		n.want(0, 22, 22)
	})
}

package cluster

import (
	"strings"
	"sync/atomic"
	"testing"

	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/cluster/tier"
	"github.com/kbroker/kbroker/cluster/tier/object"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/objectstore/storetest"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/vfs"
)

// withBothCopies runs a test with a node that has offsets 0 to 5 on disk and in three objects. key is the second one.
func withBothCopies(t *testing.T, test func(n *tieredNode, key string)) {
	t.Helper()
	withTieredNode(t, []string{"retention.ms", "-1"}, func(n *tieredNode) {
		n.write(4)
		rounds(2)
		test(n, n.store.segments(n.Image())[1])
	})
}

// flipBit corrupts a record in an object. A second call repairs it.
func (n *tieredNode) flipBit(key string) {
	n.t.Helper()
	data := testkit.Must(n.store.Get(n.t.Context(), key, 1<<20))
	data[100] ^= 1
	testkit.Check(n.t, n.store.Put(n.t.Context(), key, data))
}

func (n *tieredNode) loseObject(key string) {
	n.t.Helper()
	testkit.Check(n.t, n.store.Delete(n.t.Context(), key))
}

var objectDamages = map[string]func(*tieredNode, string){
	"corrupt": (*tieredNode).flipBit,
	"missing": (*tieredNode).loseObject,
}

var localDeletions = map[string]func(*tieredNode){
	"local retention": func(n *tieredNode) {
		n.set(evictAtOnce...)
		rounds(2)
	},
	"a full disk": func(n *tieredNode) { n.evictAllTiered(n.t.Context()) },
}

func TestTiering_a_bad_object_keeps_its_local_segment_until_it_is_replaced(t *testing.T) {
	for state, damage := range objectDamages {
		for cause, deleteSegments := range localDeletions {
			t.Run(state+" with "+cause, func(t *testing.T) {
				withBothCopies(t, func(n *tieredNode, key string) {
					damage(n, key)
					deleteSegments(n)
					n.want(0, 2, 6)
					expect.Equal(n.t, "missing segments", n.status().MissingSegments, 1)

					n.resolve(tier.AcceptLoss)
					deleteSegments(n)
					n.want(0, 6, 6)
					expect.Equal(n.t, "missing segments after the replacement", n.status().MissingSegments, 0)
				})
			})
		}
	}
}

func TestTiering_an_object_that_cannot_be_checked_keeps_its_local_segment(t *testing.T) {
	for cause, deleteSegments := range localDeletions {
		t.Run(cause, func(t *testing.T) {
			withBothCopies(t, func(n *tieredNode, key string) {
				n.store.fault.Store(new(func(c storetest.Call) storetest.Fault {
					if c.Name == key {
						return storetest.Fail
					}
					return storetest.None
				}))
				deleteSegments(n)
				n.want(0, 2, 6)
				n.wantStatus(storetest.ErrInjected)
				if _, err := n.ResolveTier(n.t.Context(), tier.Check); err == nil {
					n.t.Error("check while an object can't be read: got no error, want one")
				}

				n.store.fault.Store(nil)
				deleteSegments(n)
				n.wantStatus(nil)
				n.want(0, 6, 6)
			})
		})
	}
}

func TestTiering_an_object_costs_one_request_once_its_segment_is_due(t *testing.T) {
	withBothCopies(t, func(n *tieredNode, key string) {
		var requests atomic.Int32
		n.store.fault.Store(new(func(c storetest.Call) storetest.Fault {
			if c.Name == key {
				requests.Add(1)
			}
			return storetest.None
		}))
		n.set("local.retention.bytes", "900")
		rounds(5)
		n.want(0, 2, 6)
		n.set(evictAtOnce...)
		rounds(5)
		expect.Equal(n.t, "requests for the object", requests.Load(), 1)
	})
}

func TestTiering_a_check_reports_a_corrupt_object_until_it_is_put_back(t *testing.T) {
	withBothCopies(t, func(n *tieredNode, key string) {
		n.evictAllTiered(n.t.Context())
		n.flipBit(key)
		n.resolve(tier.Check, "t-0: the store has corrupt data in 1 object among offsets 2 to 3")
		read := replica.ReadRequest{Offset: 2, MaxBytes: 1000, CurrentLeaderEpoch: -1, LastFetchedEpoch: -1}
		if _, err := n.p().ReadWait(n.t.Context(), read); err == nil {
			n.t.Fatal("read of the corrupt object: got no error, want one")
		}

		n.flipBit(key)
		report := testkit.Must(n.ResolveTier(n.t.Context(), tier.Check))
		expect.RequireEqual(n.t, "problems once the object is intact", report.Problems, nil, cmpopts.EquateEmpty())
		if want := "checked 3 of 3 objects"; !strings.Contains(report.Notes[0], want) {
			n.t.Errorf("first note of the check: got %q, want one that contains %q", report.Notes[0], want)
		}
		reads, _ := n.RemoteReadStats()
		expect.Equal(n.t, "unreadable objects once the object is intact", reads.Unreadable, nil, cmpopts.EquateEmpty())
		expect.Equal(n.t, "missing segments once the object is intact", n.status().MissingSegments, 0)
	})
}

func TestTiering_an_accepted_loss_hides_no_later_one_from_a_check(t *testing.T) {
	withBothCopies(t, func(n *tieredNode, key string) {
		n.loseObject(key)
		n.resolve(tier.AcceptLoss)
		n.evictAllTiered(n.t.Context())
		n.loseObject(n.store.segments(n.Image())[0])
		n.resolve(tier.Check, "t-0: the store lacks 1 object among offsets 0 to 1")
	})
}

func TestTiering_accepting_a_loss_fails_until_the_object_is_replaced(t *testing.T) {
	for state, damage := range objectDamages {
		t.Run(state, func(t *testing.T) {
			withBothCopies(t, func(n *tieredNode, key string) {
				damage(n, key)
				for _, fault := range []storetest.Fault{storetest.Fail, storetest.Ignore} {
					n.store.failSegments("put", fault)
					n.resolve(tier.AcceptLoss, "cannot replace the object with offsets 2 to 3")
				}
				n.store.fault.Store(nil)
				n.resolve(tier.AcceptLoss)
				n.resolve(tier.Check)
			})
		})
	}
}

func TestTiering_the_soft_limit_deletes_no_other_topic_in_place_of_uploaded_segments(t *testing.T) {
	const budget = 8 << 20
	withTieredNode(t, []string{"retention.ms", "-1"}, func(n *tieredNode) {
		n.create("other", 1)
		fill := func(topic string, percent int) {
			for range percent {
				mustAppend(n.t, n.partition(topic, 0), string(make([]byte, budget/100)))
			}
			testkit.Check(n.t, n.RollTopic(topic))
			rounds(2)
		}
		fill(n.p().Name().Topic, 50)
		down := func(storetest.Call) storetest.Fault { return storetest.Fail }
		n.store.fault.Store(&down)
		fill(n.p().Name().Topic, 1) // its upload fails
		fill("other", 15)
		fill("other", 20)
		expect.Equal(n.t, "bytes deleted early", n.DiskStats().EarlyDroppedBytes, 0)
		expect.Equal(n.t, "local log start offset", n.p().LocalLogStartOffset(), 0)
	}, func(c *Config) {
		c.DiskBudget = budget
		c.DiskSoftBytes = budget / 10 * 8
		c.DeletesEarly = true
	})
}

func TestTiering_the_object_of_another_topic_keeps_the_local_segment(t *testing.T) {
	withTieredNode(t, []string{"retention.ms", "-1"}, func(n *tieredNode) {
		n.create("u", 1)
		n.configure(metadata.ConfigResource{Type: metadata.ResourceTopic, Name: "u"}, metadata.RemoteStorageEnable, "true")
		n.write(2)
		for range 2 {
			mustAppend(n.t, n.partition("u", 0), strings.Repeat("u", 100))
		}
		testkit.Check(n.t, n.RollTopic("u"))
		rounds(2)
		key := func(topic string) string {
			img := n.Image()
			return img.Partition(topic, 0).Remote.Segments[0].Key(img.RemoteStoreID(), img.Topic(topic).ID, 0)
		}
		other := testkit.Must(n.store.Get(n.t.Context(), key("u"), 1<<20))
		testkit.Check(n.t, n.store.Put(n.t.Context(), key("t"), other))
		n.set(evictAtOnce...)
		rounds(2)
		n.want(0, 0, 2)
		n.resolve(tier.AcceptLoss)
		rounds(2)
		n.want(0, 2, 2)
	})
}

func TestTiering_accepting_a_loss_gives_up_no_corrupt_object_that_was_never_reported(t *testing.T) {
	withBothCopies(t, func(n *tieredNode, key string) {
		n.evictAllTiered(n.t.Context())
		n.flipBit(key)
		n.resolve(tier.AcceptLoss, "has corrupt data in 1 object")
	})
}

func TestTiering_a_corrupt_description_is_written_again(t *testing.T) {
	for name, notice := range descriptionChecks {
		withBothCopies(t, func(n *tieredNode, _ string) {
			rounds(5)
			dir := n.Image().RemoteStoreID() + "/topics"
			n.flipBit(dir + "/" + testkit.Must(n.store.List(n.t.Context(), dir))[0].Name)
			notice(n)
			n.wantRestorableTopic(name)
		})
	}
}

// A scrub gives up records only if every source responds that it lacks them.
func TestTiering_a_repair_tells_a_lost_object_from_a_failing_store(t *testing.T) {
	for state, damage := range objectDamages {
		t.Run(state, func(t *testing.T) {
			withBothCopies(t, func(n *tieredNode, key string) {
				damage(n, key)
				read := func(end int64) (storage.IntactRecords, error) {
					return n.repairSources(n.p())[0].Read(n.t.Context(), storage.OffsetRange{Start: 2, End: end})
				}
				got, err := read(4)
				expect.ErrorIs(n.t, "repair read of the lost offsets", err, nil)
				if got.Covers.End > got.Covers.Start {
					n.t.Errorf("offsets that a repair read of the lost ones covers: got %v, want none", got.Covers)
				}
				got, err = read(6)
				expect.ErrorIs(n.t, "repair read that includes the next object", err, nil)
				expect.Equal(n.t, "offsets that it covers", got.Covers, storage.OffsetRange{Start: 4, End: 6})

				n.store.fault.Store(new(func(storetest.Call) storetest.Fault { return storetest.Fail }))
				if _, err := read(4); err == nil {
					n.t.Error("repair read while the store is down: got no error, want one")
				}
			})
		})
	}
}

func TestTiering_a_short_replica_keeps_its_part_of_a_corrupt_object(t *testing.T) {
	withBothCopies(t, func(n *tieredNode, _ string) {
		short := n.snapshot()
		mustAppend(n.t, n.p(), "later")
		n.write(1)
		rounds(2)
		key, current := n.store.segments(n.Image())[3], n.snapshot()
		n.flipBit(key)
		n.stop()

		n.restart(n.replaceMetadata(short, current), n.store.faulty())
		rounds(3)
		expect.RequireEqual(n.t, "local log start offset while the object is corrupt", n.p().OpenedLog().LogStartOffset(), 0)

		n.flipBit(key)
		rounds(12)
		expect.ErrorIs(n.t, "Serving once the object is intact", n.p().Serving(), nil)
	})
}

func TestTiering_a_corrupt_object_is_remembered_across_restarts(t *testing.T) {
	for finder, find := range map[string]func(n *tieredNode){
		"a check": func(n *tieredNode) { n.resolve(tier.Check, "corrupt data") },
		"a read": func(n *tieredNode) {
			_, _ = n.p().ReadWait(n.t.Context(),
				replica.ReadRequest{Offset: 2, MaxBytes: 1000, CurrentLeaderEpoch: -1, LastFetchedEpoch: -1})
			rounds(1)
		},
	} {
		withBothCopies(t, func(n *tieredNode, key string) {
			wantAfterRestart := func(want int) {
				n.t.Helper()
				n.restart(n.kill(), n.store.faulty())
				rounds(1)
				expect.RequireEqual(n.t, "missing segments after "+finder+" and a restart", n.status().MissingSegments, want)
			}
			n.evictAllTiered(n.t.Context())
			n.flipBit(key)
			find(n)
			wantAfterRestart(1)
			wantAfterRestart(1)
			n.flipBit(key)
			wantAfterRestart(0)
		})
	}
}

func TestTiering_without_downloads_a_missing_object_still_keeps_its_local_segment(t *testing.T) {
	withBothCopies(t, func(n *tieredNode, key string) {
		n.testNode = runNode(n.t, n.kill(), withStore(n.t, n.store.faulty(), config.RemoteVerifyDownload, "false"))
		n.want(0, 0, 6)
		rounds(2)
		n.loseObject(key)
		n.set(evictAtOnce...)
		rounds(2)
		n.want(0, 2, 6)
	})
}

func TestTiering_a_difference_stays_recorded_until_it_is_solved(t *testing.T) {
	withBothCopies(t, func(n *tieredNode, key string) {
		name := "/data/t-0/" + storage.SegmentFileName(2, storage.FileLog)
		s, intact := n.remote().Segments[1], testkit.Must(n.store.Get(n.t.Context(), key, 1<<20))
		batches := testkit.Must(vfs.ReadFile(n.fs, name, 1<<20))[:s.Bytes]
		h := testkit.Must(batch.ParseHeader(batches))
		copy(batches, batch.NewBuilder().SetBaseOffset(2).SetLeaderEpoch(h.LeaderEpoch).
			Append(h.MaxTimestamp, nil, make([]byte, 100)).Build())
		w := object.NewWriter(nil)
		w.Label(s.Nonce)
		testkit.Check(n.t, w.Append(batches))
		other, _ := w.Finish(nil, testkit.Must(object.ReadState(n.t.Context(), n.store, key, s)))
		testkit.Check(n.t, n.store.Put(n.t.Context(), key, other))

		n.resolve(tier.Check, "different records in 1 object among offsets 2 to 3")
		n.restart(n.kill(), n.store.faulty())
		rounds(25)
		if problem := tier.CheckProblem(n.Image()); !strings.Contains(problem, "different records") {
			n.t.Errorf("recorded problem after a restart: got %q, want one about different records", problem)
		}

		testkit.Check(n.t, n.store.Put(n.t.Context(), key, intact))
		rounds(11)
		expect.Equal(n.t, "recorded problem once the right object is back", tier.CheckProblem(n.Image()), "")
	})
}

func TestTiering_a_later_check_finds_what_the_first_one_did_not_reach(t *testing.T) {
	if testing.Short() {
		t.Skip("it uploads more objects than one check downloads")
	}
	withTieredNode(t, evictAtOnce, func(n *tieredNode) {
		for range 41 {
			n.write(50)
			rounds(1)
		}
		n.flipBit(n.store.segments(n.Image())[2040])
		n.resolve(tier.Check)
		n.restart(n.kill(), n.store.faulty())
		n.resolve(tier.Check, "corrupt data")
	})
}

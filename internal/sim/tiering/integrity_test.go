package tiering_test

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/tier"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func (w *world) firstObject() (key string, s metadata.RemoteSegment) {
	s = w.info(0).Remote.Segments[0]
	return s.Key(w.image().RemoteStoreID(), w.image().Topic(topic).ID, 0), s
}

func (w *world) corruptFirstObject() {
	key, s := w.firstObject()
	data := testkit.Must(w.store.Get(w.t.Context(), key, s.ObjectBytes))
	data[100] ^= 1
	testkit.Check(w.t, w.store.Put(w.t.Context(), key, data))
}

func (w *world) shortenLocalRetention() {
	change := []kadm.AlterConfig{{Name: "local.retention.bytes", Value: new("1")}}
	testkit.Must(w.admin.AlterTopicConfigs(w.t.Context(), change, topic))
	time.Sleep(2 * time.Second)
}

func (w *world) acceptLoss(id int32) {
	w.t.Helper()
	if report := testkit.Must(w.node(id).ResolveTier(w.t.Context(), tier.AcceptLoss)); len(report.Problems) > 0 {
		w.t.Fatalf("broker %d reports %+v", id, report)
	}
}

// wantLastCopy checks that a broker keeps the first records, and reports their object.
func (w *world) wantLastCopy(id int32) {
	w.t.Helper()
	time.Sleep(5 * time.Second)
	status, _ := w.node(id).TierStatus()
	if !slices.Contains(w.info(0).Replicas, id) || w.replica(id, 0).LocalLogStartOffset() > 0 ||
		status.MissingSegments != 1 {
		w.t.Fatalf("broker %d has the status %+v", id, status)
	}
}

func TestCorruptObject_every_replica_keeps_its_records(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1)
		w.move(2, 3)
		values := w.fill(w.client(), "a", 30)
		w.corruptFirstObject()
		w.shortenLocalRetention()
		w.wantLastCopy(2)
		w.wantLastCopy(3)
		w.acceptLoss(3)
		testkit.Await(t, time.Second, "local retention", func() bool {
			return w.replica(2, 0).LocalLogStartOffset() > 0
		})
		w.wantRecords(values)
	})
}

func TestCorruptObject_a_reassignment_keeps_the_last_copy(t *testing.T) {
	for name, before := range map[string][]int32{"a move": {1}, "fewer replicas": {1, 2}} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t, 1)
				w.move(1)
				values := w.fill(w.client(), "a", 30)
				w.move(before...)
				w.corruptFirstObject()
				testkit.Check(t, w.reassign(0, 2))
				w.wantLastCopy(1)
				w.acceptLoss(1)
				w.awaitInSync(0, 2)
				w.wantRecords(values)
			})
		})
	}
}

func TestCorruptObject_a_follower_that_returns_keeps_the_last_copy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1)
		w.move(1, 2)
		values := w.fill(w.client(), "a", 20)
		testkit.Check(t, w.Stop(2))
		values = append(values, w.fill(w.client(), "b", 20)...)
		w.shortenLocalRetention()
		w.corruptFirstObject()
		testkit.Check(t, w.Start(t.Context(), 2))
		w.wantLastCopy(2)
		w.acceptLoss(2)
		w.awaitInSync(0, 1, 2)
		w.wantRecords(values)
	})
}

// An idle follower has to report what it deletes, and one that can't catch up has to report what it keeps.
func TestCorruptObject_a_reassignment_keeps_the_last_copy_on_a_follower(t *testing.T) {
	for name, newLeader := range map[string]bool{"the same leader": false, "a new leader": true} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t, 1)
				w.move(1, 2, 3)
				values := w.fill(w.client(), "a", 20)
				testkit.Check(t, w.Stop(3))
				values = append(values, w.fill(w.client(), "b", 20)...)
				w.shortenLocalRetention()
				w.corruptFirstObject()
				testkit.Check(t, w.Start(t.Context(), 3))
				w.wantLastCopy(3)
				if newLeader {
					leader := int(w.info(0).Leader)
					testkit.Check(t, w.Stop(leader))
					testkit.Check(t, w.Start(t.Context(), leader))
				}
				testkit.Check(t, w.reassign(0, 1, 2))
				w.wantLastCopy(3)
				w.acceptLoss(3)
				w.awaitInSync(0, 1, 2)
				w.wantRecords(values)
			})
		})
	}
}

func TestCorruptObject_a_restart_does_not_release_a_reassignment(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1)
		w.move(1)
		values := w.fill(w.client(), "a", 30)
		w.corruptFirstObject()
		testkit.Check(t, w.reassign(0, 2))
		w.wantLastCopy(1)
		testkit.Check(t, w.Stop(1))
		time.Sleep(5 * time.Second)
		testkit.Check(t, w.Start(t.Context(), 1))
		w.wantLastCopy(1)
		w.acceptLoss(1)
		w.awaitInSync(0, 2)
		w.wantRecords(values)
	})
}

// The follower has no segment that ends where the object does, and so no producer snapshot there.
func TestCorruptObject_its_replacement_keeps_the_producer_state(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1)
		w.move(1)
		w.move(1, 2)
		w.fill(w.client(), "a", 2)
		testkit.Must(w.replica(1, 0).OpenedLog().RollActive(time.Now().UnixMilli(), 0))
		w.fill(w.client(), "b", 20)
		w.corruptFirstObject()
		w.acceptLoss(2)
		key, s := w.firstObject()
		if end, err := tier.ReadRemoteEnd(t.Context(), w.store, key, s); err != nil || end.State.Producers == nil {
			t.Errorf("the state is %+v: %v", end, err)
		}
	})
}

func TestCorruptObject_is_not_given_up_while_another_replica_has_its_records(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1)
		w.move(1)
		values := w.fill(w.client(), "a", 30)
		w.move(1, 2)
		testkit.Check(t, w.Stop(1))
		testkit.Check(t, w.Start(t.Context(), 1))
		w.awaitInSync(0, 1, 2)
		w.corruptFirstObject()
		testkit.Must(w.node(2).ResolveTier(t.Context(), tier.Check))
		time.Sleep(time.Second)
		w.acceptLoss(3)
		w.shortenLocalRetention()
		w.wantRecords(values)
	})
}

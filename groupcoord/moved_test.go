package groupcoord

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kbroker/kbroker/cluster/quorum"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// moved fails over to a new coordinator, which has only the state in the log.
func (w *world) moved() {
	for p := range w.logs {
		w.Runtime().Unload(int32(p))
	}
	for p, l := range w.logs {
		w.Runtime().Load(int32(p), 1, l)
	}
	w.Runtime().AwaitLoads()
}

func fetchAll(w *world, group string) (offsets []int64) {
	r := kmsg.NewPtrOffsetFetchRequest()
	r.Version = 8
	g := kmsg.NewOffsetFetchRequestGroup()
	g.Group = group
	r.Groups = append(r.Groups, g)
	for _, t := range call(w.OffsetFetch, r).Groups[0].Topics {
		for _, p := range t.Partitions {
			offsets = append(offsets, p.Offset)
		}
	}
	return offsets
}

// If a topic was deleted while its offsets weren't loaded anywhere, they must be deleted later. Others stay
// (OFFS-18).
func TestLoad_OFFS_18_topics_deleted_while_unloaded(t *testing.T) {
	w := newWorld(1)
	defer func() { w.Close() }()
	for _, c := range []struct {
		topic  string
		offset int64
	}{{"t", 5}, {"u", 7}} {
		if resp := call(w.OffsetCommit,
			commitRequest("g", c.topic, 0, c.offset)); resp.Topics[0].Partitions[0].ErrorCode != 0 {
			t.Fatal(resp)
		}
	}
	w.Runtime().Unload(0)
	delete(w.topics, "u")
	w.DeletedTopics([]string{"u"}) // no shard is loaded to be notified
	w.moved()
	if got := fetchAll(w, "g"); !slices.Equal(got, []int64{5}) {
		t.Fatalf("offsets %v", got)
	}
	// The offsets do not reappear when a topic with the same name is created.
	w.topics["u"] = 1
	w.moved()
	if got := fetchAll(w, "g"); !slices.Equal(got, []int64{5}) {
		t.Fatalf("offsets %v", got)
	}
}

// Offsets may be imported from another cluster before their topics are. They must survive loads and cleanups until a
// different topic takes the name.
func TestLoad_OFFS_18_keeps_offsets_of_expected_topics(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, w *world) {
		was := topicTable{"later-id": 9}.id("later-id")
		records := batch.NewBuilder()
		for _, o := range []struct {
			topic string
			id    [16]byte
		}{{"gone", [16]byte{}}, {"later", [16]byte{}}, {"later-id", was}, {"later-other", [16]byte{7}}} {
			r := Config{}.offsetRecord("g", o.topic, 0, &offset{offset: 5, leaderEpoch: -1, commitWall: expectedSince,
				expireWall: -1, topicID: o.id})
			records.Append(expectedSince, r.Key, r.Value)
		}
		w.logs[0].Put(records.Build())
		w.moved()
		for range 3 {
			if got := fetchAll(w, "g"); !slices.Equal(got, []int64{5, 5}) {
				t.Fatalf("offsets %v", got)
			}
			time.Sleep(time.Duration(w.cfg.OffsetsRetentionCheckMillis) * time.Millisecond)
			synctest.Wait() // for the cleanup, which is due at the same moment
		}
		w.topics["later"], w.topics["later-id"] = 9, 9 // the topics are created
		w.moved()
		if at, with := w.committed("g", "later", 0), w.committed("g", "later-id", 0); at != 5 || with != 5 {
			t.Errorf("the topics that came are at %d and %d", at, with)
		}
		w.topics["later"], w.topics["later-id"] = 2, 2 // other topics get these names
		for range 2 {
			if at, with := w.committed("g", "later", 0), w.committed("g", "later-id", 0); at != -1 || with != -1 {
				t.Errorf("other topics of these names are at %d and %d", at, with)
			}
			w.moved()
		}
	})
}

// DeletedTopics is called for every metadata change, so it must not wait for a load.
func TestDeletedTopics_does_not_wait_for_loading_shards(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(1)
		defer func() { w.Close() }()
		if resp := call(w.OffsetCommit, commitRequest("g", "u", 0, 7)); resp.Topics[0].Partitions[0].ErrorCode != 0 {
			t.Fatal(resp)
		}
		open := w.logs[0].GateReads()
		w.Runtime().Unload(0)
		w.Runtime().Load(0, 1, w.logs[0])
		delete(w.topics, "u")
		start := time.Now()
		w.DeletedTopics([]string{"u"})
		if waited := time.Since(start); waited != 0 {
			t.Errorf("it waited %v", waited)
		}
		open()
		w.Runtime().AwaitLoads()
		if got := fetchAll(w, "g"); len(got) != 0 {
			t.Fatalf("offsets %v", got)
		}
	})
}

// The coordinator moves while a member waits for the others to join. The member is told to find the new coordinator,
// which has the last generation with an assignment and no later one.
func TestMoved_CGRP_41_CGRP_40_delayed_joins_move_to_the_new_coordinator(t *testing.T) {
	w := newWorld(1)
	defer func() { w.Close() }()
	first := w.singleMemberGroup(t, "g")
	answers := make(chan int16, 1)
	w.JoinGroup(Caller{}, joinRequest("g", "", 3), func(resp *kmsg.JoinGroupResponse) { answers <- resp.ErrorCode })
	w.Runtime().Unload(0)
	if code := <-answers; code != 16 {
		t.Fatalf("a parked join: %d", code)
	}
	hb := kmsg.NewPtrHeartbeatRequest()
	hb.Group, hb.MemberID, hb.Generation = "g", first.MemberID, first.Generation
	if resp := call(w.Heartbeat, hb); resp.ErrorCode != 16 {
		t.Fatalf("a heartbeat to nobody: %d", resp.ErrorCode)
	}
	w.Runtime().Load(0, 1, w.logs[0])
	w.Runtime().AwaitLoads()
	if resp := call(w.Heartbeat, hb); resp.ErrorCode != 0 {
		t.Fatalf("the generation isn't known any more: %d", resp.ErrorCode)
	}
}

// Another broker may already have accepted newer offsets. So this broker responds only once it knows that it is still
// the coordinator, and never with offsets that it read earlier.
func TestOffsetFetch_OFFS_01_waits_for_the_read_barrier(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, w *world) {
		var asked []func(error)
		w.SetReadBarrier(func(done func(error)) { asked = append(asked, done) })
		answers := make(chan *kmsg.OffsetFetchResponse, 1)
		fetch := func(version int16) {
			r := kmsg.NewPtrOffsetFetchRequest()
			r.Version, r.Group = version, "g"
			r.Topics = []kmsg.OffsetFetchRequestTopic{{Topic: "t", Partitions: []int32{0}}}
			w.OffsetFetch(Caller{}, r, func(resp *kmsg.OffsetFetchResponse) { answers <- resp })
		}
		w.commit(t, "g", "t", 0, 5)
		fetch(7)
		synctest.Wait()
		if len(asked) != 1 || len(answers) > 0 {
			t.Fatalf("asked %d times, answered %d times", len(asked), len(answers))
		}
		w.commit(t, "g", "t", 0, 6)
		asked[0](nil)
		if resp := <-answers; resp.ErrorCode != 0 || resp.Topics[0].Partitions[0].Offset != 6 {
			t.Errorf("%+v", resp)
		}
		for _, version := range []int16{1, 7} {
			fetch(version)
			asked[len(asked)-1](quorum.ErrNoController)
			resp := <-answers
			code := resp.ErrorCode
			if version == 1 {
				code = resp.Topics[0].Partitions[0].ErrorCode
			}
			if code != kerr.NotCoordinator.Code {
				t.Errorf("version %d, while nobody knows: %+v", version, resp)
			}
		}
	})
}

// A partitioned broker may be the last to learn of the new coordinator, so it must not keep requests waiting. If it
// remains the coordinator, its groups continue with the members that rejoin.
func TestLeaseEnded_fails_delayed_requests_with_NOT_COORDINATOR(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, w *world) {
		first := w.singleMemberGroup(t, "g")
		parked := make(chan int16, 1)
		w.JoinGroup(Caller{}, joinRequest("g", "", 3), func(resp *kmsg.JoinGroupResponse) { parked <- resp.ErrorCode })
		w.LeaseEnded()
		if code := <-parked; code != 16 {
			t.Errorf("a parked join: %d", code)
		}
		start := time.Now()
		again := call(w.JoinGroup, joinRequest("g", first.MemberID, 3))
		if took := time.Since(start); again.ErrorCode != 0 || len(again.Members) != 1 || took != 10*time.Second {
			t.Errorf("who came back waited %v for who didn't: %+v", took, again)
		}
	})
}

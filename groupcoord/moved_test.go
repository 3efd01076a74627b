package groupcoord

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kbroker/kbroker/cluster/quorum"
	"github.com/kbroker/kbroker/internal/testutil/expect"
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
func TestLoad_OFFS_18_removes_offsets_of_topics_deleted_while_unloaded(t *testing.T) {
	w := newWorld(1)
	defer func() { w.Close() }()
	w.commit(t, "g", "t", 0, 5)
	w.commit(t, "g", "u", 0, 7)

	w.Runtime().Unload(0)
	delete(w.topics, "u")
	w.DeletedTopics([]string{"u"}) // no shard is loaded to be notified
	w.moved()
	expect.RequireEqual(t, "offsets after the load", fetchAll(w, "g"), []int64{5})

	// The offsets do not reappear when a topic with the same name is created.
	w.topics["u"] = 1
	w.moved()
	expect.Equal(t, "offsets after the topic was created again", fetchAll(w, "g"), []int64{5})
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
		for cleanups := range 3 {
			expect.RequireEqual(t, fmt.Sprintf("offsets after %d cleanups", cleanups), fetchAll(w, "g"), []int64{5, 5})
			time.Sleep(time.Duration(w.cfg.OffsetsRetentionCheckMillis) * time.Millisecond)
			synctest.Wait() // for the cleanup, which is due at the same moment
		}

		w.topics["later"], w.topics["later-id"] = 9, 9 // the topics are created
		w.moved()
		expect.Equal(t, "offset imported without an ID, once its topic exists", w.committed("g", "later", 0), 5)
		expect.Equal(t, "offset imported with an ID, once its topic exists", w.committed("g", "later-id", 0), 5)

		w.topics["later"], w.topics["later-id"] = 2, 2 // other topics get these names
		for loads := range 2 {
			of := fmt.Sprintf(", for another topic of its name after %d loads", loads)
			expect.Equal(t, "offset imported without an ID"+of, w.committed("g", "later", 0), -1)
			expect.Equal(t, "offset imported with an ID"+of, w.committed("g", "later-id", 0), -1)
			w.moved()
		}
	})
}

// DeletedTopics is called for every metadata change, so it must not wait for a load.
func TestDeletedTopics_does_not_wait_for_loading_shards(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(1)
		defer func() { w.Close() }()
		w.commit(t, "g", "u", 0, 7)
		open := w.logs[0].GateReads()
		w.Runtime().Unload(0)
		w.Runtime().Load(0, 1, w.logs[0])

		delete(w.topics, "u")
		start := time.Now()
		w.DeletedTopics([]string{"u"})
		expect.Equal(t, "duration of DeletedTopics", time.Since(start), 0)

		open()
		w.Runtime().AwaitLoads()
		expect.Equal(t, "offsets after the load", fetchAll(w, "g"), nil)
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
	expect.ErrorCode(t, "the delayed JoinGroup", <-answers, kerr.NotCoordinator)

	hb := kmsg.NewPtrHeartbeatRequest()
	hb.Group, hb.MemberID, hb.Generation = "g", first.MemberID, first.Generation
	expect.ErrorCode(t, "a heartbeat while the shard is unloaded", call(w.Heartbeat, hb).ErrorCode, kerr.NotCoordinator)

	w.Runtime().Load(0, 1, w.logs[0])
	w.Runtime().AwaitLoads()
	expect.ErrorCode(t, "a heartbeat of the last generation after the load", call(w.Heartbeat, hb).ErrorCode, nil)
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
		expect.RequireEqual(t, "calls of the read barrier", len(asked), 1)
		expect.RequireEqual(t, "responses before the barrier has completed", len(answers), 0)

		w.commit(t, "g", "t", 0, 6)
		asked[0](nil)
		resp := <-answers
		if expect.ErrorCode(t, "OffsetFetch after the barrier", resp.ErrorCode, nil) {
			expect.Equal(t, "offset after the barrier", resp.Topics[0].Partitions[0].Offset, 6)
		}

		for _, version := range []int16{1, 7} {
			fetch(version)
			asked[len(asked)-1](quorum.ErrNoController)
			resp := <-answers
			code := resp.ErrorCode
			if version == 1 {
				code = resp.Topics[0].Partitions[0].ErrorCode
			}
			expect.ErrorCode(t, fmt.Sprintf("OffsetFetch v%d after a failed barrier", version), code, kerr.NotCoordinator)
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
		expect.ErrorCode(t, "the delayed JoinGroup", <-parked, kerr.NotCoordinator)

		start := time.Now()
		again := call(w.JoinGroup, joinRequest("g", first.MemberID, 3))
		expect.ErrorCode(t, "JoinGroup of the member that returns", again.ErrorCode, nil)
		expect.Equal(t, "members of the next generation", len(again.Members), 1)
		expect.Equal(t, "wait for the member that doesn't return", time.Since(start), 10*time.Second)
	})
}

package groupcoord

import (
	"fmt"
	"maps"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/storage"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestOffsetCommit_OFFS_06_rejects_unknown_topics_and_partitions(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, w *world) {
		part := func(n int32) kmsg.OffsetCommitRequestTopicPartition {
			p := kmsg.NewOffsetCommitRequestTopicPartition()
			p.Partition, p.Offset = n, int64(n)
			return p
		}
		unknown := kerr.UnknownTopicOrPartition
		for version, want := range map[int16]map[string]*kerr.Error{
			8:  {"t/2": nil, "t/3": unknown, "t/-1": unknown, "nope/0": unknown},
			10: {"t/2": nil, "t/3": unknown, "t/-1": unknown, "nope/0": kerr.UnknownTopicID},
		} {
			r := kmsg.NewPtrOffsetCommitRequest()
			r.Version, r.Group, r.Generation = version, "g", -1
			for topic, partitions := range map[string][]int32{"t": {2, 3, -1}, "nope": {0}} {
				rt := kmsg.OffsetCommitRequestTopic{Topic: topic}
				if version >= 10 {
					rt = kmsg.OffsetCommitRequestTopic{TopicID: w.topics.id(topic)}
				}
				for _, p := range partitions {
					rt.Partitions = append(rt.Partitions, part(p))
				}
				r.Topics = append(r.Topics, rt)
			}

			got := map[string]int16{}
			resp := call(w.OffsetCommit, r)
			for _, rt := range resp.Topics {
				name := rt.Topic
				if version >= 10 {
					if name, _ = w.topics.TopicByID(rt.TopicID); name == "" && rt.TopicID == w.topics.id("nope") {
						name = "nope"
					}
				}
				for _, p := range rt.Partitions {
					got[fmt.Sprint(name, "/", p.Partition)] = p.ErrorCode
				}
			}

			api := fmt.Sprint("OffsetCommit v", version)
			expect.Equal(t, "topics in "+api, len(resp.Topics), 2)
			expect.Equal(t, "partitions in "+api, slices.Sorted(maps.Keys(got)), slices.Sorted(maps.Keys(want)))
			for partition, code := range want {
				expect.ErrorCode(t, api+" for "+partition, got[partition], code)
			}
		}
	})
}

func TestOffsetFetch_OFFS_10_errors_are_per_group(t *testing.T) {
	inBubble(t, 2, func(t *testing.T, w *world) {
		groups := map[int32]string{}
		for i := 0; len(groups) < 2; i++ {
			g := fmt.Sprint("g", i)
			groups[w.PartitionFor(g)] = g
		}
		w.commit(t, groups[0], "t", 0, 7)
		w.commit(t, groups[0], "u", 0, 8)
		w.Runtime().Unload(1)

		r := kmsg.NewPtrOffsetFetchRequest()
		r.Version = 10
		unknown := w.topics.id("nope")
		r.Groups = []kmsg.OffsetFetchRequestGroup{
			{Group: groups[1], Topics: []kmsg.OffsetFetchRequestGroupTopic{{TopicID: w.topics.id("t"), Partitions: []int32{0}}}},
			{Group: groups[0], Topics: []kmsg.OffsetFetchRequestGroupTopic{{TopicID: unknown, Partitions: []int32{4}},
				{TopicID: w.topics.id("t"), Partitions: []int32{0, 1}}}},
			{Group: groups[0]},
		}
		resp := call(w.OffsetFetch, r)

		elsewhere := resp.Groups[0]
		expect.Equal(t, "ID of the group on another broker", elsewhere.Group, groups[1])
		expect.ErrorCode(t, "the group on another broker", elsewhere.ErrorCode, kerr.NotCoordinator)
		expect.Equal(t, "topics of the group on another broker", len(elsewhere.Topics), 0)

		byTopic := resp.Groups[1]
		expect.ErrorCode(t, "the group with requested topics", byTopic.ErrorCode, nil)
		expect.RequireEqual(t, "topics of the group with requested topics", len(byTopic.Topics), 2)
		expect.Equal(t, "offset of a committed partition", byTopic.Topics[0].Partitions[0].Offset, 7)
		expect.Equal(t, "offset of a partition without a commit", byTopic.Topics[0].Partitions[1].Offset, -1)
		// OFFS-07
		expect.Equal(t, "ID of the last topic", byTopic.Topics[1].TopicID, unknown)
		expect.ErrorCode(t, "the unknown topic ID", byTopic.Topics[1].Partitions[0].ErrorCode, kerr.UnknownTopicID)

		all := resp.Groups[2].Topics
		expect.RequireEqual(t, "topics without a topic list", len(all), 2)
		expect.Equal(t, "ID of the first topic without a topic list", all[0].TopicID, w.topics.id("t"))

		delete(w.topics, "u") // deleted, but its tombstone isn't written yet
		expect.Equal(t, "topics without a topic list after a deletion", len(call(w.OffsetFetch, r).Groups[2].Topics), 1)
	})
}

// If a topic was deleted and re-created, its old offsets must not be returned for any form of request, even if they
// couldn't be deleted yet.
func TestOffsetFetch_OFFS_07_OFFS_18_omits_the_old_offsets_of_a_recreated_topic(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, w *world) {
		w.commit(t, "g", "t", 0, 7)
		w.commit(t, "g", "t", 1, 7)
		w.commit(t, "g", "u", 0, 8)
		delete(w.topics, "t")
		w.logs[0].FailAppends(replica.ErrNotEnoughReplicas)
		w.DeletedTopics([]string{"t"})
		w.logs[0].FailAppends(nil)
		w.topics["t"] = 4
		expect.Equal(t, "offset fetched by name", w.committed("g", "t", 0), -1)

		w.commit(t, "g", "t", 0, 1)
		byID := kmsg.NewPtrOffsetFetchRequest()
		byID.Version = 10
		byID.Groups = []kmsg.OffsetFetchRequestGroup{{Group: "g",
			Topics: []kmsg.OffsetFetchRequestGroupTopic{{TopicID: w.topics.id("t"), Partitions: []int32{0, 1}}}}, {Group: "g"}}
		resp := call(w.OffsetFetch, byID)
		rows := resp.Groups[0].Topics[0].Partitions
		expect.Equal(t, "new offset fetched by ID", rows[0].Offset, 1)
		expect.Equal(t, "old offset fetched by ID", rows[1].Offset, -1)
		all := resp.Groups[1].Topics
		expect.RequireEqual(t, "topics in v10 without a topic list", len(all), 2)
		expect.RequireEqual(t, "partitions of the recreated topic in v10", len(all[0].Partitions), 1)
		expect.Equal(t, "offset of the recreated topic in v10", all[0].Partitions[0].Offset, 1)
		expect.Equal(t, "offsets in v8 without a topic list", fetchAll(w, "g"), []int64{1, 8})

		time.Sleep(time.Duration(w.cfg.OffsetsRetentionCheckMillis) * time.Millisecond)
		synctest.Wait()
		if left := w.groups()[0].Partitions; len(left) != 2 {
			t.Errorf("stored offsets after the cleanup: got %+v, want only t-0 and u-0", left)
		}
	})
}

// recreatedTopics deletes a topic and creates it again, right after it was looked up by its id.
type recreatedTopics struct{ topicTable }

func (t recreatedTopics) TopicByID(id [16]byte) (string, bool) {
	name, ok := t.topicTable.TopicByID(id)
	t.topicTable[name]++
	return name, ok
}

func TestOffsetCommit_OFFS_06_rejects_a_topic_that_is_recreated_concurrently(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, w *world) {
		old := w.topics.id("t")
		w.Service.topics = recreatedTopics{w.topics}
		r := commitRequest("g", "", 0, 7)
		r.Version, r.Topics[0].TopicID = 10, old
		topic := call(w.OffsetCommit, r).Topics[0]
		expect.ErrorCode(t, "OffsetCommit", topic.Partitions[0].ErrorCode, kerr.UnknownTopicID)
		expect.Equal(t, "topic ID in the response", topic.TopicID, old)
		expect.Equal(t, "offset of the new topic", w.committed("g", "t", 0), -1)
	})
}

func TestOffsetDelete_OFFS_17_unknown_topics_come_first(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, w *world) {
		r := kmsg.NewPtrOffsetDeleteRequest()
		r.Group = "g"
		r.Topics = []kmsg.OffsetDeleteRequestTopic{
			{Topic: "t", Partitions: []kmsg.OffsetDeleteRequestTopicPartition{{Partition: 0}, {Partition: 99}}},
			{Topic: "nope", Partitions: []kmsg.OffsetDeleteRequestTopicPartition{{Partition: 0}}},
		}
		resp := call(w.OffsetDelete, r)
		expect.ErrorCode(t, "OffsetDelete for an unknown group", resp.ErrorCode, kerr.GroupIDNotFound)
		expect.Equal(t, "topics for an unknown group", len(resp.Topics), 0)

		w.commit(t, "g", "t", 0, 7)
		resp = call(w.OffsetDelete, r)
		requireSuccess(t, "OffsetDelete", resp.ErrorCode)
		expect.RequireEqual(t, "topics", len(resp.Topics), 2)
		unknown := kerr.UnknownTopicOrPartition
		expect.ErrorCode(t, "first row, for the unknown partition", resp.Topics[0].Partitions[0].ErrorCode, unknown)
		expect.ErrorCode(t, "second row, for the committed partition", resp.Topics[0].Partitions[1].ErrorCode, nil)
		expect.ErrorCode(t, "row of the unknown topic", resp.Topics[1].Partitions[0].ErrorCode, unknown)
		expect.Equal(t, "offset after the deletion", w.committed("g", "t", 0), -1)

		r.Group = ""
		expect.ErrorCode(t, "OffsetDelete without a group ID", call(w.OffsetDelete, r).ErrorCode, kerr.InvalidGroupID)
	})
}

func TestService_OFFS_18_removes_the_offsets_of_deleted_topics(t *testing.T) {
	inBubble(t, 3, func(t *testing.T, w *world) {
		for i := range 6 {
			w.commit(t, fmt.Sprint("g", i), "t", 0, 1)
			w.commit(t, fmt.Sprint("g", i), "u", 0, 2)
		}

		w.DeletedTopics([]string{"t"})
		w.restart()
		for _, g := range w.groups() {
			if len(g.Partitions) != 1 || g.Partitions[0].Topic != "u" {
				t.Errorf("offsets of group %s: got %+v, want only that of topic u", g.ID, g.Partitions)
			}
		}
	})
}

func TestOffsetCommit_OFFS_01_fails_after_the_commit_timeout(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, w *world) {
		w.commit(t, "g", "t", 0, 1)
		w.logs[0].Hold()
		start := time.Now()
		expect.ErrorCode(t, "OffsetCommit that isn't replicated", w.tryCommit("g", "t", 0, 2), kerr.CoordinatorNotAvailable)
		expect.Equal(t, "time until its response", time.Since(start), 5*time.Second)

		w.logs[0].FailAppends(storage.ErrStorage)
		expect.ErrorCode(t, "OffsetCommit on a failed log", w.tryCommit("g", "t", 0, 3), kerr.NotCoordinator)
	})
}

// If there is no capacity for a commit, it gets a retriable error. It leaves no state behind, and succeeds once there
// is capacity.
func TestOffsetCommit_OFFS_01_LOG_02_gets_a_retriable_error_on_a_full_disk(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, w *world) {
		w.commit(t, "g", "t", 0, 1)
		for _, full := range []error{storage.ErrNoSpace, storage.ErrMemoryBudget} {
			w.logs[0].FailAppends(full)
			after := fmt.Sprintf(" after %q", full)
			for _, group := range []string{"g", "another"} {
				code := w.tryCommit(group, "t", 0, 2)
				expect.ErrorCode(t, "OffsetCommit of group "+group+after, code, kerr.NotCoordinator)
				expect.Equal(t, "the error is retriable"+after, kerr.IsRetriable(kerr.ErrorForCode(code)), true)
			}
			expect.Equal(t, "offset of the existing group"+after, w.committed("g", "t", 0), 1)
			expect.Equal(t, "offset of the new group"+after, w.committed("another", "t", 0), -1)
		}

		w.logs[0].FailAppends(nil)
		w.commit(t, "g", "t", 0, 3)
		w.commit(t, "another", "t", 0, 4)
		w.restart()
		expect.Equal(t, "offset of the existing group after a restart", w.committed("g", "t", 0), 3)
		expect.Equal(t, "offset of the new group after a restart", w.committed("another", "t", 0), 4)
	})
}

// A fetch returns the latest acknowledged commit, or one that is in flight.
func TestOffsetFetch_returns_no_stale_offset_while_coordinators_change(t *testing.T) {
	w := newWorld(1)
	defer func() { w.Close() }()
	var mu sync.RWMutex // restarts swap the service
	var wg sync.WaitGroup
	const commits = 300
	for client := range 4 {
		wg.Go(func() {
			group, acked := fmt.Sprint("g", client), int64(-1)
			for offset := int64(0); offset < commits; offset++ {
				mu.RLock()
				resp := call(w.OffsetCommit, commitRequest(group, "t", 0, offset))
				r := kmsg.NewPtrOffsetFetchRequest()
				r.Version, r.Group, r.Topics = 7, group, []kmsg.OffsetFetchRequestTopic{{Topic: "t", Partitions: []int32{0}}}
				fetched := call(w.OffsetFetch, r)
				mu.RUnlock()
				if resp.Topics[0].Partitions[0].ErrorCode == 0 {
					acked = offset
				}
				if fetched.ErrorCode != 0 {
					continue
				}
				if got := fetched.Topics[0].Partitions[0].Offset; got < acked || got > offset {
					t.Errorf("offset of group %s: got %d, want %d (acknowledged) to %d (sent)", group, got, acked, offset)
				}
			}
		})
	}
	wg.Go(func() {
		for range 20 {
			w.logs[0].Hold()
			w.logs[0].Advance()
			w.logs[0].Release()
			mu.Lock()
			w.restart()
			mu.Unlock()
		}
	})
	wg.Wait()
}

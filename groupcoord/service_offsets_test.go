package groupcoord

import (
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/storage"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestOffsetCommit_OFFS_06_unknown_topics_and_partitions(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, w *world) {
		part := func(n int32) kmsg.OffsetCommitRequestTopicPartition {
			p := kmsg.NewOffsetCommitRequestTopicPartition()
			p.Partition, p.Offset = n, int64(n)
			return p
		}
		for version, want := range map[int16]map[string]int16{
			8: {"t/2": 0, "t/3": kerr.UnknownTopicOrPartition.Code, "t/-1": kerr.UnknownTopicOrPartition.Code,
				"nope/0": kerr.UnknownTopicOrPartition.Code},
			10: {"t/2": 0, "t/3": kerr.UnknownTopicOrPartition.Code, "t/-1": kerr.UnknownTopicOrPartition.Code,
				"nope/0": kerr.UnknownTopicID.Code},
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
			if fmt.Sprint(got) != fmt.Sprint(want) || len(resp.Topics) != 2 {
				t.Errorf("v%d: got %v in %d topics, want %v", version, got, len(resp.Topics), want)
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
		if g := resp.Groups[0]; g.ErrorCode != kerr.NotCoordinator.Code || len(g.Topics) != 0 || g.Group != groups[1] {
			t.Errorf("a group that isn't here: %+v", g)
		}
		g := resp.Groups[1]
		if g.ErrorCode != 0 || len(g.Topics) != 2 || g.Topics[0].Partitions[0].Offset != 7 ||
			g.Topics[0].Partitions[1].Offset != -1 {
			t.Errorf("by topic: %+v", g)
		}
		if last := g.Topics[1]; last.TopicID != unknown || last.Partitions[0].ErrorCode != kerr.UnknownTopicID.Code {
			t.Errorf("OFFS-07, an unknown id: %+v", last)
		}
		if all := resp.Groups[2]; len(all.Topics) != 2 || all.Topics[0].TopicID != w.topics.id("t") {
			t.Errorf("all: %+v", all)
		}
		delete(w.topics, "u") // deleted, but its tombstone isn't written yet
		if all := call(w.OffsetFetch, r).Groups[2]; len(all.Topics) != 1 {
			t.Errorf("all without the deleted topic: %+v", all)
		}
	})
}

// If a topic was deleted and re-created, its old offsets must not be returned for any form of request, even if they
// couldn't be deleted yet.
func TestOffsetFetch_OFFS_07_OFFS_18_offsets_of_a_recreated_topic(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, w *world) {
		w.commit(t, "g", "t", 0, 7)
		w.commit(t, "g", "t", 1, 7)
		w.commit(t, "g", "u", 0, 8)
		delete(w.topics, "t")
		w.logs[0].FailAppends(replica.ErrNotEnoughReplicas)
		w.DeletedTopics([]string{"t"})
		w.logs[0].FailAppends(nil)
		w.topics["t"] = 4
		if at := w.committed("g", "t", 0); at != -1 {
			t.Errorf("by name: offset %d", at)
		}
		w.commit(t, "g", "t", 0, 1)
		byID := kmsg.NewPtrOffsetFetchRequest()
		byID.Version = 10
		byID.Groups = []kmsg.OffsetFetchRequestGroup{{Group: "g",
			Topics: []kmsg.OffsetFetchRequestGroupTopic{{TopicID: w.topics.id("t"), Partitions: []int32{0, 1}}}}, {Group: "g"}}
		resp := call(w.OffsetFetch, byID)
		if rows := resp.Groups[0].Topics[0].Partitions; rows[0].Offset != 1 || rows[1].Offset != -1 {
			t.Errorf("by id: %+v", rows)
		}
		if all := resp.Groups[1].Topics; len(all) != 2 || len(all[0].Partitions) != 1 || all[0].Partitions[0].Offset != 1 {
			t.Errorf("all, with ids: %+v", all)
		}
		if all := fetchAll(w, "g"); !slices.Equal(all, []int64{1, 8}) {
			t.Errorf("all: %v", all)
		}
		time.Sleep(time.Duration(w.cfg.OffsetsRetentionCheckMillis) * time.Millisecond)
		synctest.Wait()
		if left := w.groups()[0].Partitions; len(left) != 2 {
			t.Errorf("the old ones are kept: %+v", left)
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

func TestOffsetCommit_OFFS_06_topic_is_recreated_concurrently(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, w *world) {
		old := w.topics.id("t")
		w.Service.topics = recreatedTopics{w.topics}
		r := commitRequest("g", "", 0, 7)
		r.Version, r.Topics[0].TopicID = 10, old
		topic := call(w.OffsetCommit, r).Topics[0]
		if code := topic.Partitions[0].ErrorCode; code != kerr.UnknownTopicID.Code || topic.TopicID != old {
			t.Errorf("%v for %x", kerr.ErrorForCode(code), topic.TopicID)
		}
		if at := w.committed("g", "t", 0); at != -1 {
			t.Errorf("the new topic has the offset %d", at)
		}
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
		if resp := call(w.OffsetDelete, r); resp.ErrorCode != kerr.GroupIDNotFound.Code || len(resp.Topics) != 0 {
			t.Errorf("no group: %+v", resp)
		}
		w.commit(t, "g", "t", 0, 7)
		resp := call(w.OffsetDelete, r)
		unknown := kerr.UnknownTopicOrPartition.Code
		if resp.ErrorCode != 0 || len(resp.Topics) != 2 || resp.Topics[0].Partitions[0].ErrorCode != unknown ||
			resp.Topics[0].Partitions[1].ErrorCode != 0 || resp.Topics[1].Partitions[0].ErrorCode != unknown {
			t.Errorf("%+v", resp)
		}
		if got := w.committed("g", "t", 0); got != -1 {
			t.Errorf("offset %d is still there", got)
		}
		r.Group = ""
		if resp := call(w.OffsetDelete, r); resp.ErrorCode != kerr.InvalidGroupID.Code {
			t.Errorf("no group id: %+v", resp)
		}
	})
}

func TestService_OFFS_18_deleted_topics(t *testing.T) {
	inBubble(t, 3, func(t *testing.T, w *world) {
		for i := range 6 {
			w.commit(t, fmt.Sprint("g", i), "t", 0, 1)
			w.commit(t, fmt.Sprint("g", i), "u", 0, 2)
		}
		w.DeletedTopics([]string{"t"})
		w.restart()
		for _, g := range w.groups() {
			if len(g.Partitions) != 1 || g.Partitions[0].Topic != "u" {
				t.Errorf("%s: %v", g.ID, g.Partitions)
			}
		}
	})
}

func TestOffsetCommit_OFFS_01_fails_after_the_commit_timeout(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, w *world) {
		w.commit(t, "g", "t", 0, 1)
		w.logs[0].Hold()
		start := time.Now()
		code := call(w.OffsetCommit, commitRequest("g", "t", 0, 2)).Topics[0].Partitions[0].ErrorCode
		if took := time.Since(start); code != kerr.CoordinatorNotAvailable.Code || took != 5*time.Second {
			t.Errorf("%v after %v", kerr.ErrorForCode(code), took)
		}
		w.logs[0].FailAppends(storage.ErrStorage)
		if code := call(w.OffsetCommit,
			commitRequest("g", "t", 0, 3)).Topics[0].Partitions[0].ErrorCode; code != kerr.NotCoordinator.Code {
			t.Errorf("a log that failed: %v", kerr.ErrorForCode(code))
		}
	})
}

// If there is no capacity for a commit, it gets a retriable error. It leaves no state behind, and succeeds once there
// is capacity.
func TestOffsetCommit_OFFS_01_LOG_02_disk_is_full(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, w *world) {
		w.commit(t, "g", "t", 0, 1)
		for _, full := range []error{storage.ErrNoSpace, storage.ErrMemoryBudget} {
			w.logs[0].FailAppends(full)
			for _, group := range []string{"g", "another"} {
				code := call(w.OffsetCommit, commitRequest(group, "t", 0, 2)).Topics[0].Partitions[0].ErrorCode
				if err := kerr.ErrorForCode(code); !kerr.IsRetriable(err) || code != kerr.NotCoordinator.Code {
					t.Errorf("%v: %v", full, err)
				}
			}
			if at, other := w.committed("g", "t", 0), w.committed("another", "t", 0); at != 1 || other != -1 {
				t.Errorf("%v: committed are %d and %d", full, at, other)
			}
		}
		w.logs[0].FailAppends(nil)
		w.commit(t, "g", "t", 0, 3)
		w.commit(t, "another", "t", 0, 4)
		w.restart()
		if at, other := w.committed("g", "t", 0), w.committed("another", "t", 0); at != 3 || other != 4 {
			t.Errorf("after a restart %d and %d are committed", at, other)
		}
	})
}

// TestOffsetCommit_register checks that while coordinators change, a fetch returns the latest acknowledged commit or
// one that is in flight.
func TestOffsetCommit_register(t *testing.T) {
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
					t.Errorf("%s: offset %d, acknowledged %d, sent %d", group, got, acked, offset)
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

package groupcoord

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/coord/coordtest"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/storage"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// shareStates is a share coordinator in memory. It has the start offset of each partition, by
// "GROUP/TOPICID/PARTITION".
type shareStates struct {
	offsets map[string]int64
	// delay is how long a response takes. refused is the error in all responses, or nil.
	delay   time.Duration
	refused *kerr.Error
	asked   int
}

func (s *shareStates) answer(f func()) {
	s.asked++
	if s.delay == 0 {
		f()
		return
	}
	time.AfterFunc(s.delay, f)
}

func shareKey(group string, topic [16]byte, partition int32) string {
	return fmt.Sprintf("%s/%x/%d", group, topic, partition)
}

func (s *shareStates) Initialize(r *kmsg.InitializeShareGroupStateRequest,
	done func(*kmsg.InitializeShareGroupStateResponse)) {
	resp := kmsg.NewPtrInitializeShareGroupStateResponse()
	for _, t := range r.Topics {
		row := kmsg.NewInitializeShareGroupStateResponseTopic()
		row.TopicID = t.TopicID
		for _, p := range t.Partitions {
			if s.refused == nil {
				s.offsets[shareKey(r.GroupID, t.TopicID, p.Partition)] = p.StartOffset
			}
			row.Partitions = append(row.Partitions, kmsg.InitializeShareGroupStateResponseTopicPartition{
				Partition: p.Partition, ErrorCode: errorCode(s.refused)})
		}
		resp.Topics = append(resp.Topics, row)
	}
	s.answer(func() { done(resp) })
}

func (s *shareStates) Delete(r *kmsg.DeleteShareGroupStateRequest, done func(*kmsg.DeleteShareGroupStateResponse)) {
	resp := kmsg.NewPtrDeleteShareGroupStateResponse()
	for _, t := range r.Topics {
		row := kmsg.NewDeleteShareGroupStateResponseTopic()
		row.TopicID = t.TopicID
		for _, p := range t.Partitions {
			if s.refused == nil {
				delete(s.offsets, shareKey(r.GroupID, t.TopicID, p.Partition))
			}
			row.Partitions = append(row.Partitions, kmsg.DeleteShareGroupStateResponseTopicPartition{Partition: p.Partition,
				ErrorCode: errorCode(s.refused)})
		}
		resp.Topics = append(resp.Topics, row)
	}
	s.answer(func() { done(resp) })
}

func (s *shareStates) Summary(r *kmsg.ReadShareGroupStateSummaryRequest,
	done func(*kmsg.ReadShareGroupStateSummaryResponse)) {
	resp := kmsg.NewPtrReadShareGroupStateSummaryResponse()
	for _, t := range r.Topics {
		row := kmsg.NewReadShareGroupStateSummaryResponseTopic()
		row.TopicID = t.TopicID
		for _, p := range t.Partitions {
			x := kmsg.NewReadShareGroupStateSummaryResponseTopicPartition()
			x.Partition, x.StartOffset, x.DeliveryCompleteCount = p.Partition, -1, -1
			if offset, ok := s.offsets[shareKey(r.GroupID, t.TopicID, p.Partition)]; ok {
				x.StartOffset, x.DeliveryCompleteCount = offset, 1
			}
			row.Partitions = append(row.Partitions, x)
		}
		resp.Topics = append(resp.Topics, row)
	}
	s.answer(func() { done(resp) })
}

// newShareWorld is newWorld with a share coordinator. All partitions end at offset 10, but those of topic "u" have no
// leader.
func newShareWorld() (*world, *shareStates) {
	w, states := newWorld(1), &shareStates{offsets: map[string]int64{}}
	w.serveShares(states)
	return w, states
}

func (w *world) serveShares(states *shareStates) {
	w.ServeShareGroups(ShareDeps{States: states, EndOffsets: func(partitions []storage.TopicPartition,
		done func(map[storage.TopicPartition]int64)) {
		ends := map[storage.TopicPartition]int64{}
		for _, tp := range partitions {
			if tp.Topic != "u" {
				ends[tp] = 10
			}
		}
		done(ends)
	}})
}

func shareBeat(member string, epoch int32, topics ...string) *kmsg.ShareGroupHeartbeatRequest {
	r := kmsg.NewPtrShareGroupHeartbeatRequest()
	r.Version, r.GroupID, r.MemberID, r.MemberEpoch, r.SubscribedTopicNames = 1, "g", member, epoch, topics
	return r
}

func numShared(resp *kmsg.ShareGroupHeartbeatResponse) (n int) {
	if resp.Assignment != nil {
		for _, t := range resp.Assignment.TopicPartitions {
			n += len(t.Partitions)
		}
	}
	return n
}

// Members that join at the same time get partitions in their first response, unless the share coordinator is slow.
func TestShareGroupHeartbeat_SHARE_01_waits_briefly_for_the_first_assignment(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, states := newShareWorld()
		defer w.Close()
		states.delay = firstAssignmentTimeout / 2
		answers := make(chan int, 2)
		for _, id := range []string{"a", "b"} {
			w.ShareGroupHeartbeat(Caller{}, shareBeat(id, 0, "t"), func(resp *kmsg.ShareGroupHeartbeatResponse) {
				answers <- numShared(resp)
			})
		}
		if n := <-answers + <-answers; n < 3 {
			t.Errorf("partitions in the first responses: got %d, want at least 3", n)
		}

		states.delay = 2 * firstAssignmentTimeout
		began := time.Now()
		r := shareBeat("c", 0, "u")
		r.GroupID = "slow"
		resp := call(w.ShareGroupHeartbeat, r)
		expect.Equal(t, "wait for a slow share coordinator", time.Since(began), firstAssignmentTimeout)
		expect.Equal(t, "partitions with a slow share coordinator", numShared(resp), 0)
		expect.Equal(t, "member epoch with a slow share coordinator", resp.MemberEpoch, 2)
		time.Sleep(2 * firstAssignmentTimeout)
	})
}

// Whatever the coordinator was doing when it failed, the next one completes it.
func TestShareGroup_the_next_coordinator_completes_an_initialization(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, states := newShareWorld()
		states.delay = time.Hour // the response arrives after the shard is unloaded
		resp := call(w.ShareGroupHeartbeat, shareBeat("a", 0, "t"))

		w.restart()
		defer func() { w.Close() }()
		states.delay = 0
		w.serveShares(states)
		call(w.ShareGroupHeartbeat, shareBeat("a", resp.MemberEpoch))
		resp = call(w.ShareGroupHeartbeat, shareBeat("a", resp.MemberEpoch))
		expect.ErrorCode(t, "second heartbeat at the next coordinator", resp.ErrorCode, nil)
		expect.Equal(t, "assigned partitions", numShared(resp), 3)
		time.Sleep(2 * time.Hour)
	})
}

func describeShares(w *world, topics ...string) string {
	r := kmsg.NewPtrDescribeShareGroupOffsetsRequest()
	g := kmsg.NewDescribeShareGroupOffsetsRequestGroup()
	g.GroupID = "g"
	for _, name := range topics {
		g.Topics = append(g.Topics, kmsg.DescribeShareGroupOffsetsRequestGroupTopic{Topic: name, Partitions: []int32{0}})
	}
	r.Version, r.Groups = 1, append(r.Groups, g)
	text := ""
	w.DescribeShareGroupOffsets(r, func(resp *kmsg.DescribeShareGroupOffsetsResponse) {
		for _, t := range resp.Groups[0].Topics {
			for _, p := range t.Partitions {
				text += fmt.Sprintf("%s:%d=%d lag=%d error=%d ", t.Topic, p.Partition, p.StartOffset, p.Lag, p.ErrorCode)
			}
		}
	})
	return text
}

func TestShareGroupOffsets_SHARE_22_can_be_altered_described_and_deleted_with_the_group(t *testing.T) {
	w, states := newShareWorld()
	defer w.Close()
	alter := func(offset int64) (code int16) {
		r := kmsg.NewPtrAlterShareGroupOffsetsRequest()
		r.GroupID = "g"
		for _, name := range []string{"t", "u"} {
			r.Topics = append(r.Topics, kmsg.AlterShareGroupOffsetsRequestTopic{Topic: name,
				Partitions: []kmsg.AlterShareGroupOffsetsRequestTopicPartition{{Partition: 0, StartOffset: offset}}})
		}
		w.AlterShareGroupOffsets(r, func(resp *kmsg.AlterShareGroupOffsetsResponse) {
			if code = resp.ErrorCode; code == 0 {
				code = resp.Topics[1].Partitions[0].ErrorCode
			}
		})
		return code
	}

	requireSuccess(t, "AlterShareGroupOffsets", alter(4))
	expect.Equal(t, "offsets of all topics", describeShares(w), "t:0=4 lag=5 error=0 u:0=0 lag=-1 error=5 ")
	expect.Equal(t, "offsets of an unknown topic and of t", describeShares(w, "none", "t"),
		"t:0=4 lag=5 error=0 none:0=-1 lag=-1 error=0 ")

	states.refused = kerr.CoordinatorNotAvailable
	expect.ErrorCode(t, "AlterShareGroupOffsets that the share coordinator rejects", alter(5),
		kerr.CoordinatorNotAvailable)

	remove := func() (code int16) {
		r := kmsg.NewPtrDeleteGroupsRequest()
		r.Groups = []string{"missing", "g"}
		w.DeleteGroups(Caller{}, r, func(resp *kmsg.DeleteGroupsResponse) {
			expect.ErrorCode(t, "DeleteGroups of an unknown group", resp.Groups[0].ErrorCode, kerr.GroupIDNotFound)
			expect.Equal(t, "second group of DeleteGroups", resp.Groups[1].Group, "g")
			code = resp.Groups[1].ErrorCode
		})
		return code
	}
	expect.ErrorCode(t, "DeleteGroups that the share coordinator rejects", remove(), kerr.CoordinatorNotAvailable)
	expect.Equal(t, "stored offsets after the rejection", len(states.offsets), 2)

	states.refused = nil
	expect.ErrorCode(t, "DeleteGroups", remove(), nil)
	expect.Equal(t, "stored offsets after the deletion", states.offsets, map[string]int64{})
	expect.ErrorCode(t, "DeleteGroups of the deleted group", remove(), kerr.GroupIDNotFound)
}

// If the share coordinator failed to delete a topic's offsets, that can be retried.
func TestDeleteShareGroupOffsets_SHARE_22_has_a_result_for_each_topic(t *testing.T) {
	w, states := newShareWorld()
	defer w.Close()
	remove := func() (answer string) {
		r := kmsg.NewPtrDeleteShareGroupOffsetsRequest()
		r.GroupID = "g"
		for _, name := range []string{"none", "t"} {
			r.Topics = append(r.Topics, kmsg.DeleteShareGroupOffsetsRequestTopic{Topic: name})
		}
		w.DeleteShareGroupOffsets(r, func(resp *kmsg.DeleteShareGroupOffsetsResponse) {
			answer = coordtest.CodeName(resp.ErrorCode)
			for _, row := range resp.Topics {
				answer += fmt.Sprintf(", %s: %s", row.Topic, coordtest.CodeName(row.ErrorCode))
				if row.ErrorMessage != nil {
					answer += " with a message"
				}
			}
		})
		return answer
	}

	expect.Equal(t, "response without a group", remove(), "GROUP_ID_NOT_FOUND")
	resp := call(w.ShareGroupHeartbeat, shareBeat("a", 0, "t"))
	expect.Equal(t, "response with a member", remove(), "NON_EMPTY_GROUP")

	const unknown = "UNKNOWN_TOPIC_OR_PARTITION with a message"
	call(w.ShareGroupHeartbeat, shareBeat(*resp.MemberID, -1))
	states.refused = kerr.CoordinatorNotAvailable
	expect.Equal(t, "response if the share coordinator rejects it", remove(),
		"NONE, t: COORDINATOR_NOT_AVAILABLE with a message, none: "+unknown)
	expect.Equal(t, "stored offsets after the rejection", len(states.offsets), 3)

	states.refused = nil
	expect.Equal(t, "response to the retry", remove(), "NONE, t: NONE, none: "+unknown)
	expect.Equal(t, "stored offsets after the deletion", states.offsets, map[string]int64{})
	expect.Equal(t, "response after the deletion", remove(), "NONE, none: "+unknown+", t: "+unknown)
}

// A broker that has reached its limit of groups reports that, not that the group is missing.
func TestModernGroups_a_full_shard_returns_GROUP_MAX_SIZE_REACHED(t *testing.T) {
	w, states := newShareWorld()
	w.cfg.Limits.GroupsPerShard = 1
	w.restart()
	defer w.Close()
	w.serveShares(states)
	call(w.ShareGroupHeartbeat, shareBeat("a", 0, "t"))

	full := kerr.GroupMaxSizeReached
	r := shareBeat("b", 0, "t")
	r.GroupID = "other"
	resp := call(w.ShareGroupHeartbeat, r)
	expect.ErrorCode(t, "ShareGroupHeartbeat", resp.ErrorCode, full)
	expect.Equal(t, "error message of ShareGroupHeartbeat", resp.ErrorMessage, &full.Description)

	s := kmsg.NewPtrStreamsGroupHeartbeatRequest()
	s.Group, s.MemberID, s.RebalanceTimeoutMillis = "other", "b", 1000
	s.Topology = &kmsg.StreamsGroupHeartbeatRequestTopology{}
	s.ActiveTasks, s.StandbyTasks, s.WarmupTasks = []kmsg.TaskIDs{}, []kmsg.TaskIDs{}, []kmsg.TaskIDs{}
	w.StreamsGroupHeartbeat(Caller{}, s, func(resp *kmsg.StreamsGroupHeartbeatResponse, _ []metadata.NewTopic) {
		expect.ErrorCode(t, "StreamsGroupHeartbeat", resp.ErrorCode, full)
		expect.Equal(t, "error message of StreamsGroupHeartbeat", resp.ErrorMessage, &full.Description)
	})
}

func TestModernGroups_describe_tells_a_missing_group_from_one_of_another_type(t *testing.T) {
	w, _ := newShareWorld()
	defer w.Close()
	call(w.ShareGroupHeartbeat, shareBeat("a", 0, "t"))

	streams := kmsg.NewPtrStreamsGroupDescribeRequest()
	streams.Groups = []string{"", "g", "none"}
	var got []string
	for _, g := range call(w.StreamsGroupDescribe, streams).Groups {
		got = append(got, coordtest.CodeName(g.ErrorCode)+" "+show(g.ErrorMessage))
	}
	expect.Equal(t, "errors of StreamsGroupDescribe", got, []string{
		"INVALID_GROUP_ID null",
		`GROUP_ID_NOT_FOUND "Group g is not a streams group."`,
		`GROUP_ID_NOT_FOUND "Group none not found."`,
	})

	shares := kmsg.NewPtrShareGroupDescribeRequest()
	shares.GroupIDs = []string{"none", "g"}
	groups := call(w.ShareGroupDescribe, shares).Groups
	expect.ErrorCode(t, "ShareGroupDescribe of an unknown group", groups[0].ErrorCode, kerr.GroupIDNotFound)
	expect.ErrorCode(t, "ShareGroupDescribe of the share group", groups[1].ErrorCode, nil)
	expect.Equal(t, "members of the share group", len(groups[1].Members), 1)
}

package groupcoord

import (
	"fmt"
	"hash/fnv"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/base/groups"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/coord"
	"github.com/kbroker/kbroker/internal/coord/coordtest"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/goleak"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// topicTable is a Topics for tests. It holds the number of partitions by topic name. If a test creates a topic again,
// it uses another number, which also gives the topic a new id.
type topicTable map[string]int32

func (t topicTable) id(name string) (id [16]byte) {
	copy(id[:], name)
	id[15] = byte(t[name])
	return id
}

func (t topicTable) TopicByName(name string) ([16]byte, int32, bool) {
	n, ok := t[name]
	if !ok {
		return [16]byte{}, 0, false
	}
	return t.id(name), n, true
}

func (t topicTable) TopicByID(id [16]byte) (string, bool) {
	for name := range t {
		if t.id(name) == id {
			return name, true
		}
	}
	return "", false
}

func (t topicTable) TopicNames() []string { return slices.Sorted(maps.Keys(t)) }

func (t topicTable) Racks([16]byte, int32) []string { return nil }

func (t topicTable) TopicsVersion() uint64 {
	h := fnv.New64()
	for _, name := range t.TopicNames() {
		id := t.id(name)
		_, _ = h.Write(id[:])
	}
	return h.Sum64() >> 1
}

func (t topicTable) GroupSettings(string) config.Layers { return config.Layers{} }

// Expected returns all topics whose names start with "later". Each has the ID that it gets with 9 partitions.
func (t topicTable) Expected(name string) (e metadata.ExpectedTopic, ok bool) {
	return metadata.ExpectedTopic{ID: topicTable{name: 9}.id(name), TakenMillis: expectedSince}, strings.HasPrefix(name,
		"later")
}

// expectedSince is when the offsets of expected topics were imported: just before the time at which a synctest bubble
// starts.
const expectedSince = 946684800000 - 1000

// world is a coordinator with its logs, which survive restarts.
type world struct {
	*Service
	cfg    Config
	topics topicTable
	logs   []*coordtest.Log
}

func newWorld(partitions int32) *world {
	w := &world{cfg: DefaultConfig(), topics: topicTable{"t": 3, "u": 1}}
	w.cfg.NumPartitions, w.cfg.InitialRebalanceDelayMillis = partitions, 0
	for range partitions {
		w.logs = append(w.logs, &coordtest.Log{})
	}
	w.start(func(p int32, l *coordtest.Log) { w.Runtime().LoadEmpty(p, 0, l) })
	return w
}

func (w *world) start(load func(int32, *coordtest.Log)) {
	w.Service = New(coord.Host{}, w.cfg, slog.New(slog.DiscardHandler), w.topics)
	for p, l := range w.logs {
		load(int32(p), l)
	}
}

func (w *world) restart() {
	w.Close()
	w.start(func(p int32, l *coordtest.Log) { w.Runtime().Load(p, 0, l) })
	w.Runtime().AwaitLoads()
}

// call sends a request and waits for the response.
func call[Req any, Resp any](ask func(Caller, Req, func(Resp)), r Req) Resp {
	answer := make(chan Resp, 2)
	ask(Caller{ClientID: "c", ClientHost: "/127.0.0.1"}, r, func(resp Resp) { answer <- resp })
	return <-answer
}

// requireSuccess ends the test if a response has an error code.
func requireSuccess(t *testing.T, what string, code int16) {
	t.Helper()
	if !expect.ErrorCode(t, what, code, nil) {
		t.FailNow()
	}
}

func joinRequest(group, member string, version int16) *kmsg.JoinGroupRequest {
	r := kmsg.NewPtrJoinGroupRequest()
	r.Version, r.Group, r.MemberID, r.ProtocolType = version, group, member, "consumer"
	r.SessionTimeoutMillis, r.RebalanceTimeoutMillis = 10000, 60000
	r.Protocols = []kmsg.JoinGroupRequestProtocol{{Name: "range", Metadata: []byte("m")}}
	return r
}

// singleMemberGroup creates a stable group with one member.
func (w *world) singleMemberGroup(t *testing.T, group string) *kmsg.JoinGroupResponse {
	t.Helper()
	j := call(w.JoinGroup, joinRequest(group, "", 3))
	requireSuccess(t, "JoinGroup of the first member of "+group, j.ErrorCode)

	s := kmsg.NewPtrSyncGroupRequest()
	s.Group, s.MemberID, s.Generation = group, j.MemberID, j.Generation
	s.GroupAssignment = []kmsg.SyncGroupRequestGroupAssignment{{MemberID: j.MemberID, MemberAssignment: []byte("all")}}
	resp := call(w.SyncGroup, s)
	requireSuccess(t, "SyncGroup of the first member of "+group, resp.ErrorCode)
	expect.RequireEqual(t, "assignment of the first member of "+group, string(resp.MemberAssignment), "all")
	return j
}

func commitRequest(group, topic string, partition int32, offset int64) *kmsg.OffsetCommitRequest {
	r := kmsg.NewPtrOffsetCommitRequest()
	r.Version, r.Group, r.Generation, r.RetentionTimeMillis = 8, group, -1, -1
	p := kmsg.NewOffsetCommitRequestTopicPartition()
	p.Partition, p.Offset = partition, offset
	r.Topics = []kmsg.OffsetCommitRequestTopic{{Topic: topic, Partitions: []kmsg.OffsetCommitRequestTopicPartition{p}}}
	return r
}

// tryCommit commits an offset without a member, and returns the partition's error code.
func (w *world) tryCommit(group, topic string, partition int32, offset int64) int16 {
	return call(w.OffsetCommit, commitRequest(group, topic, partition, offset)).Topics[0].Partitions[0].ErrorCode
}

func (w *world) commit(t *testing.T, group, topic string, partition int32, offset int64) {
	t.Helper()
	what := fmt.Sprintf("OffsetCommit of %d for %s-%d in group %s", offset, topic, partition, group)
	requireSuccess(t, what, w.tryCommit(group, topic, partition, offset))
}

func (w *world) committed(group, topic string, partition int32) int64 {
	r := kmsg.NewPtrOffsetFetchRequest()
	r.Version, r.Group = 7, group
	r.Topics = []kmsg.OffsetFetchRequestTopic{{Topic: topic, Partitions: []int32{partition}}}
	return call(w.OffsetFetch, r).Topics[0].Partitions[0].Offset
}

func inBubble(t *testing.T, partitions int32, test func(t *testing.T, w *world)) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(partitions)
		defer func() { w.Close() }()
		test(t, w)
	})
}

func TestJoinGroup_group_of_ten_forms_in_one_rebalance(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, w *world) {
		const members = 10
		start := time.Now()
		var done sync.WaitGroup
		assigned := make([]string, members)
		for i := range members {
			done.Go(func() {
				time.Sleep(time.Duration(i) * 3 * time.Millisecond) // the members start at slightly different times
				id := call(w.JoinGroup, joinRequest("g", "", 9)).MemberID
				time.Sleep(2 * time.Millisecond) // time of a round trip
				j := call(w.JoinGroup, joinRequest("g", id, 9))
				s := kmsg.NewPtrSyncGroupRequest()
				s.Version, s.Group, s.MemberID, s.Generation, s.ProtocolType, s.Protocol = 5, "g", id, j.Generation,
					j.ProtocolType, j.Protocol
				for n, m := range j.Members {
					s.GroupAssignment = append(s.GroupAssignment,
						kmsg.SyncGroupRequestGroupAssignment{MemberID: m.MemberID, MemberAssignment: fmt.Append(nil, n)})
				}
				if r := call(w.SyncGroup, s); r.ErrorCode == 0 && j.Generation == 1 {
					assigned[i] = string(r.MemberAssignment)
				}
			})
		}
		done.Wait()

		slices.Sort(assigned)
		expect.Equal(t, "sorted assignments in the first generation", assigned, strings.Split("0123456789", ""))
		if took := time.Since(start); took > 100*time.Millisecond {
			t.Errorf("time until all members have their assignments: got %v, want at most 100ms", took)
		}
	})
}

func TestJoinGroup_is_validated_before_the_group_is_looked_up(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, w *world) {
		for name, c := range map[string]struct {
			change func(*kmsg.JoinGroupRequest)
			want   *kerr.Error
		}{
			"CGRP_06_no_group_id": {func(r *kmsg.JoinGroupRequest) { r.Group = "" }, kerr.InvalidGroupID},
			"CGRP_05_session_too_short": {func(r *kmsg.JoinGroupRequest) { r.SessionTimeoutMillis = 5999 },
				kerr.InvalidSessionTimeout},
			"CGRP_05_session_too_long": {func(r *kmsg.JoinGroupRequest) { r.SessionTimeoutMillis = 1800001 },
				kerr.InvalidSessionTimeout},
		} {
			r := joinRequest("g", "me", 6)
			c.change(r)
			resp := call(w.JoinGroup, r)
			expect.ErrorCode(t, name, resp.ErrorCode, c.want)
			expect.Equal(t, name+": member ID", resp.MemberID, "me")
			expect.Equal(t, name+": generation", resp.Generation, -1)
			expect.Equal(t, name+": the protocol is null", resp.Protocol == nil, false)
		}
	})
}

func TestSyncGroup_CGRP_36_version_5_names_the_protocol(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, w *world) {
		j := call(w.JoinGroup, joinRequest("g", "", 3))
		ask := func(kind, protocol *string) *kmsg.SyncGroupResponse {
			s := kmsg.NewPtrSyncGroupRequest()
			s.Version, s.Group, s.MemberID, s.Generation, s.ProtocolType, s.Protocol = 5, "g", j.MemberID, 1, kind, protocol
			return call(w.SyncGroup, s)
		}

		for _, wrong := range [][2]*string{{nil, nil}, {new("consumer"), nil}, {new("connect"), new("range")},
			{new("consumer"), new("sticky")}} {
			r := ask(wrong[0], wrong[1])
			what := fmt.Sprintf("SyncGroup with the type %s and the protocol %s", show(wrong[0]), show(wrong[1]))
			expect.ErrorCode(t, what, r.ErrorCode, kerr.InconsistentGroupProtocol)
			expect.Equal(t, "protocol in the response to "+what, r.Protocol, nil)
		}

		r := ask(new("consumer"), new("range"))
		expect.ErrorCode(t, "SyncGroup with the group's protocol", r.ErrorCode, nil)
		expect.Equal(t, "protocol type in the response", r.ProtocolType, new("consumer"))
		expect.Equal(t, "protocol in the response", r.Protocol, new("range"))
	})
}

func TestLeaveGroup_CGRP_37_reasons_are_never_required(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, w *world) {
		j := w.singleMemberGroup(t, "g")
		r := kmsg.NewPtrLeaveGroupRequest()
		r.Version, r.Group = 5, "g"
		r.Members = []kmsg.LeaveGroupRequestMember{{MemberID: "x", Reason: new("because")}, {MemberID: j.MemberID}}
		resp := call(w.LeaveGroup, r)
		requireSuccess(t, "LeaveGroup v5", resp.ErrorCode)
		expect.ErrorCode(t, "the unknown member", resp.Members[0].ErrorCode, kerr.UnknownMemberID)
		expect.ErrorCode(t, "the member without a reason", resp.Members[1].ErrorCode, nil)

		r = kmsg.NewPtrLeaveGroupRequest() // before version 3, the only error is in the response itself
		r.Version, r.Group, r.MemberID = 2, "g", j.MemberID
		expect.ErrorCode(t, "LeaveGroup v2 of a member that has left", call(w.LeaveGroup, r).ErrorCode, kerr.UnknownMemberID)
	})
}

func TestService_CGRP_39_rejects_all_but_heartbeats_while_its_shard_loads(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, w *world) {
		j := w.singleMemberGroup(t, "g")
		w.commit(t, "simple", "t", 0, 5)
		w.Close()
		open := w.logs[0].GateReads()
		w.start(func(p int32, l *coordtest.Log) { w.Runtime().Load(p, 0, l) })

		loading := kerr.CoordinatorLoadInProgress
		expect.ErrorCode(t, "JoinGroup", call(w.JoinGroup, joinRequest("g", "", 9)).ErrorCode, loading)
		b := kmsg.NewPtrHeartbeatRequest()
		b.Group, b.MemberID, b.Generation = "g", j.MemberID, 1
		expect.ErrorCode(t, "Heartbeat", call(w.Heartbeat, b).ErrorCode, nil) // so that members don't rejoin needlessly
		expect.ErrorCode(t, "ListGroups", call(w.ListGroups, kmsg.NewPtrListGroupsRequest()).ErrorCode, loading)
		expect.ErrorCode(t, "OffsetCommit", w.tryCommit("simple", "t", 0, 6), loading)

		f := kmsg.NewPtrOffsetFetchRequest()
		f.Version, f.Group = 1, "simple"
		f.Topics = []kmsg.OffsetFetchRequestTopic{{Topic: "t", Partitions: []int32{0}}}
		p := call(w.OffsetFetch, f).Topics[0].Partitions[0]
		expect.ErrorCode(t, "partition of OffsetFetch v1", p.ErrorCode, loading)
		expect.Equal(t, "offset of OffsetFetch v1", p.Offset, -1)
		f.Version = 2
		r := call(w.OffsetFetch, f)
		expect.ErrorCode(t, "OffsetFetch v2", r.ErrorCode, loading)
		expect.Equal(t, "topics of OffsetFetch v2", len(r.Topics), 0)

		open()
		w.Runtime().AwaitLoads()
		expect.ErrorCode(t, "Heartbeat after the load", call(w.Heartbeat, b).ErrorCode, nil)
		expect.Equal(t, "offset after the load", w.committed("simple", "t", 0), 5)
	})
}

func TestService_CGRP_38_returns_NOT_COORDINATOR_for_other_shards(t *testing.T) {
	inBubble(t, 2, func(t *testing.T, w *world) {
		var ours, theirs string
		for i := 0; ours == "" || theirs == ""; i++ {
			if g := fmt.Sprint("g", i); w.PartitionFor(g) == 0 {
				ours = g
			} else {
				theirs = g
			}
		}

		w.Runtime().Unload(1)
		expect.ErrorCode(t, "JoinGroup for the other shard", call(w.JoinGroup, joinRequest(theirs, "", 3)).ErrorCode,
			kerr.NotCoordinator)

		w.singleMemberGroup(t, ours)
		d := kmsg.NewPtrDescribeGroupsRequest()
		d.Groups = []string{theirs, ours}
		r := call(w.DescribeGroups, d)
		expect.Equal(t, "first described group", r.Groups[0].Group, theirs)
		expect.ErrorCode(t, "DescribeGroups for the other shard", r.Groups[0].ErrorCode, kerr.NotCoordinator)
		expect.Equal(t, "state of the group on this shard", r.Groups[1].State, "Stable")

		// Once the topic exists, its actual partition count is used.
		w.topics[OffsetsTopic] = 1
		expect.Equal(t, "partition of a group if the topic has one", w.PartitionFor(theirs), 0)
	})
}

func TestService_CGRP_40_resumes_after_a_restart(t *testing.T) {
	inBubble(t, 3, func(t *testing.T, w *world) {
		type member struct {
			id         string
			generation int32
		}
		groups := map[string]member{}
		for i := range 12 {
			g := fmt.Sprint("group-", i)
			j := w.singleMemberGroup(t, g)
			groups[g] = member{j.MemberID, j.Generation}
			r := commitRequest(g, "t", 1, int64(100+i))
			r.MemberID, r.Generation = j.MemberID, j.Generation
			requireSuccess(t, "OffsetCommit of "+g, call(w.OffsetCommit, r).Topics[0].Partitions[0].ErrorCode)
		}

		time.Sleep(9 * time.Second)
		w.restart()
		time.Sleep(9 * time.Second) // the session timeouts have restarted
		for g, m := range groups {
			b := kmsg.NewPtrHeartbeatRequest()
			b.Group, b.MemberID, b.Generation = g, m.id, m.generation
			expect.ErrorCode(t, "Heartbeat of "+g, call(w.Heartbeat, b).ErrorCode, nil)
			s := kmsg.NewPtrSyncGroupRequest()
			s.Group, s.MemberID, s.Generation = g, m.id, m.generation
			r := call(w.SyncGroup, s)
			expect.ErrorCode(t, "SyncGroup of "+g, r.ErrorCode, nil)
			expect.Equal(t, "assignment of "+g, string(r.MemberAssignment), "all")
			if got := w.committed(g, "t", 1); got < 100 {
				t.Errorf("offset of %s: got %d, want at least 100", g, got)
			}
		}

		time.Sleep(10*time.Second + time.Millisecond) // the sessions expire
		d := kmsg.NewPtrDescribeGroupsRequest()
		d.Groups = []string{"group-3"}
		expect.Equal(t, "state after the session timeout", call(w.DescribeGroups, d).Groups[0].State, "Empty")
		expect.Equal(t, "offset after the session timeout", w.committed("group-3", "t", 1), 103)
	})
}

func TestDeleteGroups_CGRP_44_responds_in_request_order(t *testing.T) {
	inBubble(t, 4, func(t *testing.T, w *world) {
		r := kmsg.NewPtrDeleteGroupsRequest()
		for i := range 8 {
			g := fmt.Sprint("g", i)
			if i%2 == 0 {
				w.commit(t, g, "t", 0, 1)
			}
			r.Groups = append(r.Groups, g, g) // naming a group twice is the same as once
		}

		resp := call(w.DeleteGroups, r)
		expect.RequireEqual(t, "results", len(resp.Groups), 8)
		for i, g := range resp.Groups {
			var want *kerr.Error
			if i%2 == 1 {
				want = kerr.GroupIDNotFound
			}
			expect.Equal(t, fmt.Sprint("group of result ", i), g.Group, fmt.Sprint("g", i))
			expect.ErrorCode(t, "deleting "+g.Group, g.ErrorCode, want)
		}
		expect.Equal(t, "groups left", w.groups(), nil)
	})
}

func TestSelectProtocol_CGRP_13_breaks_ties_as_Kafka_does(t *testing.T) {
	of := func(names ...string) *member {
		m := &member{}
		for _, n := range names {
			m.protocols = append(m.protocols, protocol{name: n})
		}
		return m
	}
	for i, c := range []struct {
		members []*member
		want    string
	}{
		{[]*member{of("a", "b"), of("b", "a"), of("b", "a")}, "b"},
		{[]*member{of("b", "a"), of("a", "b")}, "a"}, // by the order of Java's hash buckets
		{[]*member{of("cooperative-sticky", "range"), of("range", "cooperative-sticky")}, "range"},
	} {
		got, ok := selectProtocol(c.members)
		expect.Equal(t, fmt.Sprint("a protocol is selected in case ", i), ok, true)
		expect.Equal(t, fmt.Sprint("protocol in case ", i), got, c.want)
	}

	if got, ok := selectProtocol([]*member{of("a"), of("b")}); ok {
		t.Errorf("protocol of members that have none in common: got %q, want none", got)
	}
}

func TestJoinGroup_rejects_client_IDs_too_long_for_a_member_ID(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, w *world) {
		for length, want := range map[int]*kerr.Error{1<<15 - 38: kerr.MemberIDRequired, 1<<15 - 37: kerr.InvalidRequest} {
			resp := call(func(_ Caller, r *kmsg.JoinGroupRequest, done func(*kmsg.JoinGroupResponse)) {
				w.JoinGroup(Caller{ClientID: strings.Repeat("c", length)}, r, done)
			}, joinRequest("g", "", 4))
			what := fmt.Sprintf("JoinGroup with a client ID of %d bytes", length)
			expect.ErrorCode(t, what, resp.ErrorCode, want)
			if len(resp.MemberID) >= 1<<15 {
				t.Errorf("%s: got a member ID of %d bytes, want at most 32767", what, len(resp.MemberID))
			}
		}
	})
}

// groups describes the groups of all loaded shards.
func (w *world) groups() (all []groups.Group) {
	for _, p := range w.runtime.Partitions() {
		_ = w.runtime.DoLoaded(p, func(m *Shard, _ *coord.Output) { all = append(all, m.Groups(nil)...) })
	}
	return all
}

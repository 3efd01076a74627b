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
	if j.ErrorCode != 0 {
		t.Fatal(kerr.ErrorForCode(j.ErrorCode))
	}
	s := kmsg.NewPtrSyncGroupRequest()
	s.Group, s.MemberID, s.Generation = group, j.MemberID, j.Generation
	s.GroupAssignment = []kmsg.SyncGroupRequestGroupAssignment{{MemberID: j.MemberID, MemberAssignment: []byte("all")}}
	if resp := call(w.SyncGroup, s); resp.ErrorCode != 0 || string(resp.MemberAssignment) != "all" {
		t.Fatal(resp)
	}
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

func (w *world) commit(t *testing.T, group, topic string, partition int32, offset int64) {
	t.Helper()
	resp := call(w.OffsetCommit, commitRequest(group, topic, partition, offset))
	if code := resp.Topics[0].Partitions[0].ErrorCode; code != 0 {
		t.Fatal(kerr.ErrorForCode(code))
	}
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
		seen := map[string]bool{}
		for _, a := range assigned {
			seen[a] = true
		}
		if took := time.Since(start); len(seen) != members || took > 100*time.Millisecond {
			t.Errorf("%d distinct assignments in the first generation after %v: %q", len(seen), took, assigned)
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
			if resp.ErrorCode != c.want.Code || resp.MemberID != "me" || resp.Generation != -1 || resp.Protocol == nil {
				t.Errorf("%s: %+v", name, resp)
			}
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
			if r := ask(wrong[0], wrong[1]); r.ErrorCode != kerr.InconsistentGroupProtocol.Code || r.Protocol != nil {
				t.Errorf("%v: %+v", wrong, r)
			}
		}
		if r := ask(new("consumer"), new("range")); r.ErrorCode != 0 || *r.ProtocolType != "consumer" ||
			*r.Protocol != "range" {
			t.Errorf("%+v", r)
		}
	})
}

func TestLeaveGroup_CGRP_37_reasons_are_never_required(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, w *world) {
		j := w.singleMemberGroup(t, "g")
		r := kmsg.NewPtrLeaveGroupRequest()
		r.Version, r.Group = 5, "g"
		r.Members = []kmsg.LeaveGroupRequestMember{{MemberID: "x", Reason: new("because")}, {MemberID: j.MemberID}}
		resp := call(w.LeaveGroup, r)
		if resp.ErrorCode != 0 || resp.Members[0].ErrorCode != kerr.UnknownMemberID.Code || resp.Members[1].ErrorCode != 0 {
			t.Errorf("%+v", resp)
		}
		r = kmsg.NewPtrLeaveGroupRequest() // before version 3, the only error is in the response itself
		r.Version, r.Group, r.MemberID = 2, "g", j.MemberID
		if resp := call(w.LeaveGroup, r); resp.ErrorCode != kerr.UnknownMemberID.Code {
			t.Errorf("%+v", resp)
		}
	})
}

func TestService_CGRP_39_while_its_shard_loads(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, w *world) {
		j := w.singleMemberGroup(t, "g")
		w.commit(t, "simple", "t", 0, 5)
		w.Close()
		open := w.logs[0].GateReads()
		w.start(func(p int32, l *coordtest.Log) { w.Runtime().Load(p, 0, l) })
		loading := kerr.CoordinatorLoadInProgress.Code
		if code := call(w.JoinGroup, joinRequest("g", "", 9)).ErrorCode; code != loading {
			t.Errorf("JoinGroup: %v", kerr.ErrorForCode(code))
		}
		b := kmsg.NewPtrHeartbeatRequest()
		b.Group, b.MemberID, b.Generation = "g", j.MemberID, 1
		if code := call(w.Heartbeat, b).ErrorCode; code != 0 { // no error, so that members don't rejoin needlessly
			t.Errorf("Heartbeat: %v", kerr.ErrorForCode(code))
		}
		if code := call(w.ListGroups, kmsg.NewPtrListGroupsRequest()).ErrorCode; code != loading {
			t.Errorf("ListGroups: %v", kerr.ErrorForCode(code))
		}
		if code := call(w.OffsetCommit,
			commitRequest("simple", "t", 0, 6)).Topics[0].Partitions[0].ErrorCode; code != loading {
			t.Errorf("OffsetCommit: %v", kerr.ErrorForCode(code))
		}
		f := kmsg.NewPtrOffsetFetchRequest()
		f.Version, f.Group = 1, "simple"
		f.Topics = []kmsg.OffsetFetchRequestTopic{{Topic: "t", Partitions: []int32{0}}}
		if p := call(w.OffsetFetch, f).Topics[0].Partitions[0]; p.ErrorCode != loading || p.Offset != -1 {
			t.Errorf("OffsetFetch v1: %+v", p)
		}
		f.Version = 2
		if r := call(w.OffsetFetch, f); r.ErrorCode != loading || len(r.Topics) != 0 {
			t.Errorf("OffsetFetch v2: %+v", r)
		}
		open()
		w.Runtime().AwaitLoads()
		if code := call(w.Heartbeat, b).ErrorCode; code != 0 {
			t.Errorf("after the load: %v", kerr.ErrorForCode(code))
		}
		if got := w.committed("simple", "t", 0); got != 5 {
			t.Errorf("offset %d, want 5", got)
		}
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
		if r := call(w.JoinGroup, joinRequest(theirs, "", 3)); r.ErrorCode != kerr.NotCoordinator.Code {
			t.Errorf("there: %v", kerr.ErrorForCode(r.ErrorCode))
		}
		w.singleMemberGroup(t, ours)
		d := kmsg.NewPtrDescribeGroupsRequest()
		d.Groups = []string{theirs, ours}
		r := call(w.DescribeGroups, d)
		if r.Groups[0].ErrorCode != kerr.NotCoordinator.Code || r.Groups[0].Group != theirs || r.Groups[1].State != "Stable" {
			t.Errorf("DescribeGroups: %+v", r.Groups)
		}
		// Once the topic exists, its actual partition count is used.
		w.topics[OffsetsTopic] = 1
		if p := w.PartitionFor(theirs); p != 0 {
			t.Errorf("partition %d of 1", p)
		}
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
			if resp := call(w.OffsetCommit, r); resp.Topics[0].Partitions[0].ErrorCode != 0 {
				t.Fatal(resp)
			}
		}
		time.Sleep(9 * time.Second)
		w.restart()
		time.Sleep(9 * time.Second) // the session timeouts have restarted
		for g, m := range groups {
			b := kmsg.NewPtrHeartbeatRequest()
			b.Group, b.MemberID, b.Generation = g, m.id, m.generation
			if code := call(w.Heartbeat, b).ErrorCode; code != 0 {
				t.Errorf("%s: heartbeat %v", g, kerr.ErrorForCode(code))
			}
			s := kmsg.NewPtrSyncGroupRequest()
			s.Group, s.MemberID, s.Generation = g, m.id, m.generation
			if r := call(w.SyncGroup, s); r.ErrorCode != 0 || string(r.MemberAssignment) != "all" {
				t.Errorf("%s: sync %+v", g, r)
			}
			if got, want := w.committed(g, "t", 1), int64(100); got < want {
				t.Errorf("%s: offset %d", g, got)
			}
		}
		time.Sleep(10*time.Second + time.Millisecond) // the sessions expire
		d := kmsg.NewPtrDescribeGroupsRequest()
		d.Groups = []string{"group-3"}
		if g := call(w.DescribeGroups, d).Groups[0]; g.State != "Empty" {
			t.Errorf("state %s, want Empty", g.State)
		}
		if got := w.committed("group-3", "t", 1); got != 103 {
			t.Errorf("offset %d, want 103", got)
		}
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
		if len(resp.Groups) != 8 {
			t.Fatalf("%d responses", len(resp.Groups))
		}
		for i, g := range resp.Groups {
			want := int16(0)
			if i%2 == 1 {
				want = kerr.GroupIDNotFound.Code
			}
			if g.Group != fmt.Sprint("g", i) || g.ErrorCode != want {
				t.Errorf("%d: %+v", i, g)
			}
		}
		if len(w.groups()) != 0 {
			t.Errorf("left: %+v", w.groups())
		}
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
	for _, c := range []struct {
		members []*member
		want    string
	}{
		{[]*member{of("a", "b"), of("b", "a"), of("b", "a")}, "b"},
		{[]*member{of("b", "a"), of("a", "b")}, "a"}, // by the order of Java's hash buckets
		{[]*member{of("cooperative-sticky", "range"), of("range", "cooperative-sticky")}, "range"},
	} {
		if got, ok := selectProtocol(c.members); !ok || got != c.want {
			t.Errorf("got %q, want %q", got, c.want)
		}
	}
	if _, ok := selectProtocol([]*member{of("a"), of("b")}); ok {
		t.Error("nothing in common, and yet something was chosen")
	}
}

func TestJoinGroup_rejects_client_IDs_too_long_for_a_member_ID(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, w *world) {
		for length, want := range map[int]int16{
			1<<15 - 38: kerr.MemberIDRequired.Code, 1<<15 - 37: kerr.InvalidRequest.Code} {
			resp := call(func(_ Caller, r *kmsg.JoinGroupRequest, done func(*kmsg.JoinGroupResponse)) {
				w.JoinGroup(Caller{ClientID: strings.Repeat("c", length)}, r, done)
			}, joinRequest("g", "", 4))
			if resp.ErrorCode != want || len(resp.MemberID) >= 1<<15 {
				t.Errorf("%d bytes: error code %d, a member id of %d bytes", length, resp.ErrorCode, len(resp.MemberID))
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

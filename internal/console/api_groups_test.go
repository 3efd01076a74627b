package console_test

import (
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/internal/control/faults"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// settleTime is long enough for a group to rebalance, and for the console's snapshot of groups to be outdated.
const settleTime = 20 * time.Second

// join starts a member that reads orders and never commits.
func (f *fixture) join(group string, opts ...kgo.Opt) *kgo.Client {
	return f.newClient(append(opts, kgo.ConsumerGroup(group), kgo.ConsumeTopics("orders"), kgo.DisableAutoCommit())...)
}

func eager() kgo.Opt { return kgo.Balancers(kgo.RangeBalancer()) }

func TestGroupsAreListedWithTheirLag(t *testing.T) {
	withConsole(t, "orders:2 payments:1", func(f *fixture) {
		f.rejects(http.StatusNotFound, "GET group?group=audit")
		f.produce("orders", 0, "a", "b", "c")
		f.produce("orders", 1, "d")
		f.produce("payments", 0, "e", "f")
		f.commit("audit", "payments", 0, 2)
		f.commit("billing", "orders", 0, 1)
		f.commit("billing", "payments", 0, 1)
		f.commit("shipping", "orders", 0, 3)
		f.commit("shipping", "orders", 1, 0)
		f.join("shipping", eager())
		f.expect("GET about", `{}`) // starts the sampling
		time.Sleep(settleTime)

		f.expect("GET groups", `{"still": 1, "problems": null, "rows": [
			{"name": "audit", "type": "classic", "state": "Empty", "lag": 0, "topics": ["payments"], "coordinator": 1},
			{"name": "billing", "memberCount": 0, "lag": 4, "topics": ["orders", "payments"], "topicCount": 2,
				"stalledMillis": null},
			{"name": "shipping", "state": "Stable", "assignor": "range", "memberCount": 1, "lag": 1}]}`)
		for query, want := range map[string]string{"sort=lag": "billing shipping audit", "q=stalled": "shipping",
			"sort=members": "shipping audit billing", "q=payments": "audit billing", "q=empty+orders": "billing"} {
			f.expectColumn("GET groups?"+query, "name", want)
		}
		billing := f.expect("GET group?group=billing", `{"members": [], "list": {"rows": [
			{"topic": "orders", "partition": 0, "committed": 1, "next": 1, "end": 3, "lag": 2, "owner": null},
			{"topic": "orders", "partition": 1, "committed": -1, "next": 0, "end": 1, "lag": 1},
			{"topic": "payments", "lag": 1}]}}`)
		if samples, _ := billing["samples"].([]any); len(samples) < 4 || !hasFields(samples[0].([]any)[1], 4.0) {
			f.t.Errorf("after %v, the lag's history is %v", settleTime, samples)
		}
		// The stalled partition comes first.
		f.expect("GET group?group=shipping", `{"members": [{"clientId": "app", "partitions": {"orders": [0, 1]}}],
			"list": {"rows": [{"partition": 1, "owner": "app"}, {"partition": 0, "owner": "app", "stalledMillis": null}]}}`)

		f.rejects(http.StatusConflict, "DELETE group?group=shipping")
		f.expect("DELETE group?group=audit", `{}`)
		f.rejects(http.StatusNotFound, "GET group?group=audit", "DELETE group?group=audit")
	})
}

func TestLagOmitsMarkersAndAbortedRecords(t *testing.T) {
	withConsole(t, "orders:1", func(f *fixture) {
		writer := f.newClient(kgo.TransactionalID("shop"), kgo.DefaultProduceTopic("orders"))
		testkit.Transact(f.t, writer, kgo.TryCommit, kgo.StringRecord("a"))
		testkit.Transact(f.t, writer, kgo.TryAbort, kgo.StringRecord("b"))
		f.commit("behind", "orders", 0, 0)
		f.commit("done", "orders", 0, 1)
		time.Sleep(time.Second) // for the last marker
		f.expectColumn("GET groups", "lag", "4 0")
		f.expect("GET group?group=done", `{"lag": 0}`)
		f.produce("orders", 0, "c")
		f.expect("GET group?group=done", `{"lag": 4}`)
		time.Sleep(2 * time.Second)
		f.expectColumn("GET groups", "lag", "5 4")
	})
}

func TestAMissingCoordinatorIsReported(t *testing.T) {
	withConsole(t, "orders:1", func(f *fixture) {
		f.commit("billing", "orders", 0, 0)
		f.fail(faults.Rule{API: "ListGroups", Error: "COORDINATOR_LOAD_IN_PROGRESS"})
		if f.expect("GET groups", `{"rows": []}`)["problems"] == nil {
			f.t.Error("an incomplete list has no problems")
		}
	})
}

func TestAPlanChangesNothingUntilItIsApplied(t *testing.T) {
	withConsole(t, "orders:2 payments:1", func(f *fixture) {
		f.produce("orders", 0, "a", "b", "c", "d")
		f.produce("payments", 0, "e", "f")
		f.commit("billing", "orders", 0, 1)
		const plan, apply = "GET group/plan?group=billing&", "POST group/offsets?group=billing "
		f.expect(plan+"to=end", `{"members": 0, "cooperative": false, "assignorUnknown": true, "moves": [
			{"topic": "orders", "partition": 0, "from": 1, "to": 4, "skipped": 3, "lag": 0},
			{"topic": "orders", "partition": 1, "from": -1, "to": 0, "skipped": 0}]}`)
		for to, want := range map[string]int{"start": 0, "2": 2, "%2B2": 3, "-1": 0, "%2B9": 4, "1999-01-01": 0} {
			f.expect(plan+"topic=orders&partition=0&to="+to,
				fmt.Sprintf(`{"moves": [{"from": 1, "to": %d, "skipped": %d, "lag": %d}]}`, want, want-1, 4-want))
		}
		f.rejects(http.StatusBadRequest, plan+"to=", plan+"to=soon", apply+"{}", apply+"{",
			apply+`{"moves": [{"topic": "orders", "to": -1}]}`)
		f.rejects(http.StatusNotFound, plan+"to=end&topic=absent", apply+`{"moves": [{"topic": "absent"}]}`,
			apply+`{"moves": [{"topic": "orders"}, {"topic": "orders", "partition": 2}]}`)
		f.rejects(http.StatusConflict, apply+`{"relative": true, "moves": [{"topic": "orders", "from": 0, "to": 2}]}`)
		f.expect("GET group?group=billing", `{"lag": 3}`)

		f.expect(apply+`{"relative": true, "moves": [{"topic": "orders", "from": 1, "to": 2}, {"topic": "payments", "to": 1},
			{"topic": "orders", "partition": 1, "from": -1, "to": 0}]}`, `{"absent": 0}`)
		f.expect("GET group?group=billing", `{"list": {"rows": [{"committed": 2}, {"committed": 0}, {"committed": 1}]}}`)
		f.expect(apply+`{"moves": [{"topic": "orders", "from": 99, "to": 0}]}`, `{}`)
		f.expect("GET group?group=billing", `{"lag": 5}`)
	})
}

func TestGroupsOfEachTypeAreMovedOnlyAfterTheirMembersAreEvicted(t *testing.T) {
	for kind, join := range map[string]func(*fixture){
		"classic":  func(f *fixture) { f.join("g", eager()) },
		"consumer": func(f *fixture) { f.join("g", kgo.ServerSideBalancer()) },
		"share":    func(f *fixture) { f.newClient(kgo.ShareGroup("g"), kgo.ConsumeTopics("orders")) },
		"streams":  func(f *fixture) { f.joinStreams("g") },
	} {
		t.Run(kind, func(t *testing.T) {
			withConsole(t, "orders:2 payments:1", func(f *fixture) {
				f.produce("orders", 0, "a", "b", "c")
				join(f)
				time.Sleep(settleTime)
				f.expect("GET group?group=g", `{"type": "`+kind+`", "members": [{"partitions": {"orders": [0, 1]}}],
					"list": {"rows": [{"partition": 0, "end": 3, "owner": "app"}, {"partition": 1, "owner": "app"}]}}`)
				f.expect("GET group/plan?group=g&to=end", `{"members": 1, "cooperative": false, "assignorUnknown": false}`)
				const move = `POST group/offsets?group=g {"moves": [{"topic": "orders", "to": 1}, {"topic": "payments"},
					{"topic": "orders", "partition": 1}]`
				f.rejects(http.StatusConflict, move+"}")
				f.expect(move+`, "evict": true}`, `{"absent": 0}`)
				f.expect("GET group?group=g", `{"list": {"rows": [{"committed": 1, "lag": 2}, {"committed": 0},
					{"topic": "payments", "committed": 0}]}}`)
			})
		})
	}
}

// joinStreams adds a member to a streams group, and sends heartbeats until it has the tasks of orders.
func (f *fixture) joinStreams(group string) {
	join := kmsg.NewPtrStreamsGroupHeartbeatRequest()
	join.Group, join.MemberID, join.RebalanceTimeoutMillis, join.ProcessID = group, "member", 60_000, new("process")
	join.ActiveTasks, join.StandbyTasks, join.WarmupTasks = []kmsg.TaskIDs{}, []kmsg.TaskIDs{}, []kmsg.TaskIDs{}
	join.Topology = &kmsg.StreamsGroupHeartbeatRequestTopology{
		Subtopologies: []kmsg.StreamsGroupHeartbeatRequestTopologySubtopology{
			{SubtopologyID: "0", SourceTopics: []string{"orders"}}}}
	f.commit("other", "payments", 0, 0) // creates the offsets topic
	broker := f.client.Broker(1)
	resp := testkit.Must(join.RequestWith(f.t.Context(), broker))
	for i := 0; len(resp.ActiveTasks) == 0; i++ {
		if resp.ErrorCode != 0 || i == 20 {
			f.t.Fatalf("the member has no tasks: %+v", resp)
		}
		time.Sleep(time.Second)
		heartbeat := kmsg.NewPtrStreamsGroupHeartbeatRequest()
		heartbeat.Group, heartbeat.MemberID, heartbeat.MemberEpoch = group, join.MemberID, resp.MemberEpoch
		resp = testkit.Must(heartbeat.RequestWith(f.t.Context(), broker))
	}
}

// joinSilently adds a member to a classic group that sends nothing afterwards.
func (f *fixture) joinSilently(group, assignor string) (memberID string) {
	joined := testkit.Must((&kmsg.JoinGroupRequest{Group: group, InstanceID: new("silent"), ProtocolType: "consumer",
		SessionTimeoutMillis: 300_000, RebalanceTimeoutMillis: 300_000,
		Protocols: []kmsg.JoinGroupRequestProtocol{{Name: assignor}}}).RequestWith(f.t.Context(), f.client))
	testkit.Must((&kmsg.SyncGroupRequest{Group: group, MemberID: joined.MemberID, Generation: joined.Generation,
		ProtocolType: joined.ProtocolType, Protocol: joined.Protocol}).RequestWith(f.t.Context(), f.client))
	return joined.MemberID
}

func TestOneMemberIsEvicted(t *testing.T) {
	withConsole(t, "orders:1", func(f *fixture) {
		evict := fmt.Sprintf(`POST group/evict?group=g {"member": %q}`, f.joinSilently("g", "range"))
		f.rejects(http.StatusBadRequest, "POST group/evict?group=g {")
		f.fail(faults.Rule{API: "LeaveGroup", Error: "NOT_COORDINATOR"})
		f.rejects(http.StatusBadGateway, evict)
		f.rejects(http.StatusNotFound, `POST group/evict?group=g {"member": "other"}`)
		f.expect(evict, `{}`)
		f.expect("GET group?group=g", `{"memberCount": 0}`)
	})
}

func TestCooperativeMembersResumeAtTheNewOffsets(t *testing.T) {
	withConsole(t, "orders:1", func(f *fixture) {
		f.produce("orders", 0, "a", "b")
		member := f.join("g")
		testkit.Poll(f.t, member, 2)
		time.Sleep(settleTime)
		f.expect("GET group/plan?group=g&to=1", `{"cooperative": true}`)
		start := time.Now()
		f.expect(`POST group/offsets?group=g {"moves": [{"topic": "orders", "to": 1}], "evict": true}`, `{"absent": 0}`)
		if waited := time.Since(start); waited >= 10*time.Second {
			f.t.Errorf("the console waited for %v, although the member was back", waited)
		}
		time.Sleep(settleTime)
		f.expect("GET group?group=g", `{"members": [{"clientId": "app"}], "lag": 1}`)
		if got := member.PollFetches(testkit.Within(f.t, time.Minute)).Records(); len(got) != 1 || got[0].Offset != 1 {
			f.t.Errorf("the member continues with %v, want offset 1", got)
		}
	})
}

func TestACooperativeMemberThatStaysAwayIsReported(t *testing.T) {
	for name, rejectsConsole := range map[string]bool{"the console joins": false, "the console is rejected": true} {
		t.Run(name, func(t *testing.T) {
			withConsole(t, "orders:1", func(f *fixture) {
				f.joinSilently("g", "cooperative-sticky")
				if rejectsConsole {
					f.fail(faults.Rule{API: "JoinGroup", Error: "INVALID_SESSION_TIMEOUT"})
				}
				f.expect(`POST group/offsets?group=g {"moves": [{"topic": "orders", "to": 7}], "evict": true}`, `{"absent": 1}`)
				f.expect("GET group?group=g", `{"memberCount": 0, "list": {"rows": [{"committed": 7}]}}`)
			})
		})
	}
}

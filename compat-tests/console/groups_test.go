package console

import (
	"encoding/json"
	"fmt"
	"net/url"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/kbroker/kbroker/compat-tests/proc"
)

// quickGroups are settings with which members get their partitions soon.
func quickGroups() (args []string) {
	for _, kind := range []string{"consumer", "share", "streams"} {
		for _, setting := range []string{"heartbeat.interval.ms=200", "min.heartbeat.interval.ms=200"} {
			args = append(args, "--set", "group."+kind+"."+setting)
		}
	}
	return append(args, "--set", "group.streams.initial.rebalance.delay.ms=0")
}

// joinStreams makes a member of a streams group that has all tasks of a topic, and then stays idle.
func joinStreams(t *testing.T, addr, group, topic string) {
	req := kmsg.NewPtrStreamsGroupHeartbeatRequest()
	req.Group, req.MemberID, req.RebalanceTimeoutMillis, req.ProcessID = group, "streamer", 300_000, new("process")
	req.ActiveTasks, req.StandbyTasks, req.WarmupTasks = []kmsg.TaskIDs{}, []kmsg.TaskIDs{}, []kmsg.TaskIDs{}
	req.Topology = &kmsg.StreamsGroupHeartbeatRequestTopology{
		Subtopologies: []kmsg.StreamsGroupHeartbeatRequestTopologySubtopology{
			{SubtopologyID: "0", SourceTopics: []string{topic}}}}
	versions := kversion.Stable()
	versions.SetMaxKeyVersion(req.Key(), 0)
	cl := client(t, addr, kgo.MaxVersions(versions))
	coordinator := kadm.NewClient(cl).FindGroupCoordinators(t.Context(), group)[group]
	resp, err := req.RequestWith(t.Context(), cl.Broker(int(coordinator.NodeID)))
	if err != nil || resp.ErrorCode != 0 {
		t.Fatalf("joining %s: %+v, %v", group, resp, err)
	}
}

// The console of one broker sees and changes state on the other brokers.
func TestCluster(t *testing.T) {
	cluster := proc.StartCluster(t, proc.ClusterConfig{Nodes: 3, Key: "a key for the console's test",
		Args: append(quickGroups(), "--profile", "production", "--ui", "write", "--set", "group.initial.rebalance.delay.ms=0",
			"--set", "offsets.topic.num.partitions=3", "--set", "share.coordinator.state.topic.num.partitions=3")})
	c := callerOf(t, cluster.Nodes[0])
	c.refused("GET /v1/topics", nil, 403, "--control=on")
	c.refused("GET requests", nil, 404, "--control=on")
	c.must("POST topics", object{"name": "orders", "partitions": 3})
	for i := range 12 {
		c.await("POST records?topic=orders",
			object{"partition": i % 3, "value": object{"form": "text", "text": fmt.Sprint(i)}}, `"offset"`)
	}
	c.await("GET topic?topic=orders", nil, `"records":12`, `"leader":1`, `"leader":2`, `"leader":3`)
	if got := c.values("topic=orders&from=3"); got != "9 10 11" {
		t.Errorf("found %q", got)
	}
	c.await("GET disks", nil, `"total":3`)

	for _, kind := range []string{"classic", "consumer", "share", "streams"} {
		t.Run(kind, func(t *testing.T) {
			name := kind + " /?#&ü"
			c, query := callerOf(t, cluster.Nodes[0]), "?group="+url.QueryEscape(name)
			opts := map[string][]kgo.Opt{
				"classic": {kgo.ConsumerGroup(name), kgo.DisableAutoCommit(), kgo.InstanceID("box"),
					kgo.Balancers(kgo.RangeBalancer())},
				"consumer": {kgo.ConsumerGroup(name), kgo.DisableAutoCommit(), kgo.ServerSideBalancer()},
				"share":    {kgo.ShareGroup(name)},
			}[kind]
			if kind == "streams" {
				joinStreams(t, cluster.Addrs(), name, "orders")
			} else {
				member := client(t, cluster.Addrs(), append(opts, kgo.ConsumeTopics("orders"))...)
				go member.PollFetches(t.Context())
				c.await("GET group"+query, nil, `"orders":[0,1,2]`)
				if kind != "classic" { // that one is static, and has its next heartbeat in three seconds
					id := decode[struct{ Members []struct{ ID string } }](t, c.must("GET group"+query, nil)).Members[0].ID
					c.must("POST group/evict"+query, object{"member": id})
				}
				member.Close()
			}
			if kind == "classic" || kind == "streams" {
				c.await("GET group"+query, nil, `"type":"`+kind, `"memberCount":1`, `"lag":12`)
			} else {
				c.await("GET group"+query, nil, `"type":"`+kind, `"memberCount":0`)
			}
			plan := func(to string) json.RawMessage {
				return decode[struct{ Moves json.RawMessage }](t, c.must("GET group/plan"+query+"&topic=orders&to="+to, nil)).Moves
			}
			moves := plan("1")
			if kind == "streams" {
				c.refused("POST group/offsets"+query, object{"moves": moves}, 409, "has active members")
			}
			c.must("POST group/offsets"+query, object{"moves": moves, "evict": true})
			c.await("GET group"+query, nil, `"memberCount":0`, `"partition":2,"committed":1`)
			c.refused("POST group/offsets"+query, object{"moves": moves, "relative": true}, 409, "advanced to offset 1")
			c.must("POST group/offsets"+query, object{"moves": plan("%2B2")})
			c.await("GET group"+query, nil, `"partition":0,"committed":3`)
		})
	}
	for _, node := range cluster.Nodes {
		callerOf(t, node).await("GET topic/readers?topic=orders", nil, `"total":4`)
	}

	// A topic with one replica loses a partition with its broker. The rest is shown, and the loss is reported.
	c.must("POST topics", object{"name": "single", "partitions": 3, "replicas": 1})
	cluster.Nodes[2].Kill()
	c.await("POST records/search?topic=single", object{}, "Some records could not be loaded")
	c.await("GET topics", nil, `"troubled":1,"records":-1`, `"troubled":3,"records":12`)
	c.await("GET groups", nil, `"total":4`)
}

// These members commit far more often than they send heartbeats, so it is a commit that learns of the eviction.
func TestGroups_that_are_cooperative_resume_at_the_new_offsets(t *testing.T) {
	for _, members := range []int{1, 3} {
		t.Run(fmt.Sprint(members, " members"), func(t *testing.T) {
			t.Parallel()
			const partitions = 3
			b := proc.Start(t, "--data-dir", "memory:", "--topic", fmt.Sprint("t:", partitions))
			c, writer := callerOf(t, b), client(t, b.Addr, inPartitions())
			var running sync.WaitGroup
			t.Cleanup(running.Wait)
			firsts := make(chan int32, 100) // partitions whose first record was read
			for i := range members {
				opts := []kgo.Opt{kgo.ConsumerGroup("g"), kgo.ConsumeTopics("t"), kgo.HeartbeatInterval(2 * time.Second),
					kgo.AutoCommitInterval(100 * time.Millisecond), kgo.FetchMaxWait(100 * time.Millisecond)}
				if i == 1 {
					opts = append(opts, kgo.InstanceID("box"))
				}
				member := client(t, b.Addr, opts...)
				running.Go(func() {
					for t.Context().Err() == nil {
						for r := range member.PollFetches(t.Context()).RecordsAll() {
							if r.Offset == 0 {
								firsts <- r.Partition
							}
						}
					}
				})
			}
			running.Go(func() {
				for i := int32(0); t.Context().Err() == nil; i++ {
					writer.Produce(t.Context(), &kgo.Record{Topic: "t", Partition: i % partitions}, nil)
					time.Sleep(10 * time.Millisecond)
				}
			})
			awaitFirsts := func(when string) {
				for read := map[int32]bool{}; len(read) < partitions; {
					select {
					case n := <-firsts:
						read[n] = true
					case <-time.After(patience):
						t.Fatalf("%s, only %v were read from the start: %s", when, read, c.must("GET group?group=g", nil))
					}
				}
			}
			settled := []string{fmt.Sprint(`"memberCount":`, members), `"state":"Stable"`, `"t":[0`, `2]}`}
			c.await("GET group?group=g", nil, settled...)
			awaitFirsts("at first")
			time.Sleep(time.Second) // franz-go sends its first heartbeat early
			for len(firsts) > 0 {
				<-firsts
			}

			c.await("GET group?group=g", nil, settled...)
			plan := decode[struct{ Moves json.RawMessage }](t, c.must("GET group/plan?group=g&to=start", nil))
			moved := c.must("POST group/offsets?group=g", object{"moves": plan.Moves, "evict": true})
			if absent := decode[struct{ Absent int }](t, moved).Absent; absent != 0 {
				t.Errorf("%d members didn't come back", absent)
			}
			awaitFirsts("after the move")
			c.await("GET group?group=g", nil, settled...)
		})
	}
}

func TestGroups_that_are_cooperative_are_moved_though_a_member_stays_away(t *testing.T) {
	t.Parallel()
	b := proc.Start(t, "--data-dir", "memory:", "--topic", "t:1")
	c := callerOf(t, b)
	cl := client(t, b.Addr)
	joined, err := (&kmsg.JoinGroupRequest{Group: "g", InstanceID: new("silent"), ProtocolType: "consumer",
		SessionTimeoutMillis: 300_000, RebalanceTimeoutMillis: 300_000,
		Protocols: []kmsg.JoinGroupRequestProtocol{{Name: "cooperative-sticky"}}}).RequestWith(t.Context(), cl)
	check(t, err)
	_, err = (&kmsg.SyncGroupRequest{Group: "g", MemberID: joined.MemberID, Generation: joined.Generation,
		ProtocolType: joined.ProtocolType, Protocol: joined.Protocol}).RequestWith(t.Context(), cl)
	check(t, err)
	c.await("GET group/plan?group=g&to=end", nil, `"cooperative":true`)
	moved := c.must("POST group/offsets?group=g", object{"moves": []object{{"topic": "t", "to": 7}}, "evict": true})
	if absent := decode[struct{ Absent int }](t, moved).Absent; absent != 1 {
		t.Errorf("%d members are said to be absent", absent)
	}
	c.await("GET group?group=g", nil, `"committed":7`, `"memberCount":0`)
}

func TestGroups_with_short_names_are_all_listed(t *testing.T) {
	c := callerOf(t, proc.Start(t, "--data-dir", "memory:", "--topic", "t:1"))
	for i := range 600 {
		c.must(fmt.Sprintf("POST /v1/groups/%d/offsets", i), object{"topic": "t", "offset": "end"})
	}
	c.await("GET groups", nil, `"total":600`)
}

func TestLag_has_partitions_that_a_group_has_not_begun(t *testing.T) {
	b := proc.Start(t, "--topic", "orders:2")
	c, offsets := callerOf(t, b), kadm.Offsets{}
	offsets.AddOffset("orders", 0, 0, -1)
	if err := kadm.NewClient(client(t, b.Addr)).CommitAllOffsets(t.Context(), "billing", offsets); err != nil {
		t.Fatal(err)
	}
	c.must("POST records?topic=orders", object{"partition": 1, "value": object{"form": "text", "text": "a"}})
	c.await("GET group?group=billing", nil, `"partition":1,"committed":-1,"next":0,"end":1,"lag":1`)
}

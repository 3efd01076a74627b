package httpapi

import (
	"encoding/json"
	"net/http"
	"testing"
	"time"

	"github.com/kbroker/kbroker/internal/testutil/released"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// Scripts parse this response, as does kbroker cluster status in other versions.
func TestReleased_cluster_status(t *testing.T) {
	number := func(n int64) *int64 { return &n }
	want := ClusterStatus{
		ClusterID: "Iw2J32raRq2ikuLUUQ_oag", Node: 1, Healthy: true, Problems: []string{"broker 2 is fenced"}, Controller: 1,
		Quorum: QuorumStatus{
			LeaderEpoch: 7, HighWatermark: 10, LogEndOffset: 11, AppliedOffset: 9,
			Voters:    []QuorumReplica{{ID: 1, Lag: number(3), SilentMillis: number(40)}, {ID: 2}},
			Observers: []QuorumReplica{{ID: 4, Lag: number(1), SilentMillis: number(50)}},
		},
		Nodes: []NodeStatus{
			{ID: 1, Rack: "a", State: "active", Role: "controller", Version: "1.4.0",
				Endpoints: []string{"PLAINTEXT://broker-1:9092"}, Internal: "broker-1:7946", Leaders: 2, Replicas: 3},
		},
		Partitions: PartitionsStatus{Total: 9, UnderReplicated: 3, UnderMinISR: 2, Offline: 1},
		Unhealthy: []PartitionStatus{{Topic: "orders", Partition: 2, Leader: -1, Replicas: []int32{1, 2},
			ISR: []int32{2}, UnderReplicated: true, UnderMinISR: true, Offline: true}},
		UnhealthyOmitted: 5,
	}
	code, body := ask(t, newServer(t, Deps{Cluster: &fakeCluster{status: &want}}), http.MethodGet, "/cluster", "")
	if code != http.StatusOK {
		t.Fatalf("/cluster answers %d", code)
	}
	var got ClusterStatus
	testkit.Check(t, json.Unmarshal(released.Form(t, "cluster.json", []byte(body)), &got))
	released.Same(t, "cluster.json", got, want)

	only := NodeStatus{ID: 5, ControllerOnly: true, State: "active", Role: "voter", Endpoints: []string{}}
	document, err := json.Marshal(only)
	testkit.Check(t, err)
	var node NodeStatus
	testkit.Check(t, json.Unmarshal(released.Form(t, "controller-only.json", document), &node))
	released.Same(t, "controller-only.json", node, only)
	want.Nodes = append(want.Nodes, only)

	later := ClusterStatus{Warnings: []string{"a risk"}, LastBackup: time.Date(2026, 3, 1, 3, 0, 4, 0, time.UTC)}
	document, err = json.Marshal(later)
	testkit.Check(t, err)
	got = ClusterStatus{}
	testkit.Check(t, json.Unmarshal(released.Form(t, "cluster-warnings.json", document), &got))
	released.Same(t, "cluster-warnings.json", got, later)

	moving := ClusterStatus{Nodes: []NodeStatus{{Cordoned: true, DeletedEarlyBytes: 5}},
		Partitions: PartitionsStatus{Reassigning: 1},
		Reassignments: []Reassignment{{Topic: "orders", Partition: 2, Replicas: []int32{1, 2}, Adding: []int32{1},
			Removing: []int32{2}}},
		Throttle: &Throttle{Topics: 1,
			Rates: []ThrottleRate{{Broker: new(int32(2)), LeaderBytesPerSecond: 3, FollowerBytesPerSecond: 4}}}}
	got = ClusterStatus{}
	testkit.Check(t, json.Unmarshal(released.Form(t, "cluster-moves.json", testkit.Must(json.Marshal(moving))), &got))
	released.Same(t, "cluster-moves.json", got, moving)

	var detailed ClusterStatus
	detailed.AddProblems(Problem{Kind: ProblemOffline, Cause: "orders-2 is offline", Remedy: "start broker 2"})
	got = ClusterStatus{}
	testkit.Check(t, json.Unmarshal(released.Form(t, "cluster-problems.json", testkit.Must(json.Marshal(detailed))), &got))
	released.Same(t, "cluster-problems.json", got, detailed)
	released.Filled(t, want, later, moving, detailed)
}

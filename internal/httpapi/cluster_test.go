package httpapi

import (
	"context"
	"encoding/json"
	"net/http"
	"reflect"
	"strings"
	"testing"
)

// fakeCluster is a cluster whose status the test sets. A nil status means that it is not known yet.
type fakeCluster struct {
	waits  string
	status *ClusterStatus
	stats  ClusterStats
	most   int
}

func (f *fakeCluster) Status(_ context.Context, most int) (ClusterStatus, bool) {
	f.most = most
	if f.status == nil {
		return ClusterStatus{}, false
	}
	return *f.status, true
}

func (f *fakeCluster) Stats(context.Context) (ClusterStats, bool) { return f.stats, f.status != nil }

func (f *fakeCluster) Waiting() Problem { return Problem{Cause: f.waits} }

func (f *fakeCluster) Behind() string { return f.waits }

func TestServer_caught_up(t *testing.T) {
	for want, c := range map[string]struct {
		ready  bool
		reason string
		status int
	}{
		"caught up\n":             {true, "", http.StatusOK},
		"not caught up: behind\n": {true, "behind", http.StatusServiceUnavailable},
		"not ready\n":             {false, "", http.StatusServiceUnavailable},
	} {
		s := newServer(t, Deps{Ready: func() bool { return c.ready }, Cluster: &fakeCluster{waits: c.reason}})
		if status, body := ask(t, s, http.MethodGet, "/caught-up", ""); status != c.status || body != want {
			t.Errorf("got %d %q, want %d %q", status, body, c.status, want)
		}
		if status, _ := ask(t, s, http.MethodGet, "/ready", ""); (status == http.StatusOK) != c.ready {
			t.Errorf("%q: /ready responds with %d", want, status)
		}
	}
}

func TestServer_reports_what_it_is_waiting_for(t *testing.T) {
	f := &fakeCluster{waits: "2 of 3 are there"}
	s := newServer(t, Deps{Cluster: f, Ready: func() bool { return false }})
	for _, path := range []string{"/ready", "/cluster"} {
		if _, body := ask(t, s, http.MethodGet, path, ""); !strings.HasSuffix(body, ": 2 of 3 are there\n") {
			t.Errorf("%s answers %q", path, body)
		}
	}
	f.waits = ""
	if _, body := ask(t, s, http.MethodGet, "/ready", ""); body != "not ready\n" {
		t.Errorf("where nothing is waited for /ready answers %q", body)
	}
}

func TestServer_cluster(t *testing.T) {
	if code, _ := ask(t, newServer(t, Deps{}), http.MethodGet, "/cluster", ""); code != http.StatusNotFound {
		t.Errorf("without a cluster /cluster answers %d", code)
	}
	f := &fakeCluster{}
	s := newServer(t, Deps{Cluster: f})
	if code, _ := ask(t, s, http.MethodGet, "/cluster", ""); code != http.StatusServiceUnavailable {
		t.Errorf("/cluster answers %d while nothing is known", code)
	}
	if got := strings.Join(metrics(t, s), "\n"); strings.Contains(got, "kbroker_raft") {
		t.Error("there are metrics of a cluster that nothing is known of")
	}
	lag := int64(3)
	f.status = &ClusterStatus{
		ClusterID: "c", Node: 1, Problems: []string{"broker 2 is fenced"}, Controller: 1,
		Quorum: QuorumStatus{LeaderEpoch: 7, HighWatermark: 10, LogEndOffset: 11, AppliedOffset: 10,
			Voters: []QuorumReplica{{ID: 1, Lag: &lag}}, Observers: []QuorumReplica{}},
		Nodes: []NodeStatus{{ID: 1, State: NodeActive, Role: RoleController, Endpoints: []string{"A://h:1"}, Leaders: 2,
			Replicas: 3}},
		Unhealthy: []PartitionStatus{{Topic: "t", Leader: -1, Replicas: []int32{1, 2}, ISR: []int32{2}, Offline: true}},
	}
	code, body := ask(t, s, http.MethodGet, "/cluster", "")
	var got ClusterStatus
	if err := json.Unmarshal([]byte(body), &got); code != http.StatusOK || err != nil ||
		!reflect.DeepEqual(got, *f.status) {
		t.Errorf("/cluster answers %d %s, %v", code, body, err)
	}
	if f.most != maxPartitionsListed {
		t.Errorf("%d partitions were asked for", f.most)
	}
	if code, _ := ask(t, s, http.MethodPost, "/cluster", ""); code != http.StatusMethodNotAllowed {
		t.Errorf("POST /cluster answers %d", code)
	}
}

func TestMetrics_cluster(t *testing.T) {
	f := &fakeCluster{status: &ClusterStatus{}, stats: ClusterStats{
		Leaders: 1, Replicas: 2, UnderReplicated: 3, UnderMinISR: 4, Offline: 5, Fenced: 6, Active: 7, ActiveController: true,
		ISRShrinks: 8, ISRExpands: 9, Elections: 10, UncleanElections: 11, ControllerElections: 21,
		Lag:  map[int32]FollowerLag{2: {Max: 12, Sum: 13, OutOfSync: 14}},
		Term: 15, CommittedOffset: 16, AppliedOffset: 17, Voters: 18, Observers: 19, VoterLag: map[int32]int64{3: 20},
	}}
	wantMetrics(t, newServer(t, Deps{Cluster: f}),
		"kbroker_partition_leaders 1", "kbroker_partition_replicas 2", "kbroker_under_replicated_partitions 3",
		"kbroker_under_min_isr_partitions 4",
		"kbroker_offline_partitions 5", "kbroker_fenced_brokers 6", "kbroker_active_brokers 7", "kbroker_active_controller 1",
		"kbroker_isr_shrinks_total 8", "kbroker_isr_expands_total 9", "kbroker_leader_elections_total 10",
		"kbroker_unclean_leader_elections_total 11", "kbroker_controller_elections_total 21",
		`kbroker_follower_lag_max{follower="2"} 12`, `kbroker_follower_lag_sum{follower="2"} 13`,
		`kbroker_follower_out_of_sync_partitions{follower="2"} 14`,
		"kbroker_raft_term 15", "kbroker_raft_committed_offset 16", "kbroker_raft_applied_offset 17",
		"kbroker_raft_voters 18", "kbroker_raft_observers 19",
		`kbroker_raft_lag{node="3"} 20`)
}

func TestMetrics_a_node_that_has_not_joined_is_not_the_controller(t *testing.T) {
	wantMetrics(t, newServer(t, Deps{Cluster: &fakeCluster{}}), "kbroker_active_controller 0")
}

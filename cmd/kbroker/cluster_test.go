package main

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/kbroker/kbroker/internal/httpapi"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// serveCluster starts a server that serves /cluster, and returns the --http flag for it.
func serveCluster(t *testing.T, code int, status httpapi.ClusterStatus) string {
	t.Helper()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		expect.Equal(t, "the requested path", r.URL.Path, "/cluster")
		w.WriteHeader(code)
		_ = json.NewEncoder(w).Encode(status)
	}))
	t.Cleanup(server.Close)
	return "--http=" + server.Listener.Addr().String()
}

func wellCluster() httpapi.ClusterStatus {
	lag := int64(0)
	return httpapi.ClusterStatus{
		ClusterID: "abc", Node: 1, Healthy: true, Problems: []string{}, Controller: 1,
		Quorum: httpapi.QuorumStatus{LeaderEpoch: 4, HighWatermark: 30, AppliedOffset: 29,
			Voters: []httpapi.QuorumReplica{{ID: 1, Lag: &lag}, {ID: 2}}, Observers: []httpapi.QuorumReplica{{ID: 7}}},
		Nodes: []httpapi.NodeStatus{
			{ID: 1, State: "active", Role: "controller", Version: "1.2.3", Endpoints: []string{"A://h:1"}, Internal: "i:1",
				Leaders: 2, Replicas: 3},
			{ID: 2, State: "active", Role: "voter", Rack: "r", Leaders: 1, Replicas: 3},
		},
		Partitions: httpapi.PartitionsStatus{Total: 3},
	}
}

func wantLines(t *testing.T, out string, want ...string) {
	t.Helper()
	got := map[string]bool{}
	for line := range strings.Lines(out) {
		got[strings.Join(strings.Fields(line), " ")] = true
	}
	for _, line := range want {
		if !got[line] {
			t.Errorf("there is no line %q in\n%s", line, out)
		}
	}
}

func TestClusterStatus_shows_a_healthy_cluster(t *testing.T) {
	r := execute(t, nil, "cluster", "status", serveCluster(t, http.StatusOK, wellCluster()))
	if r.code != 0 || r.errOut != "" {
		t.Errorf("cluster status: got exit code %d and the error %q, want 0 and none", r.code, r.errOut)
	}
	wantLines(t, r.out,
		"cluster abc",
		"controller broker 1, epoch 4, metadata committed up to offset 30 (as seen by broker 1, at offset 29)",
		"partitions 3, under-replicated 0, under min.insync.replicas 0, offline 0",
		"1 active controller 0 2 3 - 1.2.3 A://h:1 i:1",
		"2 active voter - 1 3 r - - -",
		"7 not registered observer - 0 0 - - - -",
	)
	if strings.Contains(r.out, "PROBLEM") {
		t.Errorf("the status of a healthy cluster: want no PROBLEM column, got:\n%s", r.out)
	}
}

func TestClusterStatus_shows_dedicated_controllers(t *testing.T) {
	s := wellCluster()
	s.Controller, s.Node, s.Quorum.Observers = 5, 5, nil
	s.Nodes = append(s.Nodes, httpapi.NodeStatus{ID: 5, ControllerOnly: true, State: "active", Role: "controller",
		Internal: "i:5"})
	r := execute(t, nil, "cluster", "status", serveCluster(t, http.StatusOK, s))
	wantLines(t, r.out,
		"controller node 5, epoch 4, metadata committed up to offset 30 (as seen by node 5, at offset 29)",
		"5 active controller - - - - - - i:5")
}

func TestClusterStatus_shows_warnings_and_the_backup_without_failing(t *testing.T) {
	s := wellCluster()
	s.Warnings, s.LastBackup = []string{"a risk"}, time.Date(2026, 3, 1, 3, 0, 4, 0, time.UTC)
	r := execute(t, nil, "cluster", "status", serveCluster(t, http.StatusOK, s))
	wantLines(t, r.out, "warning a risk", "backup 2026-03-01T03:00:04Z")
	expect.Equal(t, "the exit code", r.code, 0)
}

func TestClusterStatus_reports_problems_and_fails(t *testing.T) {
	s := wellCluster()
	s.Healthy, s.Problems, s.Controller = false, []string{"broker 2 is fenced", "there is no controller"}, -1
	for i := range int32(partitionsShown + 1) {
		s.Unhealthy = append(s.Unhealthy, httpapi.PartitionStatus{Topic: "t", Partition: i, Leader: -1,
			Replicas: []int32{1, 2}, UnderReplicated: true, UnderMinISR: true, Offline: true})
	}
	s.Unhealthy[1].Leader, s.Unhealthy[1].ISR = 1, []int32{1}
	s.Unhealthy[1].Offline, s.Unhealthy[1].UnderMinISR = false, false
	s.UnhealthyOmitted = 5
	address := serveCluster(t, http.StatusOK, s)
	r := execute(t, nil, "cluster", "status", address)
	if want := "kbroker: the cluster is unhealthy: broker 2 is fenced, there is no controller\n"; r.code != 1 ||
		r.errOut != want {
		t.Errorf("cluster status: got exit code %d and %q, want 1 and %q", r.code, r.errOut, want)
	}
	wantLines(t, r.out, "controller none, epoch 4, metadata committed up to offset 30 (as seen by broker 1, at offset 29)",
		"partitions 3, under-replicated 0, under min.insync.replicas 0, offline 0 (as seen by broker 1)",
		"t 0 none 1,2 - offline, under min.insync.replicas, under-replicated", "t 1 1 1,2 1 under-replicated", "and 6 more")

	r = execute(t, nil, "cluster", "status", "--json", address)
	var got httpapi.ClusterStatus
	if err := json.Unmarshal([]byte(r.out), &got); r.code != 1 || err != nil || !reflect.DeepEqual(got, s) {
		t.Errorf("cluster status --json: got exit code %d, decoding error %v and %s, want 1 and %+v", r.code, err, r.out, s)
	}
}

func TestClusterStatus_internal_topics_hide_no_others(t *testing.T) {
	s := wellCluster()
	for _, topic := range slices.Concat(slices.Repeat([]string{"__consumer_offsets"}, 50), []string{"orders"}) {
		s.Unhealthy = append(s.Unhealthy, httpapi.PartitionStatus{Topic: topic, Leader: 1, Replicas: []int32{1, 2},
			ISR: []int32{1}, UnderReplicated: true})
	}
	r := execute(t, nil, "cluster", "status", serveCluster(t, http.StatusOK, s))
	wantLines(t, r.out, "orders 0 1 1,2 1 under-replicated", "and 47 more of __consumer_offsets")
}

func TestClusterStatus_explains_why_it_got_no_status(t *testing.T) {
	gone := "--http=" + testkit.FreeAddr(t)
	other := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = w.Write([]byte("hello"))
	}))
	defer other.Close()
	// This server closes the connection, as a Kafka port does.
	kafka := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }))
	defer kafka.Close()
	secure := httptest.NewTLSServer(http.NotFoundHandler())
	defer secure.Close()
	for _, c := range []struct {
		name, address, errOut string
		code                  int
	}{
		{"the port of Kafka's clients", kafka.Listener.Addr().String(), "9644 by default", 1},
		{"a TLS port without --http-tls", secure.Listener.Addr().String(), "requires TLS. Pass --http-tls", 1},
		{"not up yet", serveCluster(t, http.StatusServiceUnavailable, httpapi.ClusterStatus{}), "responded with HTTP 503", 1},
		{"nobody there", gone, "no response", 1},
		{"something else", "--http=" + other.Listener.Addr().String(), "is not a kbroker", 1},
		{"an argument", strings.TrimPrefix(gone, "--http="), "no response", 1},
		{"not an address", "here", `unknown command "here"`, 2},
		{"HTTP is disabled", "--http=off", "HTTP is disabled", 1},
		{"an unknown flag", "--xml", "unknown flag", 2},
	} {
		t.Run(c.name, func(t *testing.T) {
			if r := execute(t, nil, "cluster", "status", c.address); r.code != c.code ||
				!strings.Contains(r.errOut, c.errOut) || r.out != "" {
				t.Errorf("exit code %d, %q %q, want %d and %q", r.code, r.out, r.errOut, c.code, c.errOut)
			}
		})
	}
}

func TestClusterStatus_escapes_text_from_other_nodes(t *testing.T) {
	status := wellCluster()
	status.Nodes[1].Rack = "a\x1b[2J\nb"
	if r := execute(t, nil, "cluster", "status", serveCluster(t, http.StatusOK, status)); !strings.Contains(r.out,
		`a\x1b[2J\nb`) {
		t.Errorf("cluster status: got %q, want the rack's control characters escaped", r.out)
	}
}

func TestClusterStatus_shows_cordons_reassignments_and_throttles(t *testing.T) {
	s := wellCluster()
	s.Nodes[1].Cordoned = true
	s.Partitions.Reassigning = 2
	s.Reassignments = []httpapi.Reassignment{{Topic: "t", Partition: 5, Replicas: []int32{1, 2}, Adding: []int32{1},
		Removing: []int32{2}}}
	s.Throttle = &httpapi.Throttle{Topics: 1, Rates: []httpapi.ThrottleRate{{LeaderBytesPerSecond: 1 << 20}}}
	wantLines(t, execute(t, nil, "cluster", "status", serveCluster(t, http.StatusOK, s)).out,
		"2 active,cordoned voter - 1 3 r - - -", "reassigning 2 partitions", "t 5 1,2 1 2", "and 1 more",
		"throttle 1 topic; all brokers: leader 1.0 MiB/s, follower not set")
}

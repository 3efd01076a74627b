package httpapi

import (
	"compress/gzip"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/base/groups"
	"github.com/kbroker/kbroker/internal/httpapi/prom"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/wire"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func newServer(t *testing.T, deps Deps) *Server {
	t.Helper()
	return New(deps)
}

func ask(t *testing.T, s *Server, method, path, body string) (int, string) {
	t.Helper()
	w := httptest.NewRecorder()
	s.Handler().ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), method, path, strings.NewReader(body)))
	return w.Code, w.Body.String()
}

// metrics returns the lines of /metrics that contain samples.
func metrics(t *testing.T, s *Server) []string {
	t.Helper()
	code, body := ask(t, s, http.MethodGet, "/metrics", "")
	if code != http.StatusOK {
		t.Fatalf("/metrics answers %d: %s", code, body)
	}
	return slices.DeleteFunc(strings.Split(body, "\n"), func(l string) bool { return l == "" || l[0] == '#' })
}

func wantMetrics(t *testing.T, s *Server, want ...string) {
	t.Helper()
	got := metrics(t, s)
	for _, line := range want {
		if !slices.Contains(got, line) {
			name, _, _ := strings.Cut(line, "{")
			var near []string
			for _, l := range got {
				if strings.HasPrefix(l, strings.Fields(name)[0]) {
					near = append(near, l)
				}
			}
			t.Errorf("%s isn't there, but %v", line, near)
		}
	}
}

func TestServer_live_and_ready(t *testing.T) {
	ready := false
	s := newServer(t, Deps{Ready: func() bool { return ready }})
	if code, _ := ask(t, s, http.MethodGet, "/live", ""); code != http.StatusOK {
		t.Errorf("/live answers %d", code)
	}
	if code, _ := ask(t, s, http.MethodGet, "/ready", ""); code != http.StatusServiceUnavailable {
		t.Errorf("/ready answers %d before the broker is", code)
	}
	ready = true
	if code, _ := ask(t, s, http.MethodGet, "/ready", ""); code != http.StatusOK {
		t.Errorf("/ready answers %d", code)
	}
	if code, body := ask(t, newServer(t, Deps{Disk: cluster{}}), http.MethodGet, "/ready", ""); code != http.StatusOK ||
		!strings.Contains(body, "the disk is full") {
		t.Errorf("/ready answers %d with %q while the disk is full", code, body)
	}
	if code, _ := ask(t, s, http.MethodPost, "/ready", ""); code != http.StatusMethodNotAllowed {
		t.Errorf("POST /ready answers %d", code)
	}
	if code, _ := ask(t, s, http.MethodGet, "/nothing", ""); code != http.StatusNotFound {
		t.Errorf("/nothing answers %d", code)
	}
}

func TestMetrics_requests_by_API_and_result_with_latencies(t *testing.T) {
	s := newServer(t, Deps{Version: "1.2.3"})
	s.Observe(wire.Observation{Key: 0, Duration: 700 * time.Microsecond, BytesIn: 100, BytesOut: 30})
	s.Observe(wire.Observation{Key: 0, Duration: time.Millisecond, BytesIn: 1, BytesOut: 2})
	s.Observe(wire.Observation{Key: 0, Result: 3, Duration: time.Minute})
	s.Observe(wire.Observation{Key: 18, Result: 35, Duration: time.Microsecond})
	s.Observe(wire.Observation{Key: 1, Result: -1})
	s.Observe(wire.Observation{Key: 1, Result: 30000})
	s.Observe(wire.Observation{Key: -5})
	s.Observe(wire.Observation{Key: 30000})
	wantMetrics(t, s,
		`kbroker_requests_total{api="Produce",result="NONE"} 2`,
		`kbroker_requests_total{api="Produce",result="UNKNOWN_TOPIC_OR_PARTITION"} 1`,
		`kbroker_requests_total{api="ApiVersions",result="UNSUPPORTED_VERSION"} 1`,
		`kbroker_requests_total{api="Fetch",result="UNKNOWN_SERVER_ERROR"} 2`,
		`kbroker_request_duration_seconds_bucket{api="Produce",le="0.0005"} 0`,
		`kbroker_request_duration_seconds_bucket{api="Produce",le="0.001"} 2`,
		`kbroker_request_duration_seconds_bucket{api="Produce",le="30"} 2`,
		`kbroker_request_duration_seconds_bucket{api="Produce",le="+Inf"} 3`,
		`kbroker_request_duration_seconds_count{api="Produce"} 3`,
		`kbroker_request_bytes_total{api="Produce"} 101`,
		`kbroker_response_bytes_total{api="Produce"} 32`,
		`kbroker_build_info{version="1.2.3"} 1`,
	)
	for _, l := range metrics(t, s) {
		if strings.HasPrefix(l, "kbroker_requests_total") && !strings.Contains(l, "Produce") &&
			!strings.Contains(l, "ApiVersions") && !strings.Contains(l, "Fetch") {
			t.Errorf("a request of no API is counted: %s", l)
		}
	}
}

func TestMetrics_concurrent_requests_are_all_counted(t *testing.T) {
	s := newServer(t, Deps{})
	var wg sync.WaitGroup
	for range 8 {
		wg.Go(func() {
			for i := range 1000 {
				s.Observe(wire.Observation{Key: int16(i % 3), Duration: time.Duration(i) * time.Microsecond, BytesIn: 1})
			}
		})
	}
	wg.Wait()
	wantMetrics(t, s, `kbroker_request_duration_seconds_count{api="Produce"} 2672`,
		`kbroker_request_bytes_total{api="Fetch"} 2664`)
}

func TestObserve_costs_nothing_but_additions(t *testing.T) {
	s := newServer(t, Deps{})
	o := wire.Observation{Key: 0, Duration: time.Millisecond, BytesIn: 5, BytesOut: 5}
	s.Observe(o)
	if n := testing.AllocsPerRun(100, func() { s.Observe(o) }); n > 0 {
		t.Errorf("observing allocates %v times", n)
	}
}

func BenchmarkObserve(b *testing.B) {
	s := New(Deps{})
	o := wire.Observation{Key: 0, Duration: 300 * time.Microsecond, BytesIn: 5, BytesOut: 5}
	for b.Loop() {
		s.Observe(o)
	}
}

// cluster is a small cluster with two groups.
type cluster struct{ partitions int }

func (cluster) Brokers() []Broker { return []Broker{{ID: 1, Address: "localhost:9092"}} }

func (cluster) EachTopic(fn func(Topic)) {
	var s replica.TopicStats
	s.MessagesIn.Store(7)
	s.BytesIn.Store(700)
	s.BytesOut.Store(1400)
	fn(Topic{Name: "orders", Partitions: 2, Stats: &s})
	fn(Topic{Name: "not-hosted", Partitions: 1, Elsewhere: true})
}

func (c cluster) EachPartition(fn func(Partition)) {
	fn(Partition{Topic: "orders", Partition: 0, Leader: 1, PreferredLeader: 1, Replicas: 2, InSync: 1, Hosted: true,
		LogStartOffset: 10, HighWatermark: 50, LogEndOff: 60, SizeBytes: 4096})
	fn(Partition{Topic: "orders", Partition: 1, Leader: -1, PreferredLeader: 2, Replicas: 1, InSync: 1})
	for i := range c.partitions {
		fn(Partition{Topic: "many", Partition: int32(i)})
	}
}

func (cluster) EachGroup(fn func(Group)) {
	billing := groupAt("billing", 3, 45)
	billing.AddOffset("orders", 1, 5)
	billing.AddOffset("gone", 0, 9)
	fn(billing)
	fn(groupAt("idle", 0, -1))
	fn(groupAt("ahead", 0, 70))
}

// groupAt returns a group with a committed offset in partition 0 of orders.
func groupAt(id string, members int, committed int64) Group {
	g := Group{Group: groups.Group{ID: id, State: "Empty", Members: make([]groups.Member, members)}}
	if members > 0 {
		g.State = "Stable"
	}
	g.AddOffset("orders", 0, committed)
	return g
}

func (cluster) Connections() ConnectionStats {
	return ConnectionStats{Open: 4, Accepted: 9, Rejected: 2, ParkedRequests: 3,
		Authentications: map[string]AuthenticationStats{"SASL_SSL": {Succeeded: 7, Failed: 8, Expired: 9}}}
}

func (cluster) Cleaner() CleanerStats {
	return CleanerStats{Runs: 6, BytesRead: 1000, BytesWritten: 100, UncleanablePartitions: 1, LastRunMillis: 1500,
		MaxDirtyRatio: 0.25}
}

func (cluster) Disk() DiskStats {
	return DiskStats{Syncs: replica.NewSyncStats(),
		UsedBytes: 4000, BudgetBytes: 9000, EarlyDroppedBytes: 70, RejectedWrites: 5, OfflineDirs: 1,
		Full: true}
}

type slowDisk struct{}

func (slowDisk) Disk() DiskStats {
	syncs := replica.NewSyncStats()
	syncs.Duration.Observe(20 * time.Millisecond)
	syncs.Queued.Add(3)
	syncs.QueueNanos.Add(int64(1500 * time.Millisecond))
	return DiskStats{Syncs: syncs}
}

func TestMetrics_of_syncs_are_in_seconds(t *testing.T) {
	wantMetrics(t, newServer(t, Deps{Disk: slowDisk{}}),
		`kbroker_disk_sync_duration_seconds_bucket{le="0.01"} 0`,
		`kbroker_disk_sync_duration_seconds_bucket{le="0.025"} 1`,
		`kbroker_disk_sync_duration_seconds_sum 0.02`,
		`kbroker_disk_queued_syncs 3`,
		`kbroker_disk_sync_backlog_seconds 0`,
		`kbroker_disk_sync_queue_seconds_total 1.5`)
}

// emptied has a group whose committed offset is below the log start offset.
type emptied struct{}

func (emptied) EachGroup(fn func(Group)) {
	g := groupAt("g", 0, 0)
	g.LogStarts = map[PartitionID]int64{{"orders", 0}: 50}
	fn(g)
}

func TestMetrics_lag_does_not_count_deleted_records(t *testing.T) {
	wantMetrics(t, newServer(t, Deps{Topics: cluster{}, Coordinators: coordinators{emptied{}}}),
		`kafka_consumergroup_lag{consumergroup="g",partition="0",topic="orders"} 0`)
}

func TestMetrics_of_the_disk(t *testing.T) {
	wantMetrics(t, newServer(t, Deps{Disk: cluster{}}),
		`kbroker_disk_used_bytes 4000`,
		`kbroker_disk_budget_bytes 9000`,
		`kbroker_disk_budget_soft_bytes 0`,
		`kbroker_disk_early_dropped_bytes_total 70`,
		`kbroker_disk_refused_writes_total 5`,
		`kbroker_disk_offline_directories 1`,
		`kbroker_disk_full 1`,
	)
}

func (cluster) Transactions() TransactionStats {
	return TransactionStats{IDs: map[string]int{"Ongoing": 2, "Empty": 5}, Open: 2, OldestOpenSeconds: 1.5}
}

func TestMetrics_of_transactions(t *testing.T) {
	wantMetrics(t, newServer(t, Deps{Coordinators: coordinators{cluster{}}}),
		`kbroker_transactional_ids{state="Ongoing"} 2`,
		`kbroker_transactional_ids{state="Empty"} 5`,
		`kbroker_transactions_open 2`,
		`kbroker_transaction_oldest_open_seconds 1.5`,
	)
}

func TestMetrics_of_log_compaction(t *testing.T) {
	wantMetrics(t, newServer(t, Deps{Cleaner: cluster{}}),
		`kbroker_log_cleaner_runs_total 6`,
		`kbroker_log_cleaner_read_bytes_total 1000`,
		`kbroker_log_cleaner_written_bytes_total 100`,
		`kbroker_log_cleaner_uncleanable_partitions 1`,
		`kbroker_log_cleaner_last_run_timestamp_seconds 1.5`,
		`kbroker_log_cleaner_max_dirty_ratio 0.25`,
	)
}

func TestMetrics_topics_groups_connections_and_memory(t *testing.T) {
	c := cluster{}
	s := newServer(t, Deps{Topics: c, Coordinators: coordinators{c}, Connections: c,
		Budgets: []Budget{{"requests", func() (int64, int64) { return 5, 100 }}}})
	wantMetrics(t, s,
		`kafka_brokers 1`,
		`kafka_broker_info{address="localhost:9092",id="1"} 1`,
		`kafka_topic_partitions{topic="orders"} 2`,
		`kafka_topic_partition_current_offset{partition="0",topic="orders"} 50`,
		`kafka_topic_partition_oldest_offset{partition="0",topic="orders"} 10`,
		`kafka_topic_partition_leader{partition="0",topic="orders"} 1`,
		`kafka_topic_partition_leader{partition="1",topic="orders"} -1`,
		`kafka_topic_partition_leader_is_preferred{partition="0",topic="orders"} 1`,
		`kafka_topic_partition_leader_is_preferred{partition="1",topic="orders"} 0`,
		`kafka_topic_partition_replicas{partition="0",topic="orders"} 2`,
		`kafka_topic_partition_in_sync_replica{partition="0",topic="orders"} 1`,
		`kafka_topic_partition_under_replicated_partition{partition="0",topic="orders"} 1`,
		`kafka_topic_partition_under_replicated_partition{partition="1",topic="orders"} 0`,
		`kbroker_log_size_bytes{partition="0",topic="orders"} 4096`,
		`kbroker_log_end_offset{partition="0",topic="orders"} 60`,
		`kbroker_topic_messages_in_total{topic="orders"} 7`,
		`kbroker_topic_bytes_in_total{topic="orders"} 700`,
		`kbroker_topic_bytes_out_total{topic="orders"} 1400`,
		`kbroker_topic_bytes_out_total{topic="not-hosted"} 0`,
		`kafka_consumergroup_members{consumergroup="billing"} 3`,
		`kafka_consumergroup_current_offset{consumergroup="billing",partition="0",topic="orders"} 45`,
		`kafka_consumergroup_current_offset_sum{consumergroup="billing",topic="orders"} 50`,
		`kafka_consumergroup_lag{consumergroup="billing",partition="0",topic="orders"} 5`,
		`kafka_consumergroup_lag{consumergroup="billing",partition="1",topic="orders"} -1`,
		`kafka_consumergroup_lag{consumergroup="billing",partition="0",topic="gone"} -1`,
		`kafka_consumergroup_lag_sum{consumergroup="billing",topic="orders"} 5`,
		`kafka_consumergroup_lag{consumergroup="idle",partition="0",topic="orders"} -1`,
		`kafka_consumergroup_lag{consumergroup="ahead",partition="0",topic="orders"} 0`,
		`kbroker_consumergroups{state="Empty"} 2`,
		`kbroker_consumergroups{state="Stable"} 1`,
		`kbroker_connections 4`,
		`kbroker_connections_accepted_total 9`,
		`kbroker_connections_refused_total 2`,
		`kbroker_parked_requests 3`,
		`kbroker_logins_total{listener="SASL_SSL",result="failed"} 8`,
		`kbroker_memory_budget_used_bytes{budget="requests"} 5`,
		`kbroker_memory_budget_bytes{budget="requests"} 100`,
		`kbroker_metrics_left_out 0`,
	)
	if slices.ContainsFunc(metrics(t, s), func(l string) bool {
		return strings.HasPrefix(l, `kafka_topic_partition_current_offset{partition="1"`)
	}) {
		t.Error("a partition that isn't hosted has an offset")
	}
	if !slices.ContainsFunc(metrics(t, s), func(l string) bool { return strings.HasPrefix(l, "go_goroutines ") }) {
		t.Error("the Go runtime isn't shown")
	}
}

func TestMetrics_lag_of_partitions_that_other_brokers_have(t *testing.T) {
	c := cluster{}
	var asked []PartitionID
	ends := func(ids []PartitionID) map[PartitionID]int64 {
		asked = ids
		return map[PartitionID]int64{{"orders", 1}: 25} // the end of the other partition is unknown
	}
	s := newServer(t, Deps{Topics: c, Coordinators: coordinators{c}, EndsElsewhere: ends})
	wantMetrics(t, s,
		`kafka_consumergroup_lag{consumergroup="billing",partition="0",topic="orders"} 5`,
		`kafka_consumergroup_lag{consumergroup="billing",partition="1",topic="orders"} 20`,
		`kafka_consumergroup_lag{consumergroup="billing",partition="0",topic="gone"} -1`,
		`kafka_consumergroup_lag_sum{consumergroup="billing",topic="orders"} 25`,
	)
	if !slices.Equal(asked, []PartitionID{{"orders", 1}, {"gone", 0}}) {
		t.Errorf("asked for %v", asked)
	}
}

func TestMetrics_are_bounded(t *testing.T) {
	collector := newStateCollector(Deps{Topics: cluster{partitions: 20}, Coordinators: coordinators{cluster{}}})
	collector.limit = 4
	var page prom.Page
	var body strings.Builder
	collector.collect(&page)
	testkit.Check(t, page.Write(&body))
	leaders := strings.Count(body.String(), "\nkafka_topic_partition_leader{")
	offsets := strings.Count(body.String(), "\nkafka_consumergroup_current_offset{")
	if leaders != 4 || offsets != 4 || !strings.Contains(body.String(), "\nkbroker_metrics_left_out 19\n") {
		t.Errorf("%d partitions and %d offsets are shown: %s", leaders, offsets, body.String())
	}
}

func TestMetrics_limits_concurrent_scrapes(t *testing.T) {
	s := newServer(t, Deps{})
	for range maxScrapes {
		s.scrapes <- struct{}{}
	}
	if code, _ := ask(t, s, http.MethodGet, "/metrics", ""); code != http.StatusServiceUnavailable {
		t.Errorf("answers %d", code)
	}
	<-s.scrapes
	for range maxScrapes + 1 {
		if code, _ := ask(t, s, http.MethodGet, "/metrics", ""); code != http.StatusOK {
			t.Errorf("answers %d when there is room", code)
		}
	}
}

func TestMetrics_are_compressed_for_clients_that_want_it(t *testing.T) {
	for encodings, want := range map[string]string{
		"": "", "identity": "", "gzip": "gzip", "deflate, gzip;q=0.5": "gzip", "gzip; q=0.0, br": "", "GZIP;q=1": "gzip",
	} {
		r := httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/metrics", nil)
		r.Header.Set("Accept-Encoding", encodings)
		w := httptest.NewRecorder()
		newServer(t, Deps{Version: "1.4.0"}).Handler().ServeHTTP(w, r)
		body := io.Reader(w.Body)
		if want != "" {
			var err error
			if body, err = gzip.NewReader(body); err != nil {
				t.Fatalf("decompressing the response to Accept-Encoding %q: %v", encodings, err)
			}
		}
		text, err := io.ReadAll(body)
		if got := w.Header().Get("Content-Encoding"); err != nil || got != want ||
			!strings.Contains(string(text), "\nkbroker_build_info{version=\"1.4.0\"} 1\n") {
			t.Errorf("Accept-Encoding %q: %q, %v, %s", encodings, got, err, text)
		}
	}
}

func TestMetrics_two_servers_in_one_process(t *testing.T) {
	a, b := newServer(t, Deps{}), newServer(t, Deps{})
	a.Observe(wire.Observation{Key: 3})
	wantMetrics(t, a, `kbroker_requests_total{api="Metadata",result="NONE"} 1`)
	if slices.ContainsFunc(metrics(t, b), func(l string) bool { return strings.HasPrefix(l, "kbroker_requests_total") }) {
		t.Error("one server counts the other's requests")
	}
}

// told holds the advertised addresses by listener.
type told map[string]string

func (a told) Listeners() []string { return []string{"PLAINTEXT", "OUT"} }
func (a told) Advertised(listener string) string {
	if v, ok := a[listener]; ok {
		return v
	}
	return "auto"
}

func (a told) SetAdvertised(listener, host string, port int32) {
	if host == "" {
		delete(a, listener)
		return
	}
	a[listener] = net.JoinHostPort(host, fmt.Sprint(port))
}

func TestAdvertised_changes_at_run_time(t *testing.T) {
	tests := []struct {
		name, path, body string
		code             int
		want             told
	}{
		{"an address for all listeners", "/advertised", "localhost:32789\n", http.StatusOK,
			told{"PLAINTEXT": "localhost:32789", "OUT": "localhost:32789"}},
		{"IPv6", "/advertised", "[::1]:5", http.StatusOK, told{"PLAINTEXT": "[::1]:5", "OUT": "[::1]:5"}},
		{"one listener", "/advertised?listener=OUT", "a:1", http.StatusOK, told{"PLAINTEXT": "before:1", "OUT": "a:1"}},
		{"JSON", "/advertised", `{"host": "a", "port": 2}`, http.StatusOK, told{"PLAINTEXT": "a:2", "OUT": "a:2"}},
		{"JSON for one listener", "/advertised", `{"host": "a", "port": 2, "listener": "OUT"}`, http.StatusOK,
			told{"PLAINTEXT": "before:1", "OUT": "a:2"}},
		{"back to auto", "/advertised", "auto", http.StatusOK, told{}},
		{"back to auto in JSON", "/advertised", `{"host": "auto", "listener": "PLAINTEXT"}`, http.StatusOK, told{}},
		{"JSON with a byte-order mark", "/advertised", "\ufeff{\"host\": \"a\", \"port\": 2}\r\n", http.StatusOK,
			told{"PLAINTEXT": "a:2", "OUT": "a:2"}},
		{"JSON in UTF-16", "/advertised", "\xff\xfe" + strings.Join(strings.Split(`{"host": "a", "port": 2}`, ""),
			"\x00") + "\x00", http.StatusOK, told{"PLAINTEXT": "a:2", "OUT": "a:2"}},
		{"JSON with the port as a text", "/advertised", `{"host": "a", "port": "2"}`, http.StatusOK,
			told{"PLAINTEXT": "a:2", "OUT": "a:2"}},
		{"a text in quotes", "/advertised", `"a:2"`, http.StatusOK, told{"PLAINTEXT": "a:2", "OUT": "a:2"}},
		{"a listener in lower case", "/advertised?listener=out", "a:1", http.StatusOK,
			told{"PLAINTEXT": "before:1", "OUT": "a:1"}},
		{"two objects", "/advertised", `{"host": "a", "port": 2}{}`, http.StatusBadRequest, nil},
		{"a terminal's commands", "/advertised", "a\x1b[2J:9092", http.StatusBadRequest, nil},
		{"not UTF-8", "/advertised", "Z\xfcrich:9092", http.StatusBadRequest, nil},
		{"auto in JSON with a port", "/advertised", `{"host": "auto", "port": 0}`, http.StatusOK, told{}},
		{"no such listener", "/advertised?listener=IN", "a:1", http.StatusBadRequest, nil},
		{"no port", "/advertised", "localhost", http.StatusBadRequest, nil},
		{"port 0", "/advertised", "localhost:0", http.StatusBadRequest, nil},
		{"large port", "/advertised", "localhost:65536", http.StatusBadRequest, nil},
		{"no host", "/advertised", ":9092", http.StatusBadRequest, nil},
		{"all interfaces", "/advertised", "0.0.0.0:9092", http.StatusBadRequest, nil},
		{"an unknown field", "/advertised", `{"host": "a", "prot": 2}`, http.StatusBadRequest, nil},
		{"nothing", "/advertised", "", http.StatusBadRequest, nil},
		{"a large body", "/advertised", strings.Repeat("x", maxBodyBytes+1), http.StatusRequestEntityTooLarge, nil},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			now := told{"PLAINTEXT": "before:1"}
			want := tt.want
			if want == nil {
				want = told{"PLAINTEXT": "before:1"}
			}
			s := newServer(t, Deps{Advertised: now, AdvertisedAtRunTime: true})
			code, body := ask(t, s, http.MethodPut, tt.path, tt.body)
			if code != tt.code {
				t.Errorf("answers %d: %s", code, body)
			}
			if fmt.Sprint(now) != fmt.Sprint(want) {
				t.Errorf("clients are told %v, want %v", now, want)
			}
			if tt.code == http.StatusBadRequest && !strings.Contains(body, "; send HOST:PORT") {
				t.Errorf("%q doesn't say what to send", body)
			}
		})
	}
}

func TestAdvertised_is_shown_and_fixed_in_production(t *testing.T) {
	now := told{"OUT": "a:1"}
	s := newServer(t, Deps{Advertised: now})
	if code, body := ask(t, s, http.MethodPut, "/advertised", "b:2"); code != http.StatusForbidden || now["OUT"] != "a:1" {
		t.Errorf("PUT answers %d: %s", code, body)
	}
	_, body := ask(t, s, http.MethodGet, "/advertised", "")
	var got map[string]string
	if err := json.Unmarshal([]byte(body), &got); err != nil || got["OUT"] != "a:1" || got["PLAINTEXT"] != "auto" {
		t.Errorf("GET answers %s", body)
	}
}

func TestServe_stops_when_its_context_is_canceled(t *testing.T) {
	l, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	testkit.Check(t, err)
	ctx, cancel := context.WithCancel(t.Context())
	served := make(chan error, 1)
	s := newServer(t, Deps{})
	go func() { served <- s.Serve(ctx, l) }()
	request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+l.Addr().String()+"/live", nil)
	testkit.Check(t, err)
	client := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	response, err := client.Do(request)
	testkit.Check(t, err)
	response.Body.Close()
	if response.StatusCode != http.StatusOK {
		t.Errorf("/live answers %d", response.StatusCode)
	}
	cancel()
	if err := <-served; err != nil {
		t.Errorf("Serve returns %v", err)
	}
	if response, err := client.Do(request); err == nil {
		response.Body.Close()
		t.Error("it is served after its end")
	}
}

// coordinators has the groups of a fake, and the transactions of cluster.
type coordinators struct {
	groups interface{ EachGroup(func(Group)) }
}

func (c coordinators) Coordinators() (stats CoordinatorStats, inTime bool) {
	c.groups.EachGroup(func(g Group) { stats.Groups = append(stats.Groups, g) })
	stats.Transactions = cluster{}.Transactions()
	return stats, true
}

package httpapi

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/wire"
)

const referencePage = "../../docs/reference/metrics.md"

const referenceIntro = `# Metrics

<!-- Generated from /metrics: UPDATE=1 go test ./internal/httpapi -run TestMetricsReference -->

Every node serves these metrics at ` + "`/metrics`" + ` on its HTTP port. ` +
	`Counters start at 0 with the process. A metric with labels
appears once it has a sample. [Monitoring](../running/monitoring.md) has alerts, a dashboard and the metrics to watch.
`

// referenceSections are in the order of the page. A metric belongs to the last section with a prefix that matches its
// name.
var referenceSections = []struct {
	title    string
	prefixes []string
}{
	{"Requests, connections and memory", []string{"kbroker_"}},
	{"Topics and partitions", []string{"kafka_topic_", "kbroker_topic_", "kbroker_log_"}},
	{"Groups and transactions", []string{"kafka_consumergroup_", "kbroker_consumergroups", "kbroker_group_",
		"kbroker_transaction"}},
	{"Cluster and replication", []string{"kafka_broker", "kbroker_active_", "kbroker_controller_", "kbroker_fenced_",
		"kbroker_follower_", "kbroker_isr_", "kbroker_leader_", "kbroker_offline_", "kbroker_partition_", "kbroker_raft_",
		"kbroker_un"}},
	{"Disks, compaction and backups", []string{"kbroker_disk_", "kbroker_data_dir_", "kbroker_log_cleaner_",
		"kbroker_backup_"}},
	{"Tiered storage", []string{"kbroker_tier_"}},
	{"Cluster links", []string{"kbroker_follow_"}},
	{"Schema registry", []string{"kbroker_registry_", "kbroker_schema_"}},
	{"Process and Go runtime", []string{"process_", "go_"}},
}

type fullSelf struct{ Self }

func (fullSelf) Status() BrokerStatus {
	return BrokerStatus{Capacities: []Capacity{{Name: "/data", TotalBytes: 2, FreeBytes: 1}},
		Tier: &TierStatus{Topics: []TierTopic{{Name: "t"}}}}
}

func (fullSelf) Certificates() []Certificate { return []Certificate{{Listener: "SSL"}} }

// allMetrics returns the response of a server that has a sample of every metric.
func allMetrics(t *testing.T) string {
	s := newServer(t, Deps{Topics: cluster{}, Coordinators: coordinators{cluster{}}, Connections: cluster{},
		Disk: cluster{}, Cleaner: cluster{}, Self: fullSelf{}, Scrub: &fakeScrub{},
		Budgets:         []Budget{{"requests", func() (int64, int64) { return 1, 2 }}},
		SuppressedLines: map[string]func() uint64{"denial": func() uint64 { return 1 }},
		Cluster: &fakeCluster{status: &ClusterStatus{}, stats: ClusterStats{Lag: map[int32]FollowerLag{2: {}},
			VoterLag: map[int32]int64{2: 0}, MajorityRack: "a", LastBackup: time.Unix(1, 0)}},
		Links: &Links{Topics: func() []FollowedTopic {
			return []FollowedTopic{{Link: "l", Topic: "t", State: "following", Leads: true}}
		}},
		Registry: &Registry{Stats: func(context.Context) RegistryStats {
			return RegistryStats{Schemas: map[string]int{"AVRO": 1}, Errors: map[string]uint64{"409": 1},
				Rejections: []RejectedRecords{{Topic: "t", Reason: "r"}}}
		}},
	})
	s.Observe(wire.Observation{})
	s.ObserveRebalance("classic", "stable", time.Second)
	_, body := ask(t, s, http.MethodGet, "/metrics", "")
	return body
}

func renderReference(t *testing.T, metrics string) string {
	family := regexp.MustCompile(`# HELP (\S+) (.*)\n# TYPE \S+ (\w+)\n(.*)`)
	labelName := regexp.MustCompile(`[{,](\w+)="`)
	rows := make([]map[string]string, len(referenceSections))
	for _, m := range family.FindAllStringSubmatch(metrics, -1) {
		name, help, kind, firstSample := m[1], m[2], m[3], m[4]
		var labels []string
		for _, l := range labelName.FindAllStringSubmatch(firstSample, -1) {
			if l[1] != "le" && l[1] != "quantile" {
				labels = append(labels, "`"+l[1]+"`")
			}
		}
		section := -1
		for i, s := range referenceSections {
			if slices.ContainsFunc(s.prefixes, func(prefix string) bool { return strings.HasPrefix(name, prefix) }) {
				section = i
			}
		}
		if section < 0 {
			t.Fatalf("%s belongs to no section", name)
		}
		if rows[section] == nil {
			rows[section] = map[string]string{}
		}
		rows[section][name] = fmt.Sprintf("| `%s` | %s | %s | %s |\n", name, kind, strings.Join(labels, ", "), help)
	}
	page := referenceIntro
	for i, s := range referenceSections {
		page += "\n## " + s.title + "\n\n| metric | type | labels | description |\n|---|---|---|---|\n"
		for _, name := range slices.Sorted(maps.Keys(rows[i])) {
			page += rows[i][name]
		}
	}
	return page
}

func TestMetricsReference_is_current(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("the page lists the process metrics of Linux")
	}
	page := renderReference(t, allMetrics(t))
	if os.Getenv("UPDATE") != "" {
		testkit.Check(t, os.WriteFile(referencePage, []byte(page), 0o644))
	}
	if testkit.ReadFile(t, referencePage) != page {
		t.Errorf("%s is stale: run make docs", referencePage)
	}
}

// A metric with labels is on the page only if allMetrics has a sample of it.
func TestMetricsReference_has_every_metric_in_the_source(t *testing.T) {
	metrics := allMetrics(t)
	for _, file := range testkit.Must(filepath.Glob("*.go")) {
		if strings.HasSuffix(file, "_test.go") {
			continue
		}
		source := testkit.ReadFile(t, file)
		for _, m := range regexp.MustCompile(`"((?:kbroker|kafka)_\w+)"`).FindAllStringSubmatch(source, -1) {
			if !strings.Contains(metrics, "# HELP "+m[1]) {
				t.Errorf("%s: allMetrics has no sample of %s", file, m[1])
			}
		}
	}
}

// Anyone who reaches the port can read the metrics, and clients choose these names.
func TestMetrics_have_no_label_for_a_user_client_or_host(t *testing.T) {
	labels := regexp.MustCompile(`[{,]\w*(user|principal|client|host|member)\w*="`).FindAllString(allMetrics(t), -1)
	if len(labels) > 0 {
		t.Errorf("labels: got %q, want none of these", labels)
	}
}

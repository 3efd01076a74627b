//go:build linux

package monitoring

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"sync"
	"testing"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestMonitoring(t *testing.T) {
	t.Setenv("KBROKER_BIN", proc.Binary(t))
	m := startMonitor(t)
	var running sync.WaitGroup // they mostly wait, so all run at once, however many cores there are
	for name, fault := range faults {
		running.Go(func() { t.Run(name, func(t *testing.T) { fault(t, m) }) })
	}
	running.Wait()
	t.Run("each_query_of_the_dashboard_has_an_answer", func(t *testing.T) { checkDashboard(t, m) })
	t.Run("summaries_are_whole", func(t *testing.T) {
		m.mu.Lock()
		defer m.mu.Unlock()
		for alert, summary := range m.told {
			t.Log(alert[1], summary)
			if regexp.MustCompile(`<|\{|  |^ | \.`).MatchString(summary) {
				t.Errorf("%s says %q", alert[1], summary)
			}
		}
	})
}

// checkDashboard asks each query for each cluster, as Grafana would. Some cluster has an answer to it, and none an
// infinite one.
func checkDashboard(t *testing.T, m *monitor) {
	var board struct {
		Panels []struct {
			Title, Type string
			Targets     []struct{ Expr, LegendFormat string }
		}
	}
	check(json.Unmarshal(testkit.Must(os.ReadFile(shipped+"dashboard.json")), &board))
	jobs := testkit.Must(m.history("count by (job) (kbroker_build_info)"))
	if len(board.Panels) == 0 || len(jobs) == 0 {
		t.Fatalf("%d panels, %d clusters", len(board.Panels), len(jobs))
	}
	legendLabel := regexp.MustCompile(`\{\{(\w+)\}\}`)
	for _, panel := range board.Panels {
		if len(panel.Targets) == 0 && panel.Type != "row" {
			t.Errorf("%s has no query", panel.Title)
		}
		for _, target := range panel.Targets {
			answered := false
			for _, job := range jobs {
				query := strings.NewReplacer("$job", job.Metric["job"], "$__rate_interval", "4s").Replace(target.Expr)
				for _, s := range testkit.Must(m.history(query)) {
					for _, label := range legendLabel.FindAllStringSubmatch(target.LegendFormat, -1) {
						if s.Metric[label[1]] == "" {
							t.Errorf("%s: %v lacks the legend's %s", panel.Title, s.Metric, label[1])
						}
					}
					for _, v := range s.Values {
						// Quantiles of no requests are NaN, which Grafana draws as a gap.
						gap := v[1] == "NaN"
						if strings.HasSuffix(fmt.Sprint(v[1]), "Inf") || gap && !strings.Contains(query, "quantile") {
							t.Fatalf("%s: %s is %s", panel.Title, query, v[1])
						}
						answered = answered || !gap
					}
				}
			}
			if !answered {
				t.Errorf("%s: %s has no answer", panel.Title, target.Expr)
			}
		}
	}
}

// The rules with their real times, and the faults that TestMonitoring doesn't make, on written series.
func TestRules_in_real_time(t *testing.T) {
	promtool := programs(t) + "/promtool"
	for _, args := range [][]string{{"check", "config", shipped + "prometheus.yml"},
		{"test", "rules", "testdata/rules.yml"}} {
		if out, err := exec.CommandContext(t.Context(), promtool, args...).CombinedOutput(); err != nil {
			t.Errorf("promtool %v: %v\n%s", args, err, out)
		}
	}
}

func TestAlerts_are_all_tried_and_documented(t *testing.T) {
	read := func(name string) string { return string(testkit.Must(os.ReadFile(name))) }
	tests, page := read("faults_test.go")+read("testdata/rules.yml"), read("../../docs/running/monitoring.md")
	for _, alert := range regexp.MustCompile(`alert: (\w+)`).FindAllStringSubmatch(read(shipped+"alerts.yml"), -1) {
		if !strings.Contains(tests, `"`+alert[1]+`"`) || !strings.Contains(page, "`"+alert[1]+"`") {
			t.Errorf("%s lacks a test, or its line in docs/running/monitoring.md", alert[1])
		}
	}
}

//go:build linux

// Package monitoring tries the files of packaging/monitoring with Prometheus, Alertmanager and real brokers.
package monitoring

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

const (
	shipped = "../../packaging/monitoring/"
	// patience is how long anything may take on a busy machine.
	patience = 90 * time.Second
)

func check(err error) {
	if err != nil {
		panic(err)
	}
}

// programs returns the folder with Prometheus' programs.
func programs(t *testing.T) string {
	out, err := exec.CommandContext(t.Context(), "./install.sh").Output()
	if failed, ok := errors.AsType[*exec.ExitError](err); ok {
		if failed.ExitCode() == 3 {
			testkit.MissingSoftware(t, "%s", failed.Stderr)
		}
		t.Fatalf("install.sh: %v\n%s", err, failed.Stderr)
	}
	return strings.TrimSpace(string(testkit.Must(out, err)))
}

// monitor is a Prometheus with its Alertmanager, and the receiver of their notifications.
type monitor struct {
	dir, url string
	began    time.Time

	mu sync.Mutex
	// told has the last summary that the receiver got, by job and alert.
	told map[[2]string]string
}

// adapt copies a shipped file. changes are pairs of a regular expression, which must be found, and its replacement.
func (m *monitor) adapt(t *testing.T, name string, changes ...string) string {
	text := string(testkit.Must(os.ReadFile(shipped + name)))
	for change := range slices.Chunk(changes, 2) {
		pattern := regexp.MustCompile(change[0])
		if !pattern.MatchString(text) {
			t.Fatalf("%s has no %s", name, pattern)
		}
		text = pattern.ReplaceAllString(text, change[1])
	}
	path := filepath.Join(m.dir, name)
	check(os.WriteFile(path, []byte(text), 0o600))
	return path
}

// startMonitor runs the shipped files in fast motion: a minute of a rule's ranges and thresholds takes a second, and an
// alert fires after three.
func startMonitor(t *testing.T) *monitor {
	bin := programs(t)
	m := &monitor{dir: t.TempDir(), began: time.Now(), told: map[[2]string]string{}}
	receiver := httptest.NewServer(http.HandlerFunc(m.receive))
	t.Cleanup(receiver.Close)
	prometheus := testkit.FreeAddr(t)
	alertmanager := testkit.FreeAddr(t)
	m.url = "http://" + prometheus
	m.adapt(t, "alerts.yml", `for: \d+m`, "for: 3s", `\[(\d+)m\]`, "[${1}s]", `offset (\d+)m`, "offset ${1}s",
		`(\d+) \* 60\b`, "$1")
	m.run(t, bin+"/prometheus-alertmanager", "--web.listen-address", alertmanager, "--cluster.listen-address=",
		"--storage.path", m.dir+"/alertmanager", "--config.file", m.adapt(t, "alertmanager.yml",
			`http://alerts.example.com/`, receiver.URL, `group_wait: 30s`, "group_wait: 0s\n  group_interval: 1s"))
	m.run(t, bin+"/prometheus", "--web.listen-address", prometheus, "--storage.tsdb.path", m.dir+"/prometheus",
		"--rules.alert.resend-delay=1s", "--config.file", m.adapt(t, "prometheus.yml", `15s`, "1s", `localhost:9093`,
			alertmanager, `static_configs: .*broker-1.*`, `file_sd_configs: [{files: ["*.json"]}]`))
	testkit.Eventually(t, patience, func() error { _, err := m.ask("query", url.Values{"query": {"up"}}); return err })
	return m
}

// run runs a program until the test ends.
func (m *monitor) run(t *testing.T, program string, args ...string) {
	var log strings.Builder
	cmd := exec.CommandContext(t.Context(), program, args...)
	cmd.Stderr = &log
	check(cmd.Start())
	t.Cleanup(func() {
		_ = cmd.Wait() // the test's context has killed it
		if t.Failed() {
			t.Logf("%s:\n%s", program, &log)
		}
	})
}

func (m *monitor) receive(w http.ResponseWriter, r *http.Request) {
	var notification struct {
		Alerts []struct{ Labels, Annotations map[string]string }
	}
	if err := json.NewDecoder(r.Body).Decode(&notification); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, a := range notification.Alerts {
		m.told[[2]string{a.Labels["job"], a.Labels["alertname"]}] = a.Annotations["summary"]
	}
}

// series is one of a query's results. Values are pairs of a time and a number as text.
type series struct {
	Metric map[string]string
	Values [][2]any
}

func (m *monitor) ask(call string, form url.Values) ([]series, error) {
	response, err := http.PostForm(m.url+"/api/v1/"+call, form)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	var answer struct {
		Error string
		Data  struct{ Result []series }
	}
	if err := json.NewDecoder(response.Body).Decode(&answer); err != nil || answer.Error != "" {
		return nil, fmt.Errorf("%s: %w", form.Get("query"), errors.Join(err, errors.New(answer.Error)))
	}
	return answer.Data.Result, nil
}

// now returns a query's present answer.
func (m *monitor) now(query string) []series {
	return testkit.Must(m.ask("query", url.Values{"query": {query}}))
}

// history returns a query's answers for each second since the start.
func (m *monitor) history(query string) ([]series, error) {
	return m.ask("query_range", url.Values{"query": {query}, "step": {"1"}, "start": {fmt.Sprint(m.began.Unix())},
		"end": {fmt.Sprint(time.Now().Unix())}})
}

// watched is a cluster that Prometheus scrapes as a job of its own.
type watched struct {
	*monitor
	t   *testing.T
	job string
	// expected has the alerts that may have fired until now.
	expected map[string]bool
	// ignored is an alert that says nothing about this cluster.
	ignored string
}

// watch makes Prometheus scrape brokers, and sees that nothing fires while all is well.
func (m *monitor) watch(t *testing.T, brokers ...*proc.Broker) *watched {
	w := m.scrape(t, brokers...)
	w.quiet(5)
	return w
}

// scrape makes Prometheus scrape brokers.
func (m *monitor) scrape(t *testing.T, brokers ...*proc.Broker) *watched {
	w := &watched{monitor: m, t: t, job: "kbroker-" + filepath.Base(t.Name()), expected: map[string]bool{}}
	if freeShare(brokers[0].Dir) < 0.11 {
		w.ignored = "KbrokerDiskNearlyFull" // this machine's is
	}
	var targets []string
	for _, b := range brokers {
		targets = append(targets, b.HTTP)
	}
	file := filepath.Join(m.dir, w.job)
	check(os.WriteFile(file, testkit.Must(json.Marshal([]any{map[string]any{"targets": targets,
		"labels": map[string]string{"job": w.job}}})), 0o600))
	check(os.Rename(file, file+".json"))
	return w
}

// quiet waits for more scrapes, and fails if an alert has begun to fire that wasn't expected.
func (w *watched) quiet(scrapes int) {
	w.t.Helper()
	since := time.Now()
	testkit.Eventually(w.t, patience, func() error {
		if len(w.now(fmt.Sprintf(`count_over_time(up{job=%q}[%dms]) >= %d`, w.job, time.Since(since).Milliseconds()+1,
			scrapes))) == 0 {
			return fmt.Errorf("%s isn't scraped", w.job)
		}
		return nil
	})
	w.nothingElse()
}

// firing returns the names of the cluster's alerts that a query of ALERTS finds. %s stands for the selector.
func (w *watched) firing(query string) []string {
	names := map[string]bool{}
	for _, s := range w.now(fmt.Sprintf(query, fmt.Sprintf(`ALERTS{alertstate="firing", job=%q}`, w.job))) {
		names[s.Metric["alertname"]] = true
	}
	delete(names, w.ignored)
	return slices.Sorted(maps.Keys(names))
}

func (w *watched) nothingElse() {
	w.t.Helper()
	for _, name := range w.firing("count_over_time(%s[1h])") {
		if !w.expected[name] && !w.causedByScrapeTimeout(name) {
			w.t.Fatalf("%s has fired without its fault", name)
		}
	}
}

// causedByScrapeTimeout reports whether an alert was right to fire because a scrape has timed out. Prometheus allows no
// timeout above the scrape interval, which is one second here, and a broker on a busy machine can take longer.
func (w *watched) causedByScrapeTimeout(alert string) bool {
	return (alert == "KbrokerDown" || alert == "KbrokerNoController") &&
		len(w.now(fmt.Sprintf(`max_over_time(scrape_duration_seconds{job=%q}[1h]) >= 1`, w.job))) > 0
}

// expect waits until just these alerts fire, and the receiver has been told of them.
func (w *watched) expect(alerts ...string) {
	w.t.Helper()
	slices.Sort(alerts)
	for _, name := range alerts {
		w.expected[name] = true
	}
	testkit.Eventually(w.t, patience, func() error {
		if got := w.firing("%s"); !slices.Equal(got, alerts) {
			return fmt.Errorf("%v fire, want %v", got, alerts)
		}
		for _, name := range alerts {
			if w.summary(name) == "" {
				return fmt.Errorf("Alertmanager hasn't told of %s", name)
			}
		}
		return nil
	})
	w.nothingElse()
}

func (w *watched) summary(alert string) string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.told[[2]string{w.job, alert}]
}

// says checks that the notification of an alert names what is concerned.
func (w *watched) says(alert, text string) {
	w.t.Helper()
	if got := w.summary(alert); !strings.Contains(got, text) {
		w.t.Errorf("%s says %q, without %q", alert, got, text)
	}
}

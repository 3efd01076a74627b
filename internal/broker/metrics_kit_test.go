package broker_test

import (
	"errors"
	"fmt"
	"math"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/internal/broker"
	"github.com/kbroker/kbroker/internal/localcluster"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// change is what an event must do to a metric. The value of an absent metric is NaN.
type change struct {
	text string
	seen func(before, after float64) bool
}

var (
	rises = change{"rise", func(before, after float64) bool {
		if math.IsNaN(before) {
			before = 0
		}
		return after > before
	}}
	falls    = change{"fall", func(before, after float64) bool { return after < before }}
	vanishes = change{"vanish", func(before, after float64) bool { return !math.IsNaN(before) && math.IsNaN(after) }}
)

func becomes(want float64) change {
	return change{fmt.Sprint("become ", want), func(before, after float64) bool { return before != want && after == want }}
}

func stays(want float64) change {
	return change{fmt.Sprint("stay ", want), func(before, after float64) bool { return before == want && after == want }}
}

// changes maps selectors to their changes. A selector is a metric's name, optionally followed by a space and a part of
// its labels. Its value is the sum of the samples that match.
type changes map[string]change

func sampleSum(page, selector string) float64 {
	name, labels, _ := strings.Cut(selector, " ")
	sum, found := 0.0, false
	for line := range strings.Lines(page) {
		hasName := strings.HasPrefix(line, name+" ") || strings.HasPrefix(line, name+"{")
		if hasName && strings.Contains(line, labels) {
			fields := strings.Fields(line)
			sum += testkit.Must(strconv.ParseFloat(fields[len(fields)-1], 64))
			found = true
		}
	}
	if !found {
		return math.NaN()
	}
	return sum
}

// expectChanges causes an event, and waits until one scrape of the broker shows all changes.
func expectChanges(t *testing.T, b *broker.Broker, want changes, event func()) {
	t.Helper()
	before := get(t, b, "/metrics")
	event()

	var errs []error
	deadline := time.Now().Add(2 * time.Minute)
	for wait := 10 * time.Millisecond; time.Now().Before(deadline); wait = min(2*wait, 500*time.Millisecond) {
		after := get(t, b, "/metrics")
		errs = nil
		for selector, c := range want {
			if from, to := sampleSum(before, selector), sampleSum(after, selector); !c.seen(from, to) {
				errs = append(errs, fmt.Errorf("%s went from %v to %v, want it to %s", selector, from, to, c.text))
			}
		}
		if len(errs) == 0 {
			return
		}
		time.Sleep(wait)
	}
	t.Fatal(errors.Join(errs...))
}

// send makes an HTTP request that must succeed.
func send(t *testing.T, b *broker.Broker, method, path, body string) {
	t.Helper()
	request := httptest.NewRequestWithContext(t.Context(), method, "http://localhost"+path, strings.NewReader(body))
	request.Header.Set("Content-Type", "application/json")
	response := httptest.NewRecorder()
	b.HTTPHandler().ServeHTTP(response, request)
	if response.Code != http.StatusOK {
		t.Fatalf("%s %s: got %d %s, want 200", method, path, response.Code, response.Body)
	}
}

func produceBytes(t *testing.T, cl *kgo.Client, records, bytes int) {
	t.Helper()
	for range records {
		testkit.Produce(t, cl, &kgo.Record{Topic: "orders", Key: []byte("key"), Value: make([]byte, bytes)})
	}
}

func configureOrders(t *testing.T, cl *kgo.Client, settings ...string) {
	t.Helper()
	var configs []kadm.AlterConfig
	for _, setting := range settings {
		name, value, _ := strings.Cut(setting, "=")
		configs = append(configs, kadm.AlterConfig{Name: name, Value: &value})
	}
	altered, err := kadm.NewClient(cl).AlterTopicConfigs(t.Context(), configs, "orders")
	testkit.Check(t, err)
	testkit.Check(t, altered[0].Err)
}

// consumeOrders starts a consumer, and returns it without polling.
func consumeOrders(t *testing.T, c *localcluster.Cluster, opts ...kgo.Opt) *kgo.Client {
	return testkit.Client(t, append(opts, kgo.SeedBrokers(c.Addrs()...), kgo.Dialer(c.Dial),
		kgo.ConsumeTopics("orders"))...)
}

// A new metric needs a test that causes its event in a running broker.
func TestMetrics_each_is_tested_with_its_event(t *testing.T) {
	var tests strings.Builder
	for _, file := range append(testkit.Must(filepath.Glob("metrics_*_test.go")), "probes_test.go",
		"../../compat-tests/program/status_test.go", "../../compat-tests/readme/procedures_test.go",
		"../../compat-tests/cluster/voter_metrics_test.go") {
		tests.WriteString(testkit.ReadFile(t, file))
	}

	reference := testkit.ReadFile(t, "../../docs/reference/metrics.md")
	names := regexp.MustCompile("(?m)^\\| `(k\\w+)`").FindAllStringSubmatch(reference, -1)
	if len(names) == 0 {
		t.Fatal("found no metrics in the reference")
	}
	for _, match := range names {
		if name := match[1]; !regexp.MustCompile(name + `(_count)?\b`).MatchString(tests.String()) {
			t.Errorf("no test causes the event of %s", name)
		}
	}
}

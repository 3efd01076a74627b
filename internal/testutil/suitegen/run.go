package suitegen

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"
)

const (
	// timeout is how long a wait may take. It only detects a hang.
	timeout = time.Minute
	// pollInterval is how often the Reader is asked, which has no lag to wait for.
	pollInterval = 20 * time.Millisecond
	// settleTime is how long services get for their first fetch, and for a late duplicate after the last test.
	settleTime = 2 * time.Second
	// slowTest is the duration above which a test is logged. In virtual time it fails, unless a listed wait explains it.
	slowTest = 6 * time.Second
	// positionsWait is how long the manual lets a reset wait for the positions of the groups that it names.
	positionsWait = 2 * time.Second
)

// API makes a call of a cluster's control API. The path is relative to /v1.
type API func(method, path, body string) (status int, response string)

// Handled returns the values that a service has handled since the last call. It isn't called for the Copier.
type Handled func(Kind) []string

type object = map[string]any

// runner runs one Plan.
type runner struct {
	Plan
	t       testing.TB
	api     API
	handled Handled
	// baseline names the snapshot that resets return to. baselineCopies is what the Output has in it.
	baseline       string
	baselineCopies []string
	history        []string
}

// Run runs the suite on an empty cluster. start starts the services, once their topics exist.
func (p Plan) Run(t testing.TB, api API, start func() Handled) {
	r := &runner{Plan: p, t: t, api: api}
	r.call("POST", "/topics", r.topics())
	r.handled = start()
	for _, k := range p.Services {
		if k != Reader {
			r.awaitMember(k)
		}
	}
	time.Sleep(settleTime)
	r.takeBaseline("suite")

	for n, test := range p.tests {
		r.history = append(r.history, fmt.Sprintf("-- test %d", n))
		started := time.Now()
		r.prepare(test)
		r.check(test.records)
		r.checkDuration(n, time.Since(started).Round(time.Millisecond))
		for _, c := range test.ending {
			r.call("POST", c.path, c.body)
		}
		if test.pause > 0 {
			r.history = append(r.history, fmt.Sprint("pause ", test.pause))
			time.Sleep(test.pause)
		}
	}
	r.reset(nil)
	time.Sleep(settleTime)
	r.check(nil)
}

func (r *runner) checkDuration(n int, took time.Duration) {
	if allowed := slowTest + r.listedWaits(r.tests[n]); r.InVirtualTime && took > allowed {
		r.fail("test %d took %v, want at most %v", n, took, allowed)
	}
	if n > 0 && took > slowTest {
		r.t.Logf("test %d took %v after the ending %v", n, took, r.tests[n-1].ending)
	}
}

// listedWaits returns the sum of the waits that docs/testing/testing.md lists for the resets of a test.
func (p Plan) listedWaits(t test) time.Duration {
	perReset := p.ClientWaits
	if len(t.awaited) > 0 {
		perReset += positionsWait
	}
	if t.newBaseline {
		return 2 * perReset
	}
	return perReset
}

// topics declares the topics of all services.
func (r *runner) topics() []object {
	// An advance must delete records before it expires their offsets, or a service could rightly read them again.
	config := object{"retention.ms": fmt.Sprint((24 * time.Hour).Milliseconds())}
	topics := []object{{"name": Output, "partitions": 1}}
	for _, k := range r.Services {
		for _, topic := range k.Topics() {
			topics = append(topics, object{"name": topic, "partitions": k.size(), "config": config})
		}
	}
	return topics
}

// prepare does what a package does before a test.
func (r *runner) prepare(t test) {
	if t.dropsBaseline {
		r.baseline, r.baselineCopies = "suite", nil
	}
	r.reset(t.awaited)
	if !t.newBaseline {
		return
	}

	r.check(t.setup)
	r.takeBaseline("class")
	r.baselineCopies = valuesFor(Copier, t.setup)
	r.reset(t.awaited)
}

func (r *runner) takeBaseline(name string) {
	r.call("PUT", "/snapshots/"+name, "")
	r.baseline = name
}

func (r *runner) reset(awaited []Kind) {
	keep := []string{"consumers"}
	if slices.Contains(r.Services, Reader) {
		keep = append(keep, "offsets")
	}
	r.call("POST", "/reset", object{"keep": keep, "snapshot": r.baseline, "groups": awaited, "timeout": timeout.String()})
}

func (r *runner) awaitMember(k Kind) {
	r.call("POST", "/wait", object{"group": k, "state": "Stable", "assigned": k.size() * k.size(),
		"timeout": timeout.String()})
}

// check is the body of a test.
func (r *runner) check(records []record) {
	for _, record := range records {
		r.call("POST", "/topics/"+record.topic+"/records", object{"partition": record.partition, "value": record.value})
	}
	for _, k := range r.Services {
		want := valuesFor(k, records)
		if len(want) > 0 && k != Reader {
			r.call("POST", "/wait", object{"group": k, "lag": 0, "timeout": timeout.String()})
		}

		var got []string
		switch k {
		case Copier:
			want = slices.Concat(r.baselineCopies, want)
			got = r.copies(len(want))
		case Reader:
			got = r.read(len(want))
		default:
			got = r.handled(k)
		}
		slices.Sort(got)
		slices.Sort(want)
		if !slices.Equal(got, want) {
			r.fail("the %s service has handled %q, want %q", k, got, want)
		}
	}
}

func valuesFor(k Kind, records []record) (values []string) {
	for _, r := range records {
		if r.to == k {
			values = append(values, r.value)
		}
	}
	return values
}

// copies returns the committed values of the Output. It waits for count of them, because a transaction's offsets may
// become visible before its records.
func (r *runner) copies(count int) (values []string) {
	var records []struct{ Value string }
	response := r.call("GET", fmt.Sprintf("/topics/%s/records?count=%d&timeout=%v", Output, count, timeout), "")
	if err := json.Unmarshal([]byte(response), &records); err != nil {
		r.fail("failed to decode the records %s: %v", response, err)
	}
	for _, record := range records {
		values = append(values, record.Value)
	}
	return values
}

// read returns what the Reader has handled, once that is count values or the timeout has passed.
func (r *runner) read(count int) []string {
	values := r.handled(Reader)
	for deadline := time.Now().Add(timeout); len(values) < count && time.Now().Before(deadline); {
		time.Sleep(pollInterval)
		values = append(values, r.handled(Reader)...)
	}
	return values
}

// call makes a call that must succeed. body is JSON text, or a value to encode.
func (r *runner) call(method, path string, body any) string {
	text, isText := body.(string)
	if !isText {
		encoded, err := json.Marshal(body)
		if err != nil {
			r.fail("failed to encode %v: %v", body, err)
		}
		text = string(encoded)
	}
	r.history = append(r.history, fmt.Sprintf("%s %s %s %s", time.Now().Format("15:04:05.000"), method, path, text))
	status, response := r.api(method, path, text)
	if status != http.StatusOK {
		r.fail("%s %s: got HTTP %d %.500s, want 200", method, path, status, response)
	}
	return response
}

// shownCalls is how many of the last calls a failure lists.
const shownCalls = 40

func (r *runner) fail(format string, args ...any) {
	var report struct{ Text string }
	_, response := r.api("GET", "/report", "")
	_ = json.Unmarshal([]byte(response), &report) // the failure is reported even without it
	r.t.Fatalf("%s\nthe last calls:\n%s\n%s", fmt.Sprintf(format, args...),
		strings.Join(r.history[max(0, len(r.history)-shownCalls):], "\n"), report.Text)
}

package clientsuites

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// outcome is the word with which "go test -v" reports a test.
type outcome string

const (
	passed  outcome = "PASS"
	failed  outcome = "FAIL"
	skipped outcome = "SKIP"
)

// result is the result of a top-level test.
type result struct {
	outcome outcome
	// failures names the innermost subtests that failed, or else the test itself if it failed.
	failures []string
	output   string
}

// markerLine matches the lines of verbose output that start, continue or end a test.
var markerLine = regexp.MustCompile(`(?:=== (?:RUN|CONT|NAME) +|--- (PASS|FAIL|SKIP): )(Test\S*)`)

// parseResults returns the result of each top-level test that has started. A test that hasn't ended has failed.
func parseResults(output string) map[string]result {
	outcomes, failures, lines := map[string]outcome{}, map[string][]string{}, map[string][]string{}
	current := ""
	for line := range strings.Lines(output) {
		if m := markerLine.FindStringSubmatch(line); m != nil {
			name := m[2]
			current = topLevel(name)
			outcomes[name] = outcome(m[1])
			if outcomes[name] == failed { // a test is reported before its subtests
				isParent := func(other string) bool { return strings.HasPrefix(name, other+"/") }
				failures[current] = append(slices.DeleteFunc(failures[current], isParent), name)
			}
		}
		if current != "" {
			lines[current] = append(lines[current], line)
		}
	}

	results := map[string]result{}
	for name := range lines {
		r := result{outcome: outcomes[name], failures: failures[name], output: strings.Join(lines[name], "")}
		if r.outcome == "" {
			r.outcome, r.failures = failed, []string{name}
		}
		results[name] = r
	}
	return results
}

func topLevel(test string) string {
	name, _, _ := strings.Cut(test, "/")
	return name
}

// The kinds of expected failures.
const (
	kindKafka      = "kafka"      // the test fails on Apache Kafka too
	kindKafkaOnly  = "kafka-only" // it fails only on Apache Kafka
	kindDifference = "difference" // it fails only on kbroker, because of a documented difference
	kindRace       = "race"       // its result depends on timing, and is ignored
	kindPanic      = "panic"      // it panics on every broker, which would end its parallel tests too, so it isn't run
)

// expectedFailures has the kind of each test or subtest that is expected to fail.
type expectedFailures map[string]string

// parseExpectedFailures parses lines with a test, a kind and a reason, separated by tabs. It returns the failures that
// are expected on one of the two brokers.
func parseExpectedFailures(list string, onKafka bool) (expectedFailures, error) {
	applies := map[string]bool{kindKafka: true, kindRace: true, kindPanic: true,
		kindKafkaOnly: onKafka, kindDifference: !onKafka}
	expected := expectedFailures{}
	for line := range strings.Lines(list) {
		if line == "\n" || line[0] == '#' {
			continue
		}
		fields := strings.Split(strings.TrimSpace(line), "\t")
		if len(fields) != 3 {
			return nil, fmt.Errorf("the line %q must have a test, a kind and a reason", line)
		}
		isExpected, known := applies[fields[1]]
		if !known {
			return nil, fmt.Errorf("the line %q has an unknown kind", line)
		}
		if isExpected {
			expected[fields[0]] = fields[1]
		}
	}
	return expected, nil
}

// skipPattern returns the value of -test.skip.
func (e expectedFailures) skipPattern() string {
	var patterns []string
	for name, kind := range e {
		if kind == kindPanic {
			patterns = append(patterns, "^"+strings.ReplaceAll(regexp.QuoteMeta(name), "/", "$/^")+"$")
		}
	}
	return strings.Join(patterns, "|")
}

// surprises describes how the result of a top-level test differs from the expected one.
func (e expectedFailures) surprises(test string, r result) (surprises []string) {
	for _, name := range r.failures {
		if e[name] == "" {
			surprises = append(surprises, name+" failed")
		}
	}
	for _, name := range slices.Sorted(maps.Keys(e)) {
		mustFail := e[name] != kindRace && e[name] != kindPanic
		if topLevel(name) == test && mustFail && !slices.Contains(r.failures, name) {
			surprises = append(surprises, name+" is listed, but didn't fail")
		}
	}
	return surprises
}

func TestOnlyTheListedFailuresAreExcused(t *testing.T) {
	const list = "TestA/listed\tkafka\twhy\nTestB\tdifference\twhy\nTestC\trace\twhy\nTestD\tkafka-only\twhy\n"
	const output = `=== RUN   TestA
--- FAIL: TestA (0.00s)
    --- FAIL: TestA/listed (0.00s)
    --- FAIL: TestA/other (0.00s)
=== RUN   TestB
--- PASS: TestB (0.00s)
=== RUN   TestC
--- PASS: TestC (0.00s)
=== RUN   TestD
panic: test timed out
`
	for onKafka, want := range map[bool][]string{
		false: {"TestA/other failed", "TestB is listed, but didn't fail", "TestD failed"},
		true:  {"TestA/other failed"},
	} {
		expected := testkit.Must(parseExpectedFailures(list, onKafka))
		var got []string
		for name, r := range parseResults(output) {
			got = append(got, expected.surprises(name, r)...)
		}
		slices.Sort(got)
		expect.Equal(t, fmt.Sprint("surprises with -on-kafka=", onKafka), got, want)
	}
}

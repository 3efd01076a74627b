package assign

import (
	"bytes"
	"maps"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
)

const table = "testdata/kafka.txt"

// The table has the results of Apache Kafka 4.4.0. Each line with a group is followed by a line with its result.
func TestAssignors_NGRP_16_NGRP_17_NGRP_30_SHARE_02_match_the_recorded_results_of_Kafka(t *testing.T) {
	b, err := os.ReadFile(table)
	if err != nil {
		t.Fatal(err)
	}
	lines := strings.Split(strings.TrimSuffix(string(b), "\n"), "\n")
	for i := 0; i < len(lines); i += 2 {
		name, g := parseGroup(lines[i])
		if got := formatResult(assignors[name](g)); got != lines[i+1] {
			t.Errorf("assignment for the group at %s:%d:\n  got %s\n want %s", table, i+1, got, lines[i+1])
		}
	}
}

// This test runs only if KBROKER_KAFKA_LIBS names the directory of Kafka's jars, which compat-tests/kafka.sh installs.
// It writes the table for the test above.
func TestAssignors_match_those_of_an_installed_Kafka(t *testing.T) {
	libs := os.Getenv("KBROKER_KAFKA_LIBS")
	if libs == "" {
		t.Skip("KBROKER_KAFKA_LIBS isn't set")
	}
	var groups, results []string
	for _, name := range slices.Sorted(maps.Keys(assignors)) {
		for seed := range uint64(1000) {
			w := newWorld(seed, name)
			for range 6 {
				g, result := w.step()
				groups, results = append(groups, formatGroup(name, withoutUnread(g))), append(results, formatResult(result))
			}
		}
	}
	cmd := exec.CommandContext(t.Context(), "java", "-cp", libs+"/*", "testdata/Assignors.java")
	cmd.Stdin, cmd.Stderr = strings.NewReader(strings.Join(groups, "\n")+"\n"), os.Stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatal(err)
	}
	var examples bytes.Buffer
	written := map[string]int{}
	for i, want := range strings.Split(strings.TrimSuffix(string(out), "\n"), "\n") {
		if results[i] != want {
			t.Errorf("assignment for the group %s\n  got %s\n want %s", groups[i], results[i], want)
		}
		kind := strings.Join(strings.Fields(groups[i])[:2], " ")
		if n := len(groups[i]); written[kind] < 8 && 300 < n && n < 900 && i%7 == 0 {
			written[kind]++
			examples.WriteString(groups[i] + "\n" + want + "\n")
		}
	}
	if err := os.WriteFile(table, examples.Bytes(), 0o644); err != nil {
		t.Fatal(err)
	}
}

// withoutUnread removes topics without subscribers from the last assignment. Kafka's share group assignor never does
// that if members have different subscriptions.
func withoutUnread(g Group) Group {
	g.Members = slices.Clone(g.Members)
	for i, m := range g.Members {
		g.Members[i].Assigned = maps.Clone(m.Assigned)
		maps.DeleteFunc(g.Members[i].Assigned, func(id [16]byte, _ []int32) bool {
			return !slices.ContainsFunc(g.Members, func(m Member) bool { return m.subscribesTo(id) })
		})
	}
	return g
}

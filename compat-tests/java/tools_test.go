// Package java runs Apache Kafka's own command-line tools against the built broker and against Apache Kafka and
// compares what they print. Tools and Kafka come from Maven Central by ordinary dependency resolution (../kafka.sh);
// where there is no java or mvn the tests are skipped with a message.
package java

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/freeport"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestMain(m *testing.M) { proc.Main(m) }

// sameSettings are settings of both brokers, in addition to those that kafka.sh writes for Kafka.
var sameSettings = []string{"auto.create.topics.enable=true"}

// kafkaShSettings are the settings that kafka.sh writes for Kafka. Our broker gets them, too.
var kafkaShSettings = []string{
	"group.initial.rebalance.delay.ms=0", "offsets.topic.replication.factor=1",
	"transaction.state.log.replication.factor=1", "transaction.state.log.min.isr=1",
	"share.coordinator.state.topic.replication.factor=1", "share.coordinator.state.topic.min.isr=1",
}

// TestTools_ACC_03_ACC_10 runs every script of testdata/tools against both brokers, step by step, and reports each line
// that differs and isn't explained in testdata/tools/known.tsv. The scripts name the rules that they show.
//
// With KBROKER_TOOLS_OUT=DIR what each side printed is written there.
func TestTools_ACC_03_ACC_10(t *testing.T) {
	t.Parallel()
	testkit.NeedPrograms(t, "java", "mvn")
	scripts := allScripts(t)
	all := findTools(t, scripts)
	kafkaAddr, kafkaDir, kafkaUp := startKafka(t)
	args := []string{"--profile", "production"}
	for _, s := range slices.Concat(sameSettings, kafkaShSettings) {
		args = append(args, "--set", s)
	}
	broker := proc.Start(t, args...)
	ours := startJVM(t, "kbroker", all, broker.Addr, broker.Dir)
	own := startOwn(t, all, args)
	kafka := startJVM(t, "kafka", all, kafkaAddr, kafkaDir)
	if kafkaUp(); t.Failed() {
		return
	}
	kafka.settler = newSettler(t, kafkaAddr)

	excuses, ownExcuses := readKnown(t, "testdata/tools/known.tsv"), readKnown(t, "testdata/tools/own.tsv")
	run := 0
	for _, sc := range scripts {
		t.Run(sc.area, func(t *testing.T) {
			run++
			if sc.area == "streams_groups" {
				keepStreamsGroups(t, kafkaAddr)
				keepStreamsGroups(t, broker.Addr)
				keepStreamsGroups(t, own.broker)
			}
			results := compare(t, sc, []*jvm{kafka, ours, own}, excuses)
			reportOwn(t, sc, ours, own, results[1:], ownExcuses)
		})
	}
	if run < len(scripts) || t.Failed() {
		return // a row may be meant for a script that wasn't run
	}
	for _, k := range slices.Concat(excuses, ownExcuses) {
		if !k.used {
			t.Errorf("a row explains a difference that isn't there: %s", k.row)
		}
	}
}

func allScripts(t *testing.T) []script {
	t.Helper()
	paths, err := filepath.Glob("testdata/tools/*.steps")
	if err != nil || len(paths) == 0 {
		t.Fatalf("no scripts in testdata/tools: %v", err)
	}
	scripts := make([]script, 0, len(paths))
	for _, p := range paths {
		scripts = append(scripts, readScript(t, p, strings.TrimSuffix(filepath.Base(p), ".steps")))
	}
	return scripts
}

// compare runs a script on all sides at the same time, and reports the differences between the first two: Kafka and
// kbroker, with Kafka's tools.
func compare(t *testing.T, sc script, sides []*jvm, excuses explained) [][]result {
	t.Helper()
	kafka, ours := sides[0], sides[1]
	results, err := runScript(t, sc, sides)
	for i, st := range sc.steps {
		if i >= len(results[0]) || i >= len(results[1]) {
			break
		}
		if st.tool == "" && st.stop == "" || st.start != "" {
			continue
		}
		d := difference(kafka.normal(st, results[0][i]), ours.normal(st, results[1][i]))
		if d = excuses.unexplained(sc.area+": "+st.line, d); len(d) > 0 {
			t.Errorf("%s: the output differs from Kafka's:\n%s", st.line, strings.Join(d, "\n"))
		}
	}
	if err != nil {
		t.Fatal(err)
	}
	return results
}

// runScript runs a script on all sides at the same time. A side ends at the first step that can't be run.
func runScript(t *testing.T, sc script, sides []*jvm) ([][]result, error) {
	t.Helper()
	results := make([][]result, len(sides))
	errs := make([]error, len(sides))
	var all sync.WaitGroup
	for i, side := range sides {
		all.Go(func() {
			for _, st := range sc.steps {
				r, err := side.do(st)
				if err == nil {
					err = side.settler.after(t.Context(), st, r)
				}
				if err != nil {
					errs[i] = fmt.Errorf("%s: %w", st.line, err)
					return
				}
				results[i] = append(results[i], r)
			}
		})
	}
	all.Wait()
	keep(t, sc, sides, results)
	return results, errors.Join(errs...)
}

// keep writes the output to $KBROKER_TOOLS_OUT. That helps when writing new steps.
func keep(t *testing.T, sc script, sides []*jvm, results [][]result) {
	t.Helper()
	dir := os.Getenv("KBROKER_TOOLS_OUT")
	if dir == "" {
		return
	}
	for i, side := range sides {
		var text strings.Builder
		for n, r := range results[i] {
			fmt.Fprintf(&text, "$ %s # %.1f s\n", sc.steps[n].line, r.took.Seconds())
			if sc.steps[n].tool != "" || sc.steps[n].stop != "" {
				text.WriteString(strings.Join(side.normal(sc.steps[n], r), "\n") + "\n\n")
			}
		}
		if err := os.WriteFile(filepath.Join(dir, sc.area+"."+side.name), []byte(text.String()), 0o600); err != nil {
			t.Error(err)
		}
	}
}

// startKafka starts Apache Kafka until the end of the test. It returns its address, its data directory, and a function
// that waits until it is up.
func startKafka(t *testing.T) (addr, logDir string, up func()) {
	t.Helper()
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "extra.properties"), []byte(strings.Join(sameSettings, "\n")+"\n"),
		0o600); err != nil {
		t.Fatal(err)
	}
	port := strconv.Itoa(freePort(t))
	var out bytes.Buffer
	start := exec.CommandContext(context.WithoutCancel(t.Context()), "../kafka.sh", "start", dir, "1", port)
	start.Env = append(os.Environ(), "JAVA_TOOL_OPTIONS=-XX:TieredStopAtLevel=1") // C2 would cost more than it saves
	start.Stdout, start.Stderr = &out, &out
	if err := start.Start(); err != nil {
		t.Fatal(err)
	}
	up = sync.OnceFunc(func() {
		if err := start.Wait(); err != nil {
			t.Errorf("starting Kafka: %v\n%s", err, out.String())
		}
	})
	t.Cleanup(func() {
		up() // what hasn't started can't be stopped
		out, err := exec.CommandContext(context.WithoutCancel(t.Context()), "../kafka.sh", "stop", dir,
			"KILL").CombinedOutput()
		if err != nil {
			t.Errorf("stopping Kafka: %v\n%s", err, out)
		}
	})
	return "127.0.0.1:" + port, filepath.Join(dir, "data1"), up
}

// freePort returns a free port. The port a thousand above it is free, too: Kafka's controller uses it.
func freePort(t *testing.T) int {
	t.Helper()
	port, err := freeport.WithOffset(t.Context(), 1000)
	if err != nil {
		t.Fatal(err)
	}
	return port
}

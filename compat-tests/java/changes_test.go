package java

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// propagationTimeout is how long a difference may last before it counts. A broker of a cluster learns of a change
// shortly after the tool has its response.
const propagationTimeout = 2 * time.Second

// TestChanges_our_tools_change_what_Kafkas_do runs valid command lines and their variations with Kafka's tool and with
// ours, each on a new cluster with the same content. It compares the exit codes and what has changed in the clusters.
// changes_subjects_test.go has the lines, and testdata/changes.tsv the accepted differences, which -v lists.
func TestChanges_our_tools_change_what_Kafkas_do(t *testing.T) {
	if testing.Short() {
		t.Skip("it runs more than a thousand command lines")
	}
	t.Parallel()
	testkit.NeedPrograms(t, "java", "mvn")
	var names script
	for _, s := range subjects {
		names.steps = append(names.steps, step{tool: s.tool})
	}
	c := changeComparison{
		kafka:      startLoggingJVM(t, "kafka", findTools(t, []script{names}), "OFF"),
		own:        &jvm{name: "own", dir: t.TempDir(), own: &ownTools{program: proc.Binary(t)}},
		exceptions: readKnown(t, "testdata/changes.tsv"),
	}

	run := 0
	for _, s := range subjects {
		t.Run(s.name(), func(t *testing.T) {
			run++
			c.compareSubject(t, s)
		})
	}
	if run < len(subjects) || t.Failed() {
		return // an exception may be meant for a line that wasn't run
	}
	for _, k := range c.exceptions {
		if !k.used {
			t.Errorf("an exception explains a difference that isn't there: %s", k.row)
		}
	}
}

// changeComparison runs the two sets of tools.
type changeComparison struct {
	kafka, own *jvm
	exceptions explained
}

func (c changeComparison) compareSubject(t *testing.T, s subject) {
	seen := map[string]bool{}
	for _, line := range s.valid {
		options := parseOptions(t, line)
		valid := c.compareLine(t, s, variation{"valid", options}, nil)
		if valid.Exit != 0 || len(valid.changes) == 0 {
			t.Errorf("%s isn't a line that changes something: Kafka's tool %s", line, valid)
			continue
		}
		for _, v := range variations(options, parseOptions(t, s.more)) {
			if !seen[v.options.String()] {
				seen[v.options.String()] = true
				c.compareLine(t, s, v, valid.changes)
			}
		}
	}
	for _, line := range s.single {
		c.compareLine(t, s, variation{"single", parseOptions(t, line)}, nil)
	}
	t.Logf("compared %d lines", len(s.valid)+len(seen)+len(s.single))
}

// compareLine runs a line on both sides, and returns the outcome of Kafka's tool. validChanges are those of the valid
// line that it varies.
func (c changeComparison) compareLine(t *testing.T, s subject, v variation, validChanges []string) outcome {
	line := step{tool: s.tool, args: s.arguments(v.options), input: s.input, bare: true, alone: s.alone}
	sides := []*changeSide{{tools: c.kafka}, {tools: c.own}}
	errs := make([]error, len(sides))
	var running sync.WaitGroup
	for i, side := range sides {
		defer side.close(t)
		running.Go(func() { errs[i] = side.run(t, s, line) })
	}
	running.Wait()
	label := fmt.Sprintf("%s %s: %s", strings.TrimPrefix(s.tool, "kafka-"), v.how, v.options)
	if err := errors.Join(errs...); err != nil {
		t.Fatalf("%s: %v", label, err)
	}

	var theirs outcome
	var report string
	err := testkit.Retry(t.Context(), propagationTimeout, func() error {
		theirs = sides[0].outcome(t)
		ours := sides[1].outcome(t)
		kind := classify(theirs, ours, validChanges)
		if kind == noDifference {
			return nil
		}
		report = fmt.Sprintf("%s\t%s\nKafka's tool %s\nours %s", kind, label, theirs, ours)
		if len(c.exceptions.unexplained(string(kind), []string{label})) > 0 {
			return errors.New("no exception applies")
		}
		t.Log("accepted:", report)
		return nil
	})
	if err != nil {
		t.Error(report)
	}
	return theirs
}

// changeSide is one set of tools with a cluster of its own, for one line.
type changeSide struct {
	tools   *jvm
	cluster *fixture
	before  []string
	result  result
}

func (side *changeSide) run(t *testing.T, s subject, line step) (err error) {
	if side.cluster, err = startFixture(t.Context(), s.setting); err != nil {
		return err
	}
	side.tools.turnTo(stage{addr: side.cluster.brokers.Addr(1)})
	for name, value := range side.cluster.vars {
		side.tools.vars[name] = value
	}
	for name, content := range s.files {
		testkit.WriteFile(t, filepath.Join(side.tools.dir, name), side.tools.fill(content))
	}
	if side.before, err = side.cluster.state(t.Context()); err != nil {
		return err
	}
	side.result, err = side.tools.do(line)
	return err
}

func (side *changeSide) outcome(t *testing.T) outcome {
	after, err := side.cluster.state(t.Context())
	testkit.Check(t, err)
	return outcome{side.result, difference(side.before, after)}
}

func (side *changeSide) close(t *testing.T) {
	if side.cluster != nil {
		testkit.Check(t, side.cluster.close())
	}
}

// outcome is the result of a tool, and the facts that it has removed ("-") and added ("+").
type outcome struct {
	result
	changes []string
}

func (o outcome) String() string {
	const maxShownBytes = 200
	return fmt.Sprintf("exits with %d, prints %.*q and %.*q, and changes %q", o.Exit, maxShownBytes, o.Out,
		maxShownBytes, o.Err, o.changes)
}

// differenceKind says how our tool's outcome differs from that of Kafka's. testdata/changes.tsv explains the kinds.
type differenceKind string

const (
	noDifference differenceKind = ""
	tolerates    differenceKind = "tolerates"
	accepts      differenceKind = "accepts"
	refuses      differenceKind = "refuses"
	doesNothing  differenceKind = "does-nothing"
	otherChange  differenceKind = "other-change"
	otherExit    differenceKind = "other-exit"
)

func classify(theirs, ours outcome, validChanges []string) differenceKind {
	sameChanges := slices.Equal(theirs.changes, ours.changes)
	theirsIdle, oursIdle := len(theirs.changes) == 0, len(ours.changes) == 0
	switch {
	case sameChanges && (theirs.Exit == 0) == (ours.Exit == 0):
		return noDifference
	case oursIdle && ours.Exit == 0:
		return doesNothing
	case oursIdle && theirsIdle:
		return noDifference // some of Kafka's tools exit with 0 after an error
	case oursIdle:
		return refuses
	case sameChanges:
		return otherExit
	case !theirsIdle:
		return otherChange
	case slices.Equal(ours.changes, validChanges):
		return tolerates
	}
	return accepts
}

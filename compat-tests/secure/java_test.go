package secure

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// step is a line for Steps.java, which runs many programs in one JVM.
type step struct {
	Run   string   `json:"run,omitempty"`
	Args  []string `json:"args,omitempty"`
	In    string   `json:"in,omitempty"`
	Start string   `json:"start,omitempty"` // a name: the step is only begun
	Stop  string   `json:"stop,omitempty"`  // waits for the step of this name
	Limit int64    `json:"limit"`           // in milliseconds
}

// printed is what a step printed, and its exit status.
type printed struct {
	Exit int    `json:"exit"`
	Out  string `json:"out"`
	Err  string `json:"err"`
}

// jvm runs steps.
type jvm struct {
	steps   *json.Encoder
	answers *json.Decoder
	errs    bytes.Buffer
}

// startJVM starts a JVM in a folder. It ends when the test does.
func startJVM(t *testing.T, dir string, flags ...string) *jvm {
	t.Helper()
	proc.NeedKafka(t)
	classes := t.TempDir()
	classpath := strings.TrimSpace(string(output(t, nil, "../kafka.sh", "classpath")))
	output(t, nil, "javac", "-proc:none", "-J-XX:TieredStopAtLevel=1", "-J-XX:+UseSerialGC", "-d", classes,
		"-cp", classpath, "../java/Steps.java", "Client.java", "Counter.java")
	log := filepath.Join(classes, "log4j2.yaml")
	testkit.WriteFile(t, log, "Configuration:\n  Loggers:\n    Root: {level: \"OFF\"}\n")
	j := &jvm{}
	cmd := exec.CommandContext(t.Context(), "java", append(flags, "-Xmx512m", "-XX:+UseSerialGC",
		"-XX:TieredStopAtLevel=1", "-Dlog4j2.configurationFile="+log, "-cp", classpath+":"+classes, "Steps")...)
	cmd.Dir, cmd.Stderr = dir, &j.errs
	in, err := cmd.StdinPipe()
	testkit.Check(t, err)
	out, err := cmd.StdoutPipe()
	testkit.Check(t, err)
	testkit.Check(t, cmd.Start())
	t.Cleanup(func() {
		in.Close() // it ends then
		_ = cmd.Wait()
	})
	j.steps, j.answers = json.NewEncoder(in), json.NewDecoder(out)
	return j
}

// do carries out one step.
func (j *jvm) do(t *testing.T, s step) (p printed) {
	t.Helper()
	s.Limit = patience.Milliseconds()
	if err := errors.Join(j.steps.Encode(s), j.answers.Decode(&p)); err != nil {
		t.Fatalf("the JVM is gone: %v\n%s", err, j.errs.String())
	}
	return p
}

// sideBySide is how many steps run at a time. More would take the processor from each other until clients give up
// connecting.
const sideBySide = 4

// all carries out steps, a few at a time, and beside them all those that last long.
func (j *jvm) all(t *testing.T, steps []step, long func(step) bool) []printed {
	t.Helper()
	results := make([]printed, len(steps))
	start := func(i int) {
		steps[i].Start = strconv.Itoa(i)
		j.do(t, steps[i])
	}
	end := func(i int) { results[i] = j.do(t, step{Stop: strconv.Itoa(i)}) }
	var last, running []int
	for i := range steps {
		if long(steps[i]) {
			start(i)
			last = append(last, i)
		}
	}
	for i := range steps {
		if slices.Contains(last, i) {
			continue
		}
		if len(running) == sideBySide {
			end(running[0])
			running = running[1:]
		}
		start(i)
		running = append(running, i)
	}
	for _, i := range append(running, last...) {
		end(i)
	}
	return results
}

// java runs Client.java for each use and, where that lists topics, kafka-topics.
func java(t *testing.T, p *place, brokers []*broker, uses []use) [][]outcome {
	t.Helper()
	var steps []step
	var tokens []string // files that a JVM may only read if it is told so
	for _, b := range brokers {
		for i, u := range uses {
			file := p.file(fmt.Sprintf("%s-%d.properties", b.name, i))
			testkit.WriteFile(t, file, u.properties(p, b))
			steps = append(steps, step{Run: "Client", Args: append([]string{file}, strings.Fields(u.does)...)})
			if u.does == "topics" {
				steps = append(steps, step{Run: "org.apache.kafka.tools.TopicCommand",
					Args: []string{"--list", "--bootstrap-server", b.addrs[u.listener], "--command-config", file}})
			}
			if u.token != "" {
				tokens = append(tokens, "file://"+p.file(u.token))
			}
		}
	}
	j := startJVM(t, p.dir, "-Dorg.apache.kafka.sasl.oauthbearer.allowed.urls="+strings.Join(tokens, ","))
	all := j.all(t, steps, func(s step) bool { return slices.Contains(s.Args, "stay") })
	outcomes := make([][]outcome, len(brokers))
	for i := range brokers {
		for _, u := range uses {
			o := outcome{name: strings.TrimSpace(all[0].Out + all[0].Err)}
			all = all[1:]
			if u.does == "topics" {
				o.tool = fmt.Sprintf("kafka-topics ends with %d: %s%s", all[0].Exit, all[0].Out, all[0].Err)
				all = all[1:]
			}
			outcomes[i] = append(outcomes[i], o)
		}
	}
	return outcomes
}

package java

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"
)

// defaultStepMillis is how long one tool may take.
const defaultStepMillis = 60_000

// answerGrace is how much longer than its tool an answer may take.
const answerGrace = 20 * time.Second

// maxAnswerBytes bounds what one tool may print.
const maxAnswerBytes = 64 << 20

// tools has what every JVM needs: Kafka's libraries, and the main class of each tool.
type tools struct {
	classpath string
	mains     map[string]string
}

// findTools asks kafka.sh for them. The first call downloads Kafka's libraries.
func findTools(t *testing.T, scripts []script) tools {
	t.Helper()
	names, seen := []string{"main"}, map[string]bool{}
	for _, sc := range scripts {
		for _, st := range sc.steps {
			if st.tool != "" && !seen[st.tool] {
				seen[st.tool] = true
				names = append(names, st.tool)
			}
		}
	}
	mains := strings.Fields(kafkaSh(t, names...))
	if len(mains) != len(names)-1 {
		t.Fatalf("kafka.sh doesn't know all of %v", names[1:])
	}
	all := tools{classpath: strings.TrimSpace(kafkaSh(t, "classpath")), mains: map[string]string{}}
	for i, name := range names[1:] {
		all.mains[name] = mains[i]
	}
	return all
}

func kafkaSh(t testing.TB, args ...string) string {
	t.Helper()
	var errs bytes.Buffer
	cmd := exec.CommandContext(t.Context(), "../kafka.sh", args...)
	cmd.Stderr = &errs
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("kafka.sh %v: %v\n%s", args, err, errs.String())
	}
	return string(out)
}

// jvm is one JVM that runs tools against one broker, see Steps.java.
type jvm struct {
	name    string // for reports: kafka or kbroker
	tools   tools
	broker  string // host:port
	logDir  string // the broker's data directory
	dir     string // for files of the steps
	vars    map[string]string
	last    result
	java    []string  // flags of every JVM
	own     *ownTools // runs the tools that it has instead; nil: the JVM runs all
	settler *settler  // nil where the broker isn't Kafka
	process *os.Process
	stdin   io.WriteCloser
	lines   *bufio.Reader
}

// result is what a tool printed and the status with which it ended.
type result struct {
	Exit int    `json:"exit"`
	Out  string `json:"out"`
	Err  string `json:"err"`

	took time.Duration
}

// javaFlags make a JVM start quickly and print the same everywhere. It logs at logLevel.
func javaFlags(t *testing.T, logLevel string) []string {
	t.Helper()
	return []string{
		"-Xmx512m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-Xshare:auto",
		"-Duser.timezone=UTC", "-Duser.language=en", "-Duser.country=US",
		"-Dlog4j2.configurationFile=" + logConfig(t, logLevel),
	}
}

// startJVM starts Steps.java, which ends when the test does. The clients' log lines stay out of the output, because
// they contain times and retries.
func startJVM(t *testing.T, name string, all tools, broker, logDir string) *jvm {
	t.Helper()
	j := startLoggingJVM(t, name, all, "OFF")
	j.turnTo(stage{broker, logDir})
	return j
}

// startLoggingJVM is like startJVM, with a log level and without a broker.
func startLoggingJVM(t *testing.T, name string, all tools, logLevel string) *jvm {
	t.Helper()
	j := &jvm{name: name, tools: all, dir: t.TempDir()}
	j.java = append(javaFlags(t, logLevel), "-cp", all.classpath)
	cmd := exec.CommandContext(t.Context(), "java", append(slices.Clone(j.java), "Steps.java")...)
	var err error
	if j.stdin, err = cmd.StdinPipe(); err != nil {
		t.Fatal(err)
	}
	stdout, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	j.lines = bufio.NewReaderSize(stdout, 1<<16)
	var errs bytes.Buffer
	cmd.Stderr = &errs
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	j.process = cmd.Process
	t.Cleanup(func() {
		_ = j.stdin.Close() // it ends then
		_ = cmd.Wait()
		if t.Failed() && errs.Len() > 0 {
			t.Logf("the JVM beside %s said\n%s", name, errs.String())
		}
	})
	return j
}

// logConfig writes a configuration that logs to standard error, like that of Kafka's tools.
func logConfig(t *testing.T, level string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "log4j2.yaml")
	content := `Configuration:
  Appenders:
    Console: {name: ERR, target: SYSTEM_ERR, follow: true, PatternLayout: {pattern: "%p %m%n"}}
  Loggers:
    Root: {level: "` + level + `", AppenderRef: {ref: ERR}}
`
	if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// fill replaces {names}.
func (j *jvm) fill(s string) string {
	for name, value := range j.vars {
		s = strings.ReplaceAll(s, "{"+name+"}", value)
	}
	return s
}

// do carries out one step.
func (j *jvm) do(s step) (result, error) {
	switch {
	case s.file != "":
		return result{}, os.WriteFile(filepath.Join(j.dir, s.file), []byte(j.fill(s.input)), 0o600)
	case s.save != "":
		m := s.find.FindStringSubmatch(j.last.Out)
		if m == nil {
			return result{}, fmt.Errorf("%s: %q isn't in\n%s", j.name, s.find, j.last.Out)
		}
		j.vars[s.save] = m[1]
		return result{}, nil
	}
	limit := defaultStepMillis
	if s.limit > 0 {
		limit = s.limit * 1000
	}
	ask := map[string]any{"limit": limit}
	if s.stop != "" {
		if j.own.started(s.stop) {
			return j.own.stop(s.stop)
		}
		ask["stop"] = s.stop
	} else {
		args := make([]string, 0, len(s.args)+2)
		bare := s.bare
		for _, a := range s.args {
			bare = bare || strings.Contains(a, "--bootstrap") || strings.Contains(a, "{bootstrap}")
			args = append(args, j.fill(a))
		}
		if !bare {
			args = append(args, "--bootstrap-server", j.broker)
		}
		if j.own.has(s.tool) {
			return j.own.run(j, s, args)
		}
		if s.alone {
			return j.alone(s, args)
		}
		ask["run"], ask["args"], ask["in"] = j.tools.mains[s.tool], args, j.fill(s.input)
		if s.until != "" {
			ask["until"] = s.until
		}
		if s.start != "" {
			ask["start"] = s.start
		}
	}
	line, err := json.Marshal(ask)
	if err != nil {
		return result{}, err
	}
	if _, err := j.stdin.Write(append(line, '\n')); err != nil {
		return result{}, fmt.Errorf("the JVM beside %s is gone: %w", j.name, err)
	}
	began := time.Now()
	// Steps.java ends a tool at its limit. This is for a JVM that hangs as a whole: SIGQUIT makes it print its threads.
	stuck := time.AfterFunc(2*time.Duration(limit)*time.Millisecond+answerGrace, func() {
		_ = j.process.Signal(syscall.SIGQUIT)
		time.AfterFunc(time.Second, func() { _ = j.process.Kill() })
	})
	defer stuck.Stop()
	answer, err := j.lines.ReadBytes('\n')
	if err != nil {
		return result{}, fmt.Errorf("the JVM beside %s is gone (a tool that calls System.exit has to be run \"alone\"): %w",
			j.name, err)
	}
	if len(answer) > maxAnswerBytes {
		return result{}, fmt.Errorf("%s: %d bytes were printed", s.line, len(answer))
	}
	var r result
	if err := json.Unmarshal(answer, &r); err != nil {
		return result{}, fmt.Errorf("the JVM beside %s answered %q: %w", j.name, answer, err)
	}
	r.took = time.Since(began)
	if s.start == "" {
		j.last = r
	}
	return r, nil
}

// alone runs a tool in a JVM of its own. The tool is asked to end when its output matches until, or at its limit.
func (j *jvm) alone(s step, args []string) (result, error) {
	began := time.Now()
	limit := defaultStepMillis * time.Millisecond
	if s.limit > 0 {
		limit = time.Duration(s.limit) * time.Second
	}
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	cmd := exec.CommandContext(ctx, "java", append(append(slices.Clone(j.java), j.tools.mains[s.tool]), args...)...)
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	cmd.WaitDelay = 10 * time.Second
	var out, errs bytes.Buffer
	cmd.Stdin, cmd.Stdout, cmd.Stderr = strings.NewReader(j.fill(s.input)), &out, &errs
	if s.until != "" {
		re, err := regexp.Compile(s.until)
		if err != nil {
			return result{}, err
		}
		cmd.Stdout = &watched{into: &out, until: re, found: cancel}
	}
	if err := cmd.Run(); cmd.ProcessState == nil {
		return result{}, err
	}
	j.last = result{Exit: cmd.ProcessState.ExitCode(), Out: out.String(), Err: errs.String(), took: time.Since(began)}
	return j.last, nil
}

// watched is an output that reports when it matches a pattern.
type watched struct {
	into  *bytes.Buffer
	until *regexp.Regexp
	found func()
}

func (w *watched) Write(p []byte) (int, error) {
	n, err := w.into.Write(p)
	if w.until.Match(w.into.Bytes()) {
		w.found()
	}
	return n, err
}

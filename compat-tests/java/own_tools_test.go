package java

import (
	"bytes"
	"context"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/cli/kafka"
)

// startOwn starts a broker of its own for kbroker's tools. Kafka's tools do what kbroker has no tool for.
func startOwn(t *testing.T, all tools, args []string) *jvm {
	t.Helper()
	broker := proc.Start(t, args...)
	own := startJVM(t, "own", all, broker.Addr, broker.Dir)
	own.own = &ownTools{program: proc.Binary(t), background: map[string]*background{}}
	return own
}

// reportOwn reports where kbroker's tools print something else than Kafka's do with the same broker. Messages on
// standard error may be worded otherwise, and settings stand in another order.
func reportOwn(t *testing.T, sc script, theirs, own *jvm, results [][]result, excuses explained) {
	t.Helper()
	for i, st := range sc.steps {
		if i >= len(results[0]) || i >= len(results[1]) || !own.own.has(st.tool) || st.start != "" {
			continue
		}
		results[0][i].Err, results[1][i].Err = "", ""
		results[0][i].Out = numberedStates(results[0][i].Out)
		d := difference(sortedSettings(theirs.normal(st, results[0][i])), sortedSettings(own.normal(st, results[1][i])))
		if d = excuses.unexplained(sc.area+": "+st.line, d); len(d) > 0 {
			t.Errorf("kbroker's own %s\n%s", st.line, strings.Join(d, "\n"))
		}
	}
}

// numberedStates replaces the state names that Kafka's TransactionLogMessageFormatter prints by the stored numbers,
// which kbroker's prints.
func numberedStates(out string) string {
	const key = `"transactionStatus":`
	for id, name := range []string{"Empty", "Ongoing", "PrepareCommit", "PrepareAbort", "CompleteCommit"} {
		out = strings.ReplaceAll(out, key+strconv.Quote(name), key+strconv.Itoa(id))
	}
	return out
}

// sortedSettings sorts the settings that kafka-topics lists, which Java has in the order of a hash map.
func sortedSettings(lines []string) []string {
	for i, line := range lines {
		if head, settings, found := strings.Cut(line, " Configs: "); found {
			words := strings.Split(settings, ",")
			slices.Sort(words)
			lines[i] = head + " Configs: " + strings.Join(words, ",")
		}
	}
	return lines
}

// ownTools runs kbroker's own tools.
type ownTools struct {
	program    string
	background map[string]*background
}

// background is a tool that runs on beside the script.
type background struct {
	cmd       *exec.Cmd
	out, errs bytes.Buffer
}

// memberID is how franz-go makes the ids of members. Kafka's clients leave the padding out.
var memberID = regexp.MustCompile(`[0-9A-Za-z+/_-]{22}==`)

func (o *ownTools) has(tool string) bool { return o != nil && slices.Contains(kafka.Names, tool) }

func (o *ownTools) run(j *jvm, s step, args []string) (result, error) {
	began := time.Now()
	limit := defaultStepMillis * time.Millisecond
	if s.limit > 0 {
		limit = time.Duration(s.limit) * time.Second
	}
	if s.start != "" {
		b := &background{cmd: exec.Command(o.program, append([]string{s.tool}, args...)...)}
		b.cmd.Stdin, b.cmd.Stdout, b.cmd.Stderr = strings.NewReader(j.fill(s.input)), &b.out, &b.errs
		o.background[s.start] = b
		return result{}, b.cmd.Start()
	}
	pattern, gone := strings.CutPrefix(s.until, "^(?!.*") // Java's way to say what must be gone
	if gone {
		pattern = strings.TrimSuffix(pattern, ")")
	}
	until, err := regexp.Compile("(?s)" + pattern) // as in Steps.java, a dot matches the end of a line
	if err != nil {
		return result{}, err
	}
	for {
		ctx, cancel := context.WithTimeout(context.Background(), limit)
		cmd := exec.CommandContext(ctx, o.program, append([]string{s.tool}, args...)...)
		cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
		cmd.WaitDelay = 10 * time.Second
		var out, errs bytes.Buffer
		cmd.Stdin, cmd.Stdout, cmd.Stderr = strings.NewReader(j.fill(s.input)), &out, &errs
		err := cmd.Run()
		cancel()
		if cmd.ProcessState == nil {
			return result{}, err
		}
		j.last = result{Exit: cmd.ProcessState.ExitCode(), Out: out.String(), Err: errs.String(), took: time.Since(began)}
		if s.tool == "kafka-consumer-groups" {
			j.last.Out = memberID.ReplaceAllString(j.last.Out, "AAAAAAAAAAAAAAAAAAAAAa")
		}
		if until.MatchString(j.last.Out) != gone || time.Since(began) > limit {
			return j.last, nil
		}
	}
}

func (o *ownTools) started(name string) bool { return o != nil && o.background[name] != nil }

func (o *ownTools) stop(name string) (result, error) {
	b := o.background[name]
	delete(o.background, name)
	if err := b.cmd.Process.Signal(syscall.SIGINT); err != nil {
		return result{}, err
	}
	_ = b.cmd.Wait()
	return result{Exit: b.cmd.ProcessState.ExitCode(), Out: b.out.String(), Err: b.errs.String()}, nil
}

package routine

import (
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"golang.org/x/sync/errgroup"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/sim/history"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func concurrently(ids []int32, do func(id int32) error) error {
	var g errgroup.Group
	for _, id := range ids {
		g.Go(func() error { return do(id) })
	}
	return g.Wait()
}

type kbroker struct {
	nodes []*proc.Broker
	log   string // the file with the output of all processes
}

// startKbroker starts the brokers in the given data directories, or in temporary ones.
func startKbroker(t *testing.T, brokers int, dirs ...string) *kbroker {
	var args []string
	for _, s := range settings {
		args = append(args, "--set", s)
	}
	k := &kbroker{log: filepath.Join(t.TempDir(), "output")}
	log := testkit.Must(os.Create(k.log))
	t.Cleanup(func() { log.Close() })
	if brokers == 1 {
		k.nodes = []*proc.Broker{proc.New(t, args...)}
	} else {
		k.nodes = proc.NewCluster(t, proc.ClusterConfig{Nodes: brokers, Key: strings.Repeat("key", 11), Args: args}).Nodes
	}
	for _, b := range k.nodes {
		b.Tee = log
	}
	for i, dir := range dirs {
		k.nodes[i].Dir = dir
	}
	proc.StartTogether(t, k.nodes...)
	return k
}

func (k *kbroker) addrs() string           { return (&proc.Cluster{Nodes: k.nodes}).Addrs() }
func (k *kbroker) dataDir(id int32) string { return k.nodes[id-1].Dir }

func (k *kbroker) start(ids ...int32) error {
	return concurrently(ids, func(id int32) error { return k.nodes[id-1].Up() })
}

func (k *kbroker) stop(ids ...int32) error {
	return concurrently(ids, func(id int32) error {
		if code := k.nodes[id-1].Stop(); code != 0 {
			return fmt.Errorf("broker %d exited with code %d", id, code)
		}
		return nil
	})
}

func (k *kbroker) kill(ids ...int32) error {
	return concurrently(ids, func(id int32) error { k.nodes[id-1].Kill(); return nil })
}

var logLine = regexp.MustCompile(`level=(\w+) msg=("[^"]*"|\S+).*`)

// awaitSuccess repeats a command until it exits with 0.
func (k *kbroker) awaitSuccess(t *testing.T, id int, command ...string) {
	t.Helper()
	b := k.nodes[id-1]
	testkit.Eventually(t, timeout, func() error {
		if out, err := b.Command(t, append(command, "--http", b.HTTP)...); err != nil {
			return fmt.Errorf("%s: %w\n%s", command, err, out)
		}
		return nil
	})
}

// checkNoAlarm checks that an operator would find nothing to worry about or to clean up.
func (k *kbroker) checkNoAlarm(t *testing.T) {
	proc.SkipWithoutRoom(t)
	k.awaitSuccess(t, 1, "cluster", "status")
	k.awaitSuccess(t, 1, "cluster", "scrub")
	for i, b := range k.nodes {
		k.awaitSuccess(t, i+1, "status")
		if strays := testkit.Must(filepath.Glob(filepath.Join(b.Dir, "*-stray"))); len(strays) > 0 {
			t.Errorf("stray directories: %v", strays)
		}
	}
	for _, line := range logLine.FindAllStringSubmatch(testkit.ReadFile(t, k.log), -1) {
		var level slog.Level
		testkit.Check(t, level.UnmarshalText([]byte(line[1])))
		if history.IsAlarm(level, line[2]) {
			t.Errorf("false alarm: %s", line[0])
		}
	}
}

// kafkaPort is the port of Kafka's first broker.
const kafkaPort = 19092

type kafka struct {
	dir     string
	brokers int
}

func startKafka(t *testing.T, brokers int) *kafka {
	proc.NeedKafka(t)
	k := &kafka{dir: t.TempDir(), brokers: brokers}
	testkit.WriteFile(t, filepath.Join(k.dir, "extra.properties"), strings.Join(settings, "\n")+"\n")
	t.Cleanup(func() { testkit.Check(t, k.script("stop", "KILL")) })
	testkit.Check(t, k.script("start", fmt.Sprint(brokers), fmt.Sprint(kafkaPort)))
	return k
}

func (k *kafka) script(command string, args ...string) error {
	cmd := exec.Command("../kafka.sh", append([]string{command, k.dir}, args...)...)
	cmd.Env = append(os.Environ(), "JAVA_TOOL_OPTIONS=-XX:TieredStopAtLevel=1") // it starts sooner
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("kafka.sh %s %s: %w\n%s", command, args, err, out)
	}
	return nil
}

func (k *kafka) addrs() string {
	var addrs []string
	for i := range k.brokers {
		addrs = append(addrs, fmt.Sprint("127.0.0.1:", kafkaPort+i))
	}
	return strings.Join(addrs, ",")
}

func (k *kafka) each(action string, ids []int32) error {
	return concurrently(ids, func(id int32) error { return k.script("node", action, fmt.Sprint(id)) })
}

func (k *kafka) dataDir(id int32) string  { return filepath.Join(k.dir, fmt.Sprint("data", id)) }
func (k *kafka) start(ids ...int32) error { return k.each("start", ids) }
func (k *kafka) stop(ids ...int32) error  { return k.each("stop", ids) }
func (k *kafka) kill(ids ...int32) error  { return k.each("kill", ids) }

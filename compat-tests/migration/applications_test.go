package migration

import (
	"encoding/binary"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// The topics of the transactional producers, whose IDs have the same names. That of payments uses transaction version
// 1, in which many transactions share an epoch.
const (
	orders   = "orders"
	payments = "payments"
)

// The internal topics of WordCount.java.
const (
	changelog   = "word-count-counts-changelog"
	repartition = "word-count-counts-repartition"
)

// applications are the programs that move, and what their output must be.
type applications struct {
	t    *testing.T
	rand *rand.Rand
	// classpath has Kafka's libraries and WordCount. stateDir has its state, and the ID in its transactional IDs.
	classpath, stateDir string
	// words counts the input of WordCount, and values holds what the producers have committed, by topic.
	words  map[string]int64
	values map[string][]string
}

// copyFor returns applications that continue independently of the original ones.
func (a *applications) copyFor(t *testing.T) *applications {
	c := &applications{t: t, rand: rand.New(rand.NewPCG(testkit.Seed(t), 1)), classpath: a.classpath,
		stateDir: t.TempDir(), words: maps.Clone(a.words), values: map[string][]string{}}
	for topic, values := range a.values {
		c.values[topic] = slices.Clone(values)
	}
	testkit.Check(t, os.CopyFS(c.stateDir, os.DirFS(a.stateDir)))
	return c
}

func (a *applications) producer(c cluster, topic string) *kgo.Client {
	opts := []kgo.Opt{kgo.TransactionalID(topic), kgo.DefaultProduceTopic(topic), kgo.TransactionTimeout(10 * time.Minute),
		kgo.RecordPartitioner(kgo.RoundRobinPartitioner())}
	if topic == payments {
		opts = append(opts, kgo.MaxVersions(kversion.V3_7_0()))
	}
	return c.client(opts...)
}

// records returns enough unique records to reach every partition.
func (a *applications) records() (records []*kgo.Record) {
	for range 6 + a.rand.IntN(6) {
		records = append(records, kgo.StringRecord(fmt.Sprintf("%016x", a.rand.Uint64())))
	}
	return records
}

// abandon starts a producer that leaves a transaction open. The next producer fences it.
func (a *applications) abandon(c cluster, topic string) {
	a.t.Helper()
	cl := a.producer(c, topic)
	defer cl.Close()
	testkit.Check(a.t, cl.BeginTransaction())
	testkit.Produce(a.t, cl, a.records()...)
}

// transact starts each topic's producer, lets it commit and abort some transactions, and checks the topic.
func (a *applications) transact(c cluster, topics ...string) {
	a.t.Helper()
	for _, topic := range topics {
		cl := a.producer(c, topic)
		for i := range 3 + a.rand.IntN(3) {
			records, end := a.records(), kgo.TransactionEndTry(i == 0 || a.rand.IntN(3) > 0)
			testkit.Transact(a.t, cl, end, records...)
			if end == kgo.TryAbort {
				continue
			}
			for _, r := range records {
				a.values[topic] = append(a.values[topic], string(r.Value))
			}
			if i == 0 { // if this commit is stuck, the next one only times out
				a.awaitValues(c, topic)
			}
		}
		cl.Close()
		a.awaitValues(c, topic)
	}
}

// awaitValues waits until a topic has exactly the committed values, and no open transaction.
func (a *applications) awaitValues(c cluster, topic string) {
	a.t.Helper()
	want := slices.Sorted(slices.Values(a.values[topic]))
	testkit.Eventually(a.t, patience/2, func() error {
		records, err := c.committed(topic)
		if err != nil {
			return err
		}
		var got []string
		for _, r := range records {
			got = append(got, string(r.Value))
		}
		if slices.Sort(got); !slices.Equal(got, want) {
			return fmt.Errorf("the %d readable records of %s are not the %d that were committed", len(got), topic, len(want))
		}
		return nil
	})
}

// wordCount is a running WordCount.java.
type wordCount struct {
	*applications
	cluster cluster
	cmd     *exec.Cmd
	output  testkit.Output
}

func (a *applications) startWordCount(c cluster) *wordCount {
	a.t.Helper()
	w := &wordCount{applications: a, cluster: c}
	w.cmd = exec.CommandContext(a.t.Context(), "java", "-Xmx300m", "-cp", a.classpath, "WordCount", c.addrs, a.stateDir,
		"classic")
	w.cmd.Env = append(os.Environ(), jvmFlags)
	w.cmd.Stdout, w.cmd.Stderr = &w.output, &w.output
	testkit.Check(a.t, w.cmd.Start())
	a.t.Cleanup(func() {
		if w.cmd.ProcessState == nil { // the test has failed, and its context has killed the process
			w.cmd.Wait()
			a.t.Logf("WordCount printed:\n%s", &w.output)
		}
	})
	return w
}

// removeTaskState makes WordCount restore its counts from the changelog, but keeps its transactional IDs.
func (a *applications) removeTaskState() {
	for _, dir := range testkit.Must(filepath.Glob(filepath.Join(a.stateDir, "word-count", "[0-9]_[0-9]"))) {
		testkit.Check(a.t, os.RemoveAll(dir))
	}
}

// hasRun reports whether the application has got its tasks and restored their state.
func (w *wordCount) hasRun() bool { return strings.Contains(w.output.String(), "state RUNNING") }

// countWords runs WordCount for some new input.
func (a *applications) countWords(c cluster) {
	a.t.Helper()
	a.startWordCount(c).finish()
}

// finish produces input, waits until it is counted, and stops the application cleanly.
func (w *wordCount) finish() {
	w.t.Helper()
	var lines []*kgo.Record
	for range 100 {
		words := []string{fmt.Sprint("a", w.rand.IntN(20)), fmt.Sprint("b", w.rand.IntN(20))}
		for _, word := range words {
			w.words[word]++
		}
		lines = append(lines, &kgo.Record{Topic: "lines", Value: []byte(strings.Join(words, " "))})
	}
	cl := w.cluster.client(kgo.RecordPartitioner(kgo.RoundRobinPartitioner()))
	defer cl.Close()
	testkit.Produce(w.t, cl, lines...)
	testkit.Eventually(w.t, patience, w.checkCounts)

	testkit.Check(w.t, w.cmd.Process.Signal(syscall.SIGTERM))
	w.cmd.Wait() // the exit code is that of the signal
	testkit.Eventually(w.t, patience, w.checkCounts)
}

// checkCounts checks that each word's counts go from 1 up to the number of its occurrences.
func (w *wordCount) checkCounts() error {
	records, err := w.cluster.committed("counts")
	if err != nil {
		return err
	}
	got := map[string]int64{}
	for _, r := range records {
		word, count := string(r.Key), int64(binary.BigEndian.Uint64(r.Value))
		if got[word]++; count != got[word] || count > w.words[word] {
			return testkit.Permanent(fmt.Errorf("output %d for the word %s is the count %d; the input has it %d times",
				got[word], word, count, w.words[word]))
		}
	}
	if !maps.Equal(got, w.words) {
		return fmt.Errorf("the counts are %v, want %v", got, w.words)
	}
	return nil
}

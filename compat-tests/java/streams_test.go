package java

import (
	"context"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	// streamsPace is the time between two lines of input. Lines are produced until all kills are over.
	streamsPace  = 4 * time.Millisecond
	streamsLimit = 3 * time.Minute
)

// TestStreams_exactly_once_ACC_05 counts words with Kafka Streams and exactly_once_v2 while lines are produced. The
// application is killed and loses its state directory, so that it restores its counts from their changelog; the broker
// is killed before, meanwhile and after. Each count that is to be read by read_committed stands there exactly once, in
// order, and the last ones are right.
func TestStreams_exactly_once_ACC_05_TXN_28_OFFS_11(t *testing.T) {
	t.Parallel()
	needKafka(t)
	ctx, cancel := context.WithTimeout(t.Context(), streamsLimit)
	defer cancel()
	b := proc.Start(t, "--set", "group.initial.rebalance.delay.ms=0", "--topic", "lines:2", "--topic", "counts:2")
	app := startCount(ctx, t, b.Addr, "classic")
	defer func() {
		if t.Failed() {
			tellTransactions(t, b.Addr)
			t.Logf("the application said\n%s", app.said())
		}
		app.kill()
	}()

	produced := produceLines(ctx, t, b.Addr)
	counted := countEnd(t, b.Addr)
	counted(ctx, 300) // it is in the middle of its work
	b.Kill()
	b.Restart(t)
	counted(ctx, 300)
	app.kill()
	b.Kill()
	b.Restart(t)
	app = startCount(ctx, t, b.Addr, "classic") // with an empty state directory
	if n := app.restored(ctx, t); n == 0 {
		t.Error("nothing was restored")
	}
	counted(ctx, 300)
	b.Kill()
	b.Restart(t)
	checkCounts(ctx, t, b.Addr, produced())
}

// TestStreams_STRM_05_STRM_10 has two instances of the word count share its tasks by the streams group's protocol. One
// is killed, then the broker is: the other one takes over, and each word is counted once.
func TestStreams_STRM_05_STRM_10(t *testing.T) {
	t.Parallel()
	needKafka(t)
	ctx, cancel := context.WithTimeout(t.Context(), streamsLimit)
	defer cancel()
	b := proc.Start(t, "--topic", "lines:2", "--topic", "counts:2", "--set", "group.streams.initial.rebalance.delay.ms=0",
		"--set", "group.streams.min.session.timeout.ms=6000", "--set", "group.streams.session.timeout.ms=6000",
		"--set", "group.streams.min.heartbeat.interval.ms=500", "--set", "group.streams.heartbeat.interval.ms=500")
	apps := []*count{startCount(ctx, t, b.Addr, "streams"), startCount(ctx, t, b.Addr, "streams")}
	defer func() {
		for _, app := range apps {
			if t.Failed() {
				t.Logf("an instance said\n%s", app.said())
			}
			app.kill()
		}
	}()
	produced := produceLines(ctx, t, b.Addr)
	for _, app := range apps {
		app.restored(ctx, t)
	}
	counted := countEnd(t, b.Addr)
	counted(ctx, 300)
	apps[0].kill()
	b.Kill()
	b.Restart(t)
	counted(ctx, 300)
	checkCounts(ctx, t, b.Addr, produced())
}

// produceLines produces lines until the function that it returns is called. That returns how often each word was there.
func produceLines(ctx context.Context, t *testing.T, addr string) (stop func() map[string]int64) {
	t.Helper()
	cl := testkit.ClientOf(t, addr,
		kgo.RetryBackoffFn(func(int) time.Duration { return 20 * time.Millisecond }))
	want := map[string]int64{}
	var produced sync.WaitGroup
	enough := make(chan struct{})
	produced.Go(func() {
		words := strings.Fields("in the beginning was the word and the word was with the broker")
		rnd := rand.New(rand.NewPCG(1, 2))
		for more := true; more; {
			var line []string
			for range 1 + rnd.IntN(4) {
				w := words[rnd.IntN(len(words))]
				want[w]++
				line = append(line, w)
			}
			cl.Produce(ctx, &kgo.Record{Topic: "lines", Value: []byte(strings.Join(line, " "))}, func(_ *kgo.Record, err error) {
				if err != nil {
					t.Errorf("a line wasn't produced: %v", err)
				}
			})
			select {
			case <-ctx.Done():
				more = false
			case <-enough:
				more = false
			case <-time.After(streamsPace):
			}
		}
		if err := cl.Flush(ctx); err != nil {
			t.Error(err)
		}
	})
	return func() map[string]int64 {
		close(enough)
		produced.Wait()
		return want
	}
}

func checkCounts(ctx context.Context, t *testing.T, addr string, want map[string]int64) {
	t.Helper()
	got := readCounts(ctx, t, addr, want)
	for word, n := range want {
		if got[word] != n {
			t.Errorf("%q was counted %d times, it was there %d times", word, got[word], n)
		}
	}
}

// tellTransactions logs where each transaction is, to find the reason of a failure.
func tellTransactions(t *testing.T, addr string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.WithoutCancel(t.Context()), 10*time.Second)
	defer cancel()
	cl, err := kgo.NewClient(kgo.SeedBrokers(addr))
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	adm := kadm.NewClient(cl)
	stable, _ := adm.ListCommittedOffsets(ctx)
	ends, err := adm.ListEndOffsets(ctx)
	ends.Each(func(e kadm.ListedOffset) {
		s, _ := stable.Lookup(e.Topic, e.Partition)
		t.Logf("%s/%d stable %d end %d", e.Topic, e.Partition, s.Offset, e.Offset)
	})
	t.Log(err)
	listed, err := adm.ListTransactions(ctx, nil, nil)
	t.Log(listed, err)
	offsets, err := adm.FetchOffsets(ctx, "word-count")
	t.Log(offsets, err)
}

// count is a running WordCount.
type count struct {
	p      *program
	mu     sync.Mutex
	lines  []string
	done   chan struct{}
	killed sync.Once
}

func startCount(ctx context.Context, t *testing.T, addr, protocol string) *count {
	t.Helper()
	c := &count{p: startProgram(ctx, t, "WordCount.java", addr, t.TempDir(), protocol), done: make(chan struct{})}
	go func() {
		defer close(c.done)
		for c.p.lines.Scan() {
			c.mu.Lock()
			c.lines = append(c.lines, c.p.lines.Text())
			c.mu.Unlock()
		}
	}()
	return c
}

// kill ends the application with SIGKILL.
func (c *count) kill() {
	c.killed.Do(func() {
		_ = c.p.cmd.Process.Kill()
		<-c.done
		_ = c.p.wait()
	})
}

func (c *count) said() string {
	c.kill() // before what it wrote is read
	return strings.Join(c.lines, "\n") + "\n" + c.p.errs.String()
}

// restored waits until the application runs, and returns how many records it has restored.
func (c *count) restored(ctx context.Context, t *testing.T) int {
	t.Helper()
	for {
		c.mu.Lock()
		lines := c.lines
		c.mu.Unlock()
		n := 0
		for _, line := range lines {
			var some int
			if _, err := fmt.Sscanf(line, "restored %d", &some); err == nil {
				n += some
			}
			if line == "state RUNNING" {
				return n
			}
		}
		select {
		case <-ctx.Done():
			t.Fatalf("it doesn't come to run\n%s", c.said())
		case <-time.After(20 * time.Millisecond):
		}
	}
}

// countEnd returns a function that waits until n more offsets of the counts are committed.
func countEnd(t *testing.T, addr string) func(context.Context, int64) {
	t.Helper()
	cl := testkit.ClientOf(t, addr)
	adm := kadm.NewClient(cl)
	end := func(ctx context.Context) int64 {
		n := int64(0)
		if listed, err := adm.ListCommittedOffsets(ctx, "counts"); err == nil {
			listed.Each(func(o kadm.ListedOffset) { n += o.Offset })
		}
		return n
	}
	return func(ctx context.Context, more int64) {
		for from := end(ctx); end(ctx) < from+more; {
			select {
			case <-ctx.Done():
				t.Fatal("nothing is counted")
			case <-time.After(20 * time.Millisecond):
			}
		}
	}
}

// readCounts reads counts until they are at least those that are wanted: of each word they are 1, 2, 3 and so on,
// without a gap and none twice.
func readCounts(ctx context.Context, t *testing.T, addr string, want map[string]int64) map[string]int64 {
	t.Helper()
	cl, err := kgo.NewClient(kgo.SeedBrokers(addr), kgo.ConsumeTopics("counts"),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	got := map[string]int64{}
	total, all := int64(0), int64(0)
	for _, n := range want {
		all += n
	}
	for total < all {
		fetches := cl.PollFetches(ctx)
		if ctx.Err() != nil {
			t.Errorf("only %d of %d words were counted within %s", total, all, streamsLimit)
			return got
		}
		fetches.EachRecord(func(r *kgo.Record) {
			word, n := string(r.Key), int64(binary.BigEndian.Uint64(r.Value))
			if n != got[word]+1 {
				t.Errorf("%q: %d comes after %d", word, n, got[word])
			}
			got[word] = n
			total++
		})
	}
	return got
}

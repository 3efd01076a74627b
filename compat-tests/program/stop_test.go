package program

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestStop_SIGTERM_answers_what_waits_and_leaves_a_clean_directory(t *testing.T) {
	t.Parallel()
	for _, sig := range []syscall.Signal{syscall.SIGTERM, syscall.SIGINT} {
		t.Run(sig.String(), func(t *testing.T) {
			dir := t.TempDir()
			p := start(t, "--data-dir", dir, "--topic", "t:1", "--durability", "fsync")
			parked := dial(t, p.addrs[0])
			fetch := testkit.FetchRequest("t", 0)
			fetch.MaxWaitMillis, fetch.MinBytes = 300_000, 1<<20
			parked.send(fetch)
			awaitMetric(t, p, "kbroker_parked_requests", func(v float64) bool { return v == 1 })
			produce := produceOf("t", -1, []byte("in flight"))
			producer := dial(t, p.addrs[0])
			producer.send(produce)
			awaitMetric(t, p, `kbroker_topic_messages_in_total{topic="t"}`, func(v float64) bool { return v == 1 })
			testkit.Check(t, p.cmd.Process.Signal(sig))
			if code := errorOf(producer.receive(produce)); code != 0 {
				t.Errorf("the produce in flight got error %d", code)
			}
			if r := parked.receive(fetch).(*kmsg.FetchResponse); r.ErrorCode != 0 || r.Topics[0].Partitions[0].ErrorCode != 0 {
				t.Errorf("the fetch that waited got %+v", r)
			}
			for _, c := range []*conn{parked, producer} {
				if _, err := c.read(fetch); err == nil {
					t.Error("the connection is still answered")
				}
			}
			if code := p.await(t); code != 0 {
				t.Errorf("exit code %d", code)
			}
			p.checkNoTimeoutExpired(t)
			if _, err := os.Stat(filepath.Join(dir, ".kafka_cleanshutdown")); err != nil {
				t.Error(err)
			}
			out, err := exec.CommandContext(t.Context(), proc.Binary(t), "log", "verify", dir).CombinedOutput()
			if err != nil || !strings.Contains(string(out), "damage=0 mend=0 note=0") {
				t.Errorf("kbroker log verify: %v\n%s", err, out)
			}
		})
	}
}

// A broker of a cluster executes its program a second time at the start. A signal at that moment must still stop it.
func TestStop_a_signal_while_a_broker_of_a_cluster_starts(t *testing.T) {
	args := []string{"--listen", "127.0.0.1:0", "--http", "off", "--internal", "127.0.0.1:" + freePort(t), "--gossip",
		"127.0.0.1:" + freePort(t), "--bootstrap-expect", "3"}
	for after := 2 * time.Millisecond; after < 40*time.Millisecond; after += time.Millisecond / 4 {
		p := invocation{args: args}.launch(t)
		time.Sleep(after)
		p.end(t, syscall.SIGTERM)
	}
}

// A client that doesn't read its answers delays a stopping broker by a few seconds. A second signal ends it at once.
func TestStop_a_second_signal_ends_at_once(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	p := start(t, "--data-dir", dir, "--topic", "t:1")
	c := dial(t, p.addrs[0])
	value := make([]byte, 900<<10)
	for range 30 {
		if code := errorOf(c.ask(produceOf("t", 1, value))); code != 0 {
			t.Fatalf("error %d", code)
		}
	}
	for range 20 { // some 500 MB of answers, more than any socket holds
		c.send(testkit.FetchRequest("t", 0))
	}
	awaitMetric(t, p, `kbroker_topic_bytes_out_total{topic="t"}`, func(v float64) bool { return v > 0 })
	began := time.Now()
	for running := true; running && time.Since(began) < patience; {
		if err := p.cmd.Process.Signal(syscall.SIGTERM); err != nil && !errors.Is(err, os.ErrProcessDone) {
			t.Fatal(err)
		}
		select {
		case <-p.ended:
			running = false
		case <-time.After(100 * time.Millisecond):
		}
	}
	if took := time.Since(began); took < time.Second { // the signals of the first second are the same wish
		t.Errorf("it ended after %v", took)
	}
	if code := p.await(t); code != 1 {
		t.Errorf("exit code %d", code)
	}
	if len(p.log.with("msg=stopped")) != 0 {
		t.Errorf("it stopped in order:\n%s", p.log)
	}
	if _, err := os.Stat(filepath.Join(dir, ".kafka_cleanshutdown")); err == nil {
		t.Error("a stop that was cut short left the mark of a clean one")
	}
	// The next start recovers.
	p = start(t, "--data-dir", dir)
	r := dial(t, p.addrs[0]).ask(testkit.FetchRequest("t", 0)).(*kmsg.FetchResponse)
	if got := r.Topics[0].Partitions[0]; got.ErrorCode != 0 || got.HighWatermark != 30 {
		t.Errorf("error %d, high watermark %d, want 30", got.ErrorCode, got.HighWatermark)
	}
}

func TestStop_kill_9_loses_nothing_that_was_acknowledged(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	for life := range int64(3) {
		p := start(t, "--data-dir", dir, "--topic", "t:1")
		c := dial(t, p.addrs[0])
		r := c.ask(testkit.FetchRequest("t", 0)).(*kmsg.FetchResponse)
		if hw := r.Topics[0].Partitions[0].HighWatermark; hw != 100*life {
			t.Fatalf("life %d begins with %d records", life, hw)
		}
		for range 100 {
			if code := errorOf(c.ask(produceOf("t", 1, []byte("x")))); code != 0 {
				t.Fatalf("error %d", code)
			}
		}
		p.end(t, syscall.SIGKILL)
	}
}

func TestStop_an_idle_broker_stops_at_once(t *testing.T) {
	t.Parallel()
	p := start(t)
	client(t, p.addrs[0]) // an idle client
	c := dial(t, p.addrs[0])
	c.ask(kmsg.NewPtrApiVersionsRequest())
	p.stop(t)
	p.checkNoTimeoutExpired(t)
}

// checkNoTimeoutExpired checks that a broker that has stopped didn't wait for one of its shutdown timeouts.
func (p *process) checkNoTimeoutExpired(t *testing.T) {
	t.Helper()
	if found := p.log.with("shutdown timeout expired"); len(found) > 0 {
		t.Errorf("the log has %v, want a shutdown without an expired timeout", found)
	}
}

// Clients that open more and more connections can't use up the file descriptors that the logs need.
func TestConnections_leave_descriptors_to_the_logs(t *testing.T) {
	t.Parallel()
	const files, partitions = 256, 60
	i := invocation{args: []string{"--listen", "127.0.0.1:0", "--http", "off", "--data-dir", "data", "--topic",
		fmt.Sprintf("t:%d", partitions)}, files: files}
	p := i.start(t)
	c := dial(t, p.addrs[0])
	c.ask(kmsg.NewPtrApiVersionsRequest())
	for range 2 * files {
		dial(t, p.addrs[0])
	}
	for n := range partitions {
		r := produceOf("t", 1, []byte("x"))
		r.Topics[0].Partitions[0].Partition = int32(n)
		if code := errorOf(c.ask(r)); code != 0 {
			t.Fatalf("partition %d: error %d", n, code)
		}
	}
	if found := append(p.log.with("level=WARN"), p.log.with("level=ERROR")...); len(found) > 0 {
		t.Errorf("it says:\n%s", strings.Join(found, "\n"))
	}
}

// A broker stops while producers write. Each request gets its normal answer or none.
func TestStop_no_produce_is_answered_otherwise_than_it_went(t *testing.T) {
	t.Parallel()
	const producers, requests = 16, 200
	for range 5 {
		dir := t.TempDir()
		p := start(t, "--data-dir", dir, "--topic", "t:1", "--durability", "fsync")
		var wg sync.WaitGroup
		var acknowledged atomic.Int64
		for range producers {
			c := dial(t, p.addrs[0])
			r := produceOf("t", -1, []byte("x"))
			frame := kmsg.NewRequestFormatter().AppendRequest(nil, r, 1)
			wg.Go(func() { // the broker may be gone at any time
				for range requests {
					if _, err := c.Write(frame); err != nil {
						return
					}
				}
			})
			wg.Go(func() {
				for range requests {
					resp, err := c.read(r)
					if err != nil {
						return
					}
					if code := errorOf(resp); code != 0 {
						t.Errorf("error %d", code)
						return
					}
					acknowledged.Add(1)
				}
			})
		}
		awaitMetric(t, p, `kbroker_topic_messages_in_total{topic="t"}`, func(v float64) bool { return v > producers })
		p.stop(t)
		wg.Wait()
		p = start(t, "--data-dir", dir)
		r := dial(t, p.addrs[0]).ask(testkit.FetchRequest("t", 0)).(*kmsg.FetchResponse)
		if hw := r.Topics[0].Partitions[0].HighWatermark; hw < acknowledged.Load() {
			t.Errorf("%d records, of %d that were acknowledged", hw, acknowledged.Load())
		}
		t.Logf("%d of %d acknowledged", acknowledged.Load(), producers*requests)
		p.end(t, syscall.SIGKILL)
	}
}

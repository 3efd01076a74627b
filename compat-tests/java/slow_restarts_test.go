package java

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// A broker with a slow disk is the last to learn that it has handed over its transactions. Its restarts must not stop
// any producer of franz-go or Java. $KBROKER_RESTARTS is their number.
func TestSlowDisk_restarts_stop_no_transactional_producer(t *testing.T) {
	t.Parallel()
	needKafka(t)
	const topic, producersPerClient = "steady", 16
	restarts, err := strconv.Atoi(cmp.Or(os.Getenv("KBROKER_RESTARTS"), "5"))
	testkit.Check(t, err)
	c := newRestartable(t)
	slow := c.Nodes[2]
	slow.SlowDisk(t, 0)
	c.start(t, topic)

	producers := &steadyProducers{commits: map[string]int{}, failures: map[string]string{}}
	stopJava := producers.startJava(t, c, topic, producersPerClient)
	stopFranzGo := producers.startFranzGo(t, c, topic, producersPerClient)
	producers.awaitProgress(t, 2*producersPerClient)
	slow.SlowDisk(t, 500*time.Millisecond)
	for i := range restarts {
		c.awaitPreferredLeaders(t)
		producers.awaitProgress(t, 2*producersPerClient)
		expect.Equal(t, "exit code after SIGTERM", slow.Stop(), 0)
		slow.Restart(t)
		_, failures := producers.state()
		t.Logf("errors after restart %d: %v", i+1, failures)
	}
	producers.awaitProgress(t, 2*producersPerClient)
	stopJava()
	stopFranzGo()

	commits, failures := producers.state()
	expect.RequireEqual(t, "errors of the producers", failures, map[string]string{})
	var values []string
	for id, count := range commits {
		for n := range count {
			values = append(values, fmt.Sprint(id, " ", n))
		}
	}
	c.wantCommittedOnce(t, topic, values)
	t.Logf("%d transactions, %d delayed fsyncs", len(values), slow.DelayedSyncs())
}

// steadyProducers are producers that commit one record after the other, until their first error. They pause in between,
// so that some begin a transaction just after a handover, while the others are waiting for the slow disk.
type steadyProducers struct {
	mu       sync.Mutex
	commits  map[string]int // by transactional ID
	failures map[string]string
}

func (s *steadyProducers) committed(id string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.commits[id]++
}

func (s *steadyProducers) failed(id, reason string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.failures[id] = reason
}

func (s *steadyProducers) state() (commits map[string]int, failures map[string]string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return maps.Clone(s.commits), maps.Clone(s.failures)
}

// awaitProgress waits until each of n producers has committed another transaction, or has failed.
func (s *steadyProducers) awaitProgress(t *testing.T, n int) {
	t.Helper()
	before, _ := s.state()
	testkit.Await(t, 2*clusterPatience, "all producers commit", func() bool {
		commits, failures := s.state()
		maps.DeleteFunc(commits, func(id string, count int) bool { return count == before[id] || failures[id] != "" })
		return len(commits)+len(failures) == n
	})
}

func (s *steadyProducers) startJava(t *testing.T, c restartable, topic string, n int) (stop func()) {
	p := startProgram(t.Context(), t, "SteadyProducers.java", c.Addrs(), topic, strconv.Itoa(n))
	var reading sync.WaitGroup
	reading.Go(func() {
		for p.lines.Scan() {
			switch words := strings.SplitN(p.lines.Text(), " ", 3); words[0] {
			case "committed":
				s.committed(words[1])
			case "failed":
				s.failed(words[1], words[2])
			}
		}
	})
	return func() {
		testkit.Check(t, p.stdin.Close())
		reading.Wait()
		if err := p.cmd.Wait(); err != nil {
			t.Errorf("SteadyProducers.java: %v\n%s", err, p.errs.String())
		}
	}
}

// startFranzGo starts producers, of which every second one uses transaction version 1.
func (s *steadyProducers) startFranzGo(t *testing.T, c restartable, topic string, n int) (stop func()) {
	running, cancel := context.WithCancel(t.Context())
	var all sync.WaitGroup
	for i := range n {
		id := fmt.Sprint("franz-go-", i)
		opts := []kgo.Opt{kgo.TransactionalID(id), kgo.TransactionTimeout(time.Minute), kgo.DefaultProduceTopic(topic)}
		if i%2 == 1 {
			versions := kversion.Stable()
			versions.SetMaxKeyVersion(kmsg.Produce.Int16(), 11)
			versions.SetMaxKeyVersion(kmsg.EndTxn.Int16(), 4)
			opts = append(opts, kgo.MaxVersions(versions))
		}
		cl := c.client(t, opts...)
		all.Go(func() {
			for number := 0; running.Err() == nil; number++ {
				if err := commitOne(t.Context(), cl, fmt.Sprint(id, " ", number)); err != nil {
					s.failed(id, err.Error())
					return
				}
				s.committed(id)
				time.Sleep(rand.N(time.Second))
			}
		})
	}
	return func() {
		cancel()
		all.Wait()
	}
}

func commitOne(ctx context.Context, cl *kgo.Client, value string) error {
	if err := cl.BeginTransaction(); err != nil {
		return fmt.Errorf("beginning: %w", err)
	}
	if err := cl.ProduceSync(ctx, kgo.KeyStringRecord(value, value)).FirstErr(); err != nil {
		return fmt.Errorf("producing: %w", err)
	}
	if err := cl.EndTransaction(ctx, kgo.TryCommit); err != nil {
		return fmt.Errorf("committing: %w", err)
	}
	return nil
}

package cluster

import (
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// All brokers end at the same time, and start again. All acknowledged records must be there, and the producer
// continues. A broker that stops must not wait for others when none is left to take over.
func TestAllAtOnce_REPL_14_nothing_acknowledged_is_lost(t *testing.T) {
	t.Parallel()
	// When a process is killed, the kernel closes connections without unread data normally, not with a reset.
	killed := []kgo.Opt{kgo.AlwaysRetryEOF()}
	for _, c := range []struct {
		name, durability string
		end              func(t *testing.T, b *proc.Broker)
		opts             []kgo.Opt
	}{
		{"stopped", "os", stop, nil},
		{"killed with durability os", "os", func(_ *testing.T, b *proc.Broker) { b.Kill() }, killed},
		{"killed with durability fsync", "fsync", func(_ *testing.T, b *proc.Broker) { b.Kill() }, killed},
	} {
		t.Run(c.name, func(t *testing.T) {
			nodes := start(t, "--durability", c.durability)
			testkit.CreateTopic(t, client(t, nodes), "t", 6, 3)
			l := startLoad(t, nodes, "t", c.opts...)
			for range 2 {
				awaitWell(t, nodes)
				l.awaitMore(t, 200)
				began := time.Now()
				var ending sync.WaitGroup
				for _, b := range nodes.Nodes {
					ending.Go(func() { c.end(t, b) })
				}
				ending.Wait()
				ended := time.Now()
				proc.StartTogether(t, nodes.Nodes...)
				awaitWell(t, nodes)
				t.Logf("ended within %s, well again after %s", ended.Sub(began).Round(time.Millisecond),
					time.Since(ended).Round(time.Millisecond))
			}
			l.awaitMore(t, 200)
			l.check(t, nodes)
		})
	}
}

func stop(t *testing.T, b *proc.Broker) {
	if code := b.Stop(); code != 0 {
		t.Errorf("exit code %d", code)
	}
}

// awaitMore waits until more records are acknowledged.
func (l *load) awaitMore(t *testing.T, more int) {
	t.Helper()
	count := func() int {
		l.mu.Lock()
		defer l.mu.Unlock()
		return len(l.acked)
	}
	wanted := count() + more
	testkit.Await(t, patience, "more records are acknowledged", func() bool { return count() >= wanted })
}

package cluster

import (
	"context"
	"fmt"
	"os"
	"sync"
	"testing"
	"time"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/twmb/franz-go/pkg/kgo"
)

// docs/running/operations.md: upgrading. $KBROKER_RELEASED_BIN is an older build (`make upgrade FROM=COMMIT`). Its
// brokers are replaced by new ones while a classic group reads. After that, the group's members change to the new
// protocol.
func TestUpgrade_from_a_released_version(t *testing.T) {
	t.Parallel()
	released := os.Getenv("KBROKER_RELEASED_BIN")
	if released == "" {
		t.Skip("no $KBROKER_RELEASED_BIN")
	}
	c := proc.NewCluster(t, proc.ClusterConfig{Nodes: 3, Key: "sixteen characters"})
	for _, b := range c.Nodes {
		b.Use(released)
	}
	proc.StartTogether(t, c.Nodes...)
	awaitWell(t, c)
	testkit.CreateTopic(t, client(t, c), "t", 6, 3)
	l := startLoad(t, c, "t")
	readers := &readers{t: t, c: c, seen: map[string]int{}}
	first, second := readers.start(), readers.start()

	for _, b := range c.Nodes {
		stop(t, b)
		b.Use(proc.Binary(t))
		b.Restart(t)
		awaitWell(t, c)
	}
	first()
	first = readers.start(kgo.ServerSideBalancer())
	second()
	second = readers.start(kgo.ServerSideBalancer())
	readers.awaitMore(200)
	l.check(t, c)
	readers.await(l.acked)
	first()
	second()
}

// readers are the members of a group, and what they have read.
type readers struct {
	t    *testing.T
	c    *proc.Cluster
	mu   sync.Mutex
	seen map[string]int
}

// start starts a member. The returned function stops it.
func (r *readers) start(opts ...kgo.Opt) (stop func()) {
	ctx, cancel := context.WithCancel(r.t.Context())
	cl := client(r.t, r.c, append(opts, kgo.ConsumerGroup("g"), kgo.ConsumeTopics("t"),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.AutoCommitInterval(100*time.Millisecond))...)
	done := make(chan struct{})
	go func() {
		defer close(done)
		for ctx.Err() == nil {
			cl.PollFetches(ctx).EachRecord(func(rec *kgo.Record) {
				r.mu.Lock()
				defer r.mu.Unlock()
				r.seen[string(rec.Value)]++
			})
		}
	}()
	return func() {
		cancel()
		<-done
		cl.Close()
	}
}

// awaitMore waits until the group has read n more records.
func (r *readers) awaitMore(n int) {
	r.t.Helper()
	wanted := r.count() + n
	testkit.Await(r.t, patience, "the group reads on", func() bool { return r.count() >= wanted })
}

func (r *readers) count() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.seen)
}

// await waits until the group has read every record. It fails the test if the group has begun anew at some point, and
// so read much of the topic twice.
func (r *readers) await(records []string) {
	r.t.Helper()
	testkit.Eventually(r.t, patience, func() error {
		r.mu.Lock()
		defer r.mu.Unlock()
		for _, v := range records {
			if r.seen[v] == 0 {
				return fmt.Errorf("%s isn't read", v)
			}
		}
		return nil
	})
	r.mu.Lock()
	defer r.mu.Unlock()
	again := 0
	for _, n := range r.seen {
		again += n - 1
	}
	if r.t.Logf("%d of %d records were read again", again, len(records)); again > len(records)/2 {
		r.t.Error("the group has lost its offsets")
	}
}

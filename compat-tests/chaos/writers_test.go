package chaos

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/kbroker/kbroker/internal/base/wake"
	"github.com/kbroker/kbroker/internal/sim/history"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/twmb/franz-go/pkg/kgo"
)

// life is one instance of a transactional id: one client, from its start to its end.
type life struct {
	id       string
	instance int
	addr     string
	patience time.Duration
	timeout  time.Duration // of transactions; 0 means transactionTimeout
	gate     *gate
	rec      *recorder
	rnd      *rand.Rand
	counts   *counts
}

// counts counts events, so that a run in which too little happened fails.
type counts struct {
	mu sync.Mutex
	n  map[string]int
}

func (c *counts) add(what string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.n[what]++
}

func (c *counts) String() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return fmt.Sprint(c.n)
}

func (c *counts) get(what string) int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.n[what]
}

// requestPatience is how long a client waits for an answer before it asks again, perhaps another broker.
const requestPatience = 2 * time.Second

// transactionTimeout is the transactions' timeout: the coordinator aborts them if their client is gone.
const transactionTimeout = 5 * time.Second

func (l *life) options() []kgo.Opt {
	return append(clientOptions(l.addr),
		kgo.Dialer(l.gate.dial), kgo.TransactionalID(l.id),
		kgo.TransactionTimeout(cmp.Or(l.timeout, transactionTimeout)),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0))
}

// clientOptions make a client retry soon, because the broker is back quickly or another one leads. addr is one address,
// or more than one with commas.
func clientOptions(addr string) []kgo.Opt {
	return []kgo.Opt{
		kgo.SeedBrokers(strings.Split(addr, ",")...), kgo.DialTimeout(time.Second),
		kgo.RequestTimeoutOverhead(requestPatience), kgo.ProduceRequestTimeout(requestPatience),
		kgo.RetryBackoffFn(func(int) time.Duration { return 20 * time.Millisecond }), kgo.RequestRetries(200),
		kgo.RetryTimeout(20 * time.Second), kgo.MetadataMinAge(50 * time.Millisecond), kgo.UnknownTopicRetries(-1),
	}
}

// begin asks for the producer id. The instance with the higher epoch is the later one. The time of the request doesn't
// decide, because a request may wait for a node that was cut off.
func (l *life) begin(ctx context.Context, cl *kgo.Client) bool {
	_, epoch, err := cl.ProducerID(ctx)
	if err != nil {
		l.counts.add("no producer id: " + err.Error())
		return false
	}
	l.instance = int(epoch)
	return true
}

// write commits and aborts transactions over two topics, until its context ends or the producer is fenced.
func (l *life) write(ctx context.Context) {
	cl, err := kgo.NewClient(l.options()...)
	if err != nil {
		panic(err) // options that don't fit
	}
	defer cl.Close()
	if !l.begin(ctx, cl) {
		return
	}
	for ctx.Err() == nil {
		if !l.transaction(ctx, cl) {
			return
		}
		wake.Sleep(ctx, time.Duration(2+l.rnd.IntN(12))*time.Millisecond) // leaves the machine to the others
	}
}

// transaction runs one transaction. It returns false if the client can't continue.
func (l *life) transaction(ctx context.Context, cl *kgo.Client) bool {
	if cl.BeginTransaction() != nil {
		return false
	}
	t := l.rec.begin(l.id, l.instance)
	var mu sync.Mutex
	var failure error
	failed := func(err error) {
		mu.Lock()
		defer mu.Unlock()
		failure = err
	}
	for range 1 + l.rnd.IntN(6) {
		record := &kgo.Record{Topic: topicIn, Partition: l.rnd.Int32N(partitions)}
		if l.rnd.IntN(3) == 0 {
			record.Topic = topicSide
		}
		l.rec.produce(ctx, cl, t, record, failed)
		if l.rnd.IntN(8) == 0 {
			wake.Sleep(ctx, time.Duration(l.rnd.IntN(20))*time.Millisecond)
		}
	}
	if cl.Flush(ctx) != nil {
		return false
	}
	mu.Lock()
	err := failure
	mu.Unlock()
	if commit := err == nil && l.rnd.IntN(4) != 0; !commit {
		if err := cl.EndTransaction(ctx, kgo.TryAbort); err != nil {
			l.counts.add("not aborted: " + err.Error())
			return false
		}
		l.rec.end(t, history.Rejected)
		l.counts.add("aborted")
		if err != nil {
			l.counts.add("failed: " + err.Error())
		}
		return err == nil
	}
	l.rec.requestCommit(t)
	if err := cl.EndTransaction(ctx, kgo.TryCommit); err != nil {
		l.counts.add("not committed: " + err.Error())
		return false
	}
	l.rec.end(t, history.Done)
	l.counts.add("committed")
	return true
}

// copy consumes topicIn and produces each record to topicOut, in transactions that include the consumed offsets.
func (l *life) copy(ctx context.Context) {
	s, err := kgo.NewGroupTransactSession(append(l.options(),
		kgo.ConsumerGroup(copyGroup), kgo.ConsumeTopics(topicIn), kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()),
		kgo.SessionTimeout(sessionTimeout), kgo.HeartbeatInterval(200*time.Millisecond),
		kgo.RebalanceTimeout(sessionTimeout), kgo.FetchMaxWait(200*time.Millisecond))...)
	if err != nil {
		panic(err)
	}
	defer s.Close()
	if !l.begin(ctx, s.Client()) {
		return
	}
	for ctx.Err() == nil {
		polled := s.PollRecords(ctx, 1+l.rnd.IntN(100))
		if polled.IsClientClosed() || ctx.Err() != nil {
			return
		}
		if polled.NumRecords() == 0 {
			continue
		}
		if s.Begin() != nil {
			return
		}
		t := l.rec.begin(l.id, l.instance)
		var mu sync.Mutex
		var failure error
		polled.EachRecord(func(r *kgo.Record) {
			copied := &kgo.Record{Topic: topicOut, Partition: int32((r.Offset + int64(r.Partition)) % partitions),
				Value: r.Value}
			l.rec.produce(ctx, s, t, copied, func(err error) {
				mu.Lock()
				defer mu.Unlock()
				failure = err
			})
		})
		if s.Client().Flush(ctx) != nil {
			return
		}
		mu.Lock()
		err := failure
		mu.Unlock()
		if err != nil || l.rnd.IntN(10) == 0 {
			if _, err := s.End(ctx, kgo.TryAbort); err != nil {
				l.counts.add("copies not aborted: " + err.Error())
				return
			}
			l.rec.end(t, history.Rejected)
			l.counts.add("copies aborted")
			if err != nil {
				l.counts.add("copies failed: " + err.Error())
				return
			}
			continue
		}
		l.rec.requestCommit(t)
		committed, err := s.End(ctx, kgo.TryCommit)
		switch {
		case err != nil:
			l.counts.add("copies not committed: " + err.Error())
			return
		case committed:
			l.rec.end(t, history.Done)
			l.counts.add("copies committed")
		default:
			l.rec.end(t, history.Rejected)
			l.counts.add("copies aborted by a rebalance")
		}
	}
}

// lives runs one instance of a transactional id after the other until ctx ends. Instances are killed, paused, or paused
// until after the next one has started. work is what each instance does. lives returns when all instances have ended.
func lives(ctx context.Context, first life, work func(*life, context.Context)) {
	var all sync.WaitGroup
	defer all.Wait()
	for instance := 0; ctx.Err() == nil; instance++ {
		l := first
		l.instance, l.gate, l.rnd = instance, newGate(first.patience),
			rand.New(rand.NewPCG(first.rnd.Uint64(), uint64(instance)))
		own, cancel := context.WithCancel(context.WithoutCancel(ctx)) // its gate is cut before it learns of its end
		done := make(chan struct{})
		all.Go(func() {
			defer close(done)
			work(&l, own)
		})
		select { // until its time has come, or it gave up
		case <-done:
			cancel()
			l.gate.cut()
			wake.Sleep(ctx, 20*time.Millisecond)
			continue
		case <-ctx.Done():
		case <-time.After(time.Duration(1000+first.rnd.IntN(4000)) * time.Millisecond):
		}
		length := time.Duration(first.rnd.Int64N(int64(3 * time.Second)))
		switch what := first.rnd.IntN(3); {
		case ctx.Err() != nil || what == 0:
			l.gate.cut()
			cancel()
			first.counts.add("clients killed")
		case what == 1: // it goes on, later, while the next one is there
			l.gate.pause(true)
			first.counts.add("zombies")
			all.Go(func() {
				wake.Sleep(ctx, length)
				l.gate.pause(false)
				wake.Sleep(ctx, 2*time.Second)
				l.gate.cut()
				cancel()
			})
		default:
			l.gate.pause(true)
			first.counts.add("clients stopped for a while")
			wake.Sleep(ctx, length)
			l.gate.pause(false)
			wake.Sleep(ctx, time.Second)
			l.gate.cut()
			cancel()
		}
	}
}

// healthyLife is like lives, but runs one instance that nothing disturbs. The test fails if it gives up.
func healthyLife(t *testing.T) func(context.Context, life, func(*life, context.Context)) {
	return func(ctx context.Context, l life, work func(*life, context.Context)) {
		l.gate, l.timeout = newGate(l.patience), time.Minute
		work(&l, ctx)
		if ctx.Err() == nil {
			t.Errorf("%s got a fatal error; all events: %v", l.id, l.counts)
		}

		// A successor aborts the transaction that was interrupted.
		successor := testkit.Client(t, l.options()...)
		l.begin(t.Context(), successor)
	}
}

// writeLog writes records one by one with acks=all until ctx ends, as an idempotent producer without transactions.
func writeLog(ctx context.Context, addr string, number int, rec *recorder, all *counts, rnd *rand.Rand) {
	cl, err := kgo.NewClient(append(clientOptions(addr), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerLinger(0))...)
	if err != nil {
		panic(err) // options that don't fit
	}
	defer cl.Close()
	sending := context.WithoutCancel(ctx) // what was sent at last is waited for
	for ctx.Err() == nil {
		record := &kgo.Record{Topic: topicLog, Partition: rnd.Int32N(partitions)}
		w := rec.write(fmt.Sprint("log-", number), record)
		cl.Produce(sending, record, func(r *kgo.Record, err error) {
			if err != nil {
				all.add("not logged: " + err.Error())
				return
			}
			rec.acknowledge(w, r.Offset)
			all.add("logged")
		})
		wake.Sleep(ctx, time.Duration(2+rnd.IntN(6))*time.Millisecond)
	}
	_ = cl.Flush(sending)
}

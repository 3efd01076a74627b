// Package chaos runs transactions while it kills the broker and its clients again and again, or while it kills, pauses,
// cuts off and restarts the nodes of a cluster. It checks what the clients saw (package history): each transaction is
// there as a whole or not at all, consumers never read uncommitted records, a group that copies a topic in transactions
// copies each record once, committed offsets match the output, and no transaction stays open.
//
// These clients run: producers that write transactions to two topics and abort some of them; three members of a group
// that copies one topic to another; a consumer; four clients that commit the same offset; idempotent producers that
// write a topic without transactions. Clients are killed (their connections end without a LeaveGroup), paused, and
// paused until after their successor has started, so that they continue as zombies.
package chaos

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/sim/history"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	topicIn    = "in"   // plain producers write it, the group copies it
	topicSide  = "side" // plain producers write it in the same transactions
	topicOut   = "out"  // the group's copies
	topicLog   = "log"  // idempotent producers write it
	partitions = 3
	writers    = 3
	copiers    = 3
	loggers    = 2
	copyGroup  = "copiers"

	// sessionTimeout is the session timeout of the group's members.
	sessionTimeout = 2 * time.Second
	// settleLimit is how long a transaction may stay open after its client has gone: its timeout, plus time for a busy
	// coordinator to abort it.
	settleLimit = transactionTimeout + 25*time.Second
	// drainLimit is how long the last member may take to copy the remaining records.
	drainLimit = 30 * time.Second
	// overtimeLimit is how much longer than planned the failures may go on while too little has happened.
	overtimeLimit = 2 * time.Minute
	// roundLimit is how long one broker runs. A longer test starts new ones, so that the history stays small.
	roundLimit = 60 * time.Second
)

var topics = []string{topicIn, topicSide, topicOut, topicLog}

// usualTime is how long a test runs without $KBROKER_CHAOS.
const usualTime = 16 * time.Second

func TestMain(m *testing.M) { proc.Main(m) }

// TestTransactionsUnderKill9 runs half of its time with each durability. KBROKER_CHAOS_BROKER may be a command that
// starts another make of broker; {port} and {dir} are replaced in it.
func TestTransactionsUnderKill9(t *testing.T) {
	length := proc.ChaosTime(t, usualTime)
	if command := os.Getenv("KBROKER_CHAOS_BROKER"); command != "" {
		rounds(t, length, func(t *testing.T) *proc.Broker { return proc.StartOther(t, strings.Fields(command)) })
		return
	}
	for _, durability := range []string{"os", "fsync"} {
		t.Run(durability+"_TXN_09_TXN_13_TXN_20_TXN_28_OFFS_11_FETCH_16_LOFF_02", func(t *testing.T) {
			rounds(t, length/2, func(t *testing.T) *proc.Broker {
				return proc.Start(t, "--durability", durability, "--log-level", "warn", "--set", "group.min.session.timeout.ms=500",
					"--set", "transaction.abort.timed.out.transaction.cleanup.interval.ms=1000")
			})
		})
	}
}

func rounds(t *testing.T, length time.Duration, start func(t *testing.T) *proc.Broker) {
	for n, left := 0, length; left > 0; n, left = n+1, left-roundLimit {
		t.Run(fmt.Sprint(n), func(t *testing.T) {
			b := start(t)
			round(t, world{addr: b.Addr, replicas: 1, least: 50, patience: dialPatience,
				length: min(left, roundLimit),
				trouble: func(rec *recorder, rnd *rand.Rand, _ *counts, more func(int) bool) int {
					return killAgainAndAgain(t, b, rec, rnd, more)
				}})
		})
	}
}

// world is the surroundings of the clients.
type world struct {
	// addr is HOST:PORT of the first broker to ask, or more than one with commas.
	addr     string
	replicas int16
	// settings are those of all topics; nil for the defaults.
	settings map[string]*string
	// patience is how long clients retry to connect to a broker that refuses.
	patience time.Duration
	// healthyClients means that no client is killed or paused, so that none may get a fatal error.
	healthyClients bool
	// least is how many transactions must be committed. With fewer, a run proves nothing. Other events must happen a
	// fraction as often.
	least int
	// length is the planned time of the failures.
	length time.Duration
	// trouble causes failures as long as more, given their number so far, returns true. It returns how many. When it
	// returns, they are over.
	trouble func(rec *recorder, rnd *rand.Rand, all *counts, more func(done int) bool) int
}

// round runs all clients while trouble lasts, and checks what they saw.
func round(t *testing.T, w world) {
	seed := rand.Uint64()
	t.Logf("seed %d", seed)
	rnd := rand.New(rand.NewPCG(seed, 0))
	admin, err := kgo.NewClient(clientOptions(w.addr)...)
	testkit.Check(t, err)
	defer admin.Close()
	adm := kadm.NewClient(admin)
	if made, err := adm.CreateTopics(t.Context(), partitions, w.replicas, w.settings, topics...); err != nil ||
		made.Error() != nil {
		t.Fatalf("creating the topics: %v, %v", err, made.Error())
	}

	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	watching, stopWatching := context.WithCancel(t.Context())
	defer stopWatching()
	untilStopped, stopAsking := context.WithCancel(watching)
	defer stopAsking()
	rec, all, saw, reg := &recorder{}, &counts{n: map[string]int{}}, &observer{}, &register{began: time.Now()}
	live := lives
	if w.healthyClients {
		live = healthyLife(t)
	}
	var clients, watchers, askers sync.WaitGroup
	for i := range writers {
		l := life{id: fmt.Sprintf("writer-%d", i), addr: w.addr, patience: w.patience, rec: rec, counts: all,
			rnd: rand.New(rand.NewPCG(seed, uint64(1+i)))}
		clients.Go(func() { live(ctx, l, (*life).write) })
	}
	for i := range copiers {
		l := life{id: fmt.Sprintf("copier-%d", i), addr: w.addr, patience: w.patience, rec: rec, counts: all,
			rnd: rand.New(rand.NewPCG(seed, uint64(100+i)))}
		clients.Go(func() { live(ctx, l, (*life).copy) })
	}
	for i := range loggers {
		clients.Go(func() { writeLog(ctx, w.addr, i, rec, all, rand.New(rand.NewPCG(seed, uint64(200+i)))) })
	}
	for i := range registerClients {
		clients.Go(func() { reg.use(ctx, w.addr, i) })
	}
	watchers.Go(func() { saw.consume(watching, w.addr) })
	askers.Go(func() { saw.watch(untilStopped, w.addr) })

	enough := func(kills, copies int) bool {
		fetches, commits := reg.count()
		return kills >= 3 && all.get("committed") >= w.least && all.get("aborted") >= w.least/5 &&
			copies >= w.least/10 && all.get("logged") >= 100 && fetches >= 20 && commits >= w.least*2/5
	}
	// How much the clients get done depends on chance: the group, above all, may rebalance for most of the planned time.
	end := time.Now().Add(w.length)
	kills := w.trouble(rec, rnd, all, func(done int) bool {
		copies := all.get("copies committed") + 1 // the last member commits at least once
		return time.Now().Before(end) || !enough(done, copies) && time.Since(end) < overtimeLimit
	})
	cancel()
	clients.Wait()
	t.Logf("trouble %d times, %v", kills, all)

	// Requests that clients sent before they were cut off may still be on their way, and could move the ends after they
	// were read for the history.
	stopAsking()
	askers.Wait()
	h, err := saw.history(t.Context(), adm, w.addr, rec)
	stopWatching()
	watchers.Wait()
	testkit.Check(t, err)
	report(t, "right after the trouble", h)
	open(t, adm)

	// The last member, which isn't killed, copies the rest.
	drain := life{id: "copier-last", addr: w.addr, gate: newGate(w.patience), rec: rec, counts: all, rnd: rnd}
	last, stop := context.WithCancel(t.Context())
	defer stop()
	clients.Go(func() { drain.copy(last) })
	waitCopied(t, adm, h.Finals)
	stop()
	clients.Wait()
	h, err = saw.history(t.Context(), adm, w.addr, rec)
	testkit.Check(t, err)
	complete := h.Copies[0]
	complete.Committed = nil
	h.Copies = append(h.Copies, complete)
	report(t, "when all was copied", h)

	fetches, commits := reg.count()
	if !reg.check() {
		t.Errorf(
			"Commit register: %d fetches of an offset don't fit the %d commits of it (or it can't be decided within a minute)",
			fetches, commits)
	}
	t.Logf("%d records, %d seen, %d times the ends; register: %d fetches, %d commits",
		len(h.Writes), len(h.Reads), len(h.Marks), fetches, commits)
	visible := 0
	for _, f := range h.Finals {
		visible += len(f.Committed)
	}
	if !enough(kills, all.get("copies committed")) || len(h.Reads) < visible/4 {
		t.Error("too little has happened: the run proved nothing")
	}
}

// killAgainAndAgain kills the broker every second or two, and returns how often.
func killAgainAndAgain(t *testing.T, b *proc.Broker, rec *recorder, rnd *rand.Rand, more func(int) bool) int {
	resenders := []*resender{newResender(b.Addr, rec, true), newResender(b.Addr, rec, false)}
	for _, r := range resenders {
		defer r.cl.Close()
	}
	kills := 0
	for ; more(kills); kills++ {
		r := resenders[kills%len(resenders)]
		opened := r.open(t.Context())
		if opened != nil {
			t.Errorf("while the broker was up: %v", opened)
		}
		time.Sleep(time.Duration(500+rnd.IntN(1200)) * time.Millisecond) // what goes on between two kills
		b.Kill()
		b.Restart(t)
		if opened == nil {
			if err := r.finish(t.Context()); err != nil {
				t.Error(err)
			}
		}
	}
	return kills
}

// history waits until no transaction is open, and reads everything.
func (o *observer) history(ctx context.Context, adm *kadm.Client, addr string, rec *recorder) (*history.History,
	error) {
	ends, err := settle(ctx, adm, settleLimit, topics...)
	if err != nil {
		return nil, err
	}
	stable, err := readAll(ctx, addr, ends, kgo.ReadCommitted())
	if err != nil {
		return nil, fmt.Errorf("reading all by read_committed: %w", err)
	}
	all, err := readAll(ctx, addr, ends, kgo.ReadUncommitted())
	if err != nil {
		return nil, fmt.Errorf("reading all by read_uncommitted: %w", err)
	}
	offsets, err := committed(ctx, adm)
	if err != nil {
		return nil, err
	}
	h := &history.History{
		Sequential: map[string]bool{observerName: true},
		Copies: []history.Copy{{From: partitionNames(topicIn), To: partitionNames(topicOut), Value: payload,
			Committed: offsets}},
	}
	for _, e := range ends {
		h.Finals = append(h.Finals, history.Final{Partition: e.Partition, LastStable: e.LastStable, End: e.HighWatermark,
			Uncommitted: all[e.Partition], Committed: stable[e.Partition]})
	}
	if len(h.Finals) != len(topics)*partitions {
		return nil, fmt.Errorf("only %d partitions have end offsets", len(h.Finals))
	}
	rec.mu.Lock()
	h.Writes = slices.Clone(rec.writes)
	rec.mu.Unlock()
	o.mu.Lock()
	h.Reads = slices.Clone(o.seen)
	h.Marks = slices.Concat(o.ends, ends)
	o.mu.Unlock()
	return h, nil
}

func report(t *testing.T, when string, h *history.History) {
	t.Helper()
	for _, v := range history.Check(h) {
		t.Errorf("%s, of %d records: %v", when, len(h.Writes), v)
	}
}

// open looks for transactions that are never ended: in the coordinator and in the committed offsets.
func open(t *testing.T, adm *kadm.Client) {
	t.Helper()
	testkit.Eventually(t, settleLimit, func() error {
		listed, err := adm.ListTransactions(t.Context(), nil, []string{"Ongoing", "PrepareCommit", "PrepareAbort"})
		testkit.Check(t, err)
		for id, l := range listed {
			return fmt.Errorf("LSO: %s is still in %s", id, l.State)
		}
		return nil
	})
	_, err := settle(t.Context(), adm, settleLimit, "__consumer_offsets")
	testkit.Check(t, err)
}

// waitCopied waits until the group has consumed all committed records.
func waitCopied(t *testing.T, adm *kadm.Client, finals []history.Final) {
	t.Helper()
	err := testkit.Retry(t.Context(), drainLimit, func() error {
		offsets, err := committed(t.Context(), adm)
		if err != nil {
			return err
		}
		for _, f := range finals {
			if !slices.Contains(partitionNames(topicIn), f.Partition) || len(f.Committed) == 0 {
				continue
			}
			if last := f.Committed[len(f.Committed)-1].Offset; offsets[f.Partition] <= last {
				return fmt.Errorf("it is at %d of %s, the last record at %d", offsets[f.Partition], f.Partition, last)
			}
		}
		return nil
	})
	if err != nil {
		t.Logf("the last member hasn't come to the end: %v", err) // Check reports what is missing
	}
}

package console

import (
	"bufio"
	"encoding/json"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/base/wake"
	"github.com/kbroker/kbroker/internal/lag"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// incident is a group that reads the topic of its name. The values tell incidents.py and Incidents.java what to do.
type incident struct {
	group string
	// values are in the first partition from the start. A healthy twin also keeps getting new records.
	values  []string
	healthy bool
	// before runs before the consumers start, and after once this one has committed.
	before, after func(s rig)
	noConsumer    bool
	// restarts is set if the group is sometimes empty, and then may be unattended.
	restarts bool
	// facts are what the console and group describe --watch must both show. See factsOf.
	facts string
	// sentence is what group describe and the report must say after one look.
	sentence string
}

func openTransaction(topic string) func(rig) {
	return func(s rig) {
		shop := client(s.t, s.broker.Addr, inPartitions(), kgo.TransactionalID("shop-"+topic),
			kgo.TransactionTimeout(15*time.Minute))
		check(s.t, shop.BeginTransaction())
		produce(s.t, shop, &kgo.Record{Topic: topic, Value: []byte("ok")})
	}
}

func incidents() []incident {
	ok, many := []string{"ok"}, func(value string, n int) []string { return slices.Repeat([]string{value}, n) }
	fillSecond := func(topic string) func(rig) {
		return func(s rig) {
			producer := client(s.t, s.broker.Addr, inPartitions())
			produce(s.t, producer, &kgo.Record{Topic: topic, Partition: 1, Value: []byte("ok")})
		}
	}
	return []incident{
		{group: "poison", values: []string{"ok", "bad", "ok"}, facts: "0 stalled",
			sentence: "The next unread record of poison-0 is"},
		{group: "no-poison", values: ok, healthy: true},

		{group: "crashing", values: []string{"ok", "crash"}, restarts: true, facts: "0 stalled, ten rebalances",
			sentence: "members left"},
		{group: "restarted", values: []string{"ok", "deploy"}, restarts: true, healthy: true},

		{group: "hot", values: many("slow", 50_000), after: fillSecond("hot"), facts: "1 waiting",
			sentence: "The next unread record of hot-1 is"},
		{group: "even", values: many("slow", 5), after: fillSecond("even"), healthy: true},

		{group: "storm", values: []string{"ok", "crash"}, restarts: true, facts: "0 stalled, ten rebalances",
			sentence: "new member joined"},
		{group: "deploying", values: many("deploy", 1000), restarts: true, healthy: true, facts: "ten rebalances"},

		{group: "blocked", values: ok, before: openTransaction("blocked"), facts: "0 stalled, 0 blocked by shop-blocked",
			sentence: "blocks read_committed consumers at offset 1 of blocked-0"},
		{group: "flink", before: openTransaction("flink"), noConsumer: true, facts: "0 blocked by shop-flink, unattended",
			sentence: "blocks read_committed consumers at offset 0 of flink-0"},
		{group: "transactions", values: ok, healthy: true},

		{group: "released", values: ok, before: func(s rig) { s.holdOffset("released")() }, healthy: true},
		{group: "held", values: ok, before: func(s rig) { s.holdOffset("held") }, facts: "0 stalled, held by exited",
			sentence: "holds the group's offsets in held-0"},

		{group: "down", values: ok, noConsumer: true, facts: "unattended", sentence: "unread records and no members"},
		{group: "assigning", values: ok, healthy: true},
	}
}

// shown is a group's account, as the console or the command shows it.
type shown struct {
	lag.Account
	Facts []lag.Row
	List  struct{ Rows []lag.Row }
}

func (s shown) rows() []lag.Row {
	return slices.SortedFunc(slices.Values(slices.Concat(s.Facts, s.List.Rows)),
		func(a, b lag.Row) int { return int(a.Partition - b.Partition) })
}

// factsOf returns the facts that don't change from one moment to the next, as in "0 stalled, unattended".
func (c incident) factsOf(s shown) string {
	var facts []string
	for _, r := range s.rows() {
		if r.StalledMillis > 0 {
			facts = append(facts, fmt.Sprint(r.Partition, " stalled"))
		}
		if r.Waiting {
			facts = append(facts, fmt.Sprint(r.Partition, " waiting"))
		}
		if r.BlockedBy != nil {
			facts = append(facts, fmt.Sprint(r.Partition, " blocked by ", r.BlockedBy.ID))
		}
		if r.Rates == nil {
			facts = append(facts, fmt.Sprint(r.Partition, " without rates"))
		}
		if r.Lag > 0 && r.AgeMillis == nil {
			facts = append(facts, fmt.Sprint(r.Partition, " without an age"))
		}
	}
	if s.Held != nil {
		facts = append(facts, "held by "+s.Held.Transactions[0].ID)
	}
	if s.Unattended && !c.restarts {
		facts = append(facts, "unattended")
	}
	if len(s.Rebalances) == 10 {
		facts = append(facts, "ten rebalances")
	}
	return strings.Join(facts, ", ")
}

// watched is a running kbroker group describe --watch.
type watched struct {
	latest   atomic.Pointer[shown]
	verdicts atomic.Int32 // samples in which a partition was stalled or waiting
}

func (s rig) watch(group string) *watched {
	cmd := exec.CommandContext(s.t.Context(), proc.Binary(s.t), "group", "describe", group, "--watch", "--json",
		"-b", s.broker.Addr)
	cmd.Stderr = s.t.Output()
	out := bufio.NewScanner(testkit.Must(cmd.StdoutPipe()))
	check(s.t, cmd.Start())
	var reading sync.WaitGroup
	s.t.Cleanup(func() {
		reading.Wait()
		_ = cmd.Wait() // the end of the test has killed it
	})

	w := &watched{}
	w.latest.Store(&shown{})
	reading.Go(func() {
		for out.Scan() {
			var sample shown
			if err := json.Unmarshal(out.Bytes(), &sample); err != nil {
				s.t.Errorf("a line of group describe --watch --json: %v: %s", err, out.Bytes())
			}
			if slices.ContainsFunc(sample.Facts, func(r lag.Row) bool { return r.StalledMillis > 0 || r.Waiting }) {
				w.verdicts.Add(1)
			}
			w.latest.Store(&sample)
		}
	})
	return w
}

// feed keeps writing records to the healthy groups' topics. The topic transactions gets them in short transactions.
func (s rig) feed(all []incident) {
	plain := client(s.t, s.broker.Addr, inPartitions())
	transactional := client(s.t, s.broker.Addr, inPartitions(), kgo.TransactionalID("short"))
	var feeding sync.WaitGroup
	s.t.Cleanup(feeding.Wait)
	feeding.Go(func() {
		for ctx := s.t.Context(); transactional.BeginTransaction() == nil; {
			for _, c := range all {
				if record := (&kgo.Record{Topic: c.group, Value: []byte("ok")}); c.group == "transactions" {
					transactional.ProduceSync(ctx, record)
				} else if c.healthy {
					plain.Produce(ctx, record, nil)
				}
			}
			if !wake.Sleep(ctx, 500*time.Millisecond) || transactional.EndTransaction(ctx, kgo.TryCommit) != nil {
				return
			}
		}
	})
}

func (s rig) startIncidents(all []incident) {
	producer, args := client(s.t, s.broker.Addr, inPartitions()), []string{s.broker.Addr}
	for _, c := range all {
		s.must("POST topics", object{"name": c.group, "partitions": 2})
		var records []*kgo.Record
		for _, value := range c.values {
			records = append(records, &kgo.Record{Topic: c.group, Value: []byte(value)})
		}
		produce(s.t, producer, records...)
		s.must("POST /v1/groups/"+c.group+"/offsets", object{"topic": c.group, "offset": "start"})
		if c.before != nil {
			c.before(s)
		}
		if !c.noConsumer {
			args = append(args, c.group)
		}
	}

	cmd := exec.CommandContext(s.t.Context(), s.command[0], slices.Concat(s.command[1:], args)...)
	cmd.Stderr = s.t.Output()
	check(s.t, cmd.Start())
	s.t.Cleanup(func() { _ = cmd.Wait() })
	for _, c := range all {
		if c.after != nil {
			hasCommitted := func() bool { return s.shown(c.group).rows()[0].Committed > 0 }
			testkit.Await(s.t, patience, "a commit of "+c.group, hasCommitted)
			c.after(s)
		}
	}
	s.feed(all)
}

func (s rig) shown(group string) shown {
	return decode[shown](s.t, s.must("GET group?group="+group, nil))
}

func TestIncidents_have_the_same_facts_in_the_console_and_the_command(t *testing.T) {
	if testing.Short() {
		t.Skip("it needs Kafka's Java client, and waits for groups to stall")
	}
	for name, command := range map[string]func(*testing.T) []string{
		"java":       func(t *testing.T) []string { return proc.JavaProgram(t, "../kafka.sh", "Incidents.java") },
		"librdkafka": func(t *testing.T) []string { return []string{proc.Python(t), "incidents.py"} },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			program, all := command(t), incidents()
			b := proc.Start(t, "--data-dir", "memory:", "--set", "group.min.session.timeout.ms=1000")
			s := rig{callerOf(t, b), b, program}
			s.startIncidents(all)
			s.must("GET about", nil) // starts the sampling
			watchers := map[string]*watched{}
			for _, c := range all {
				watchers[c.group] = s.watch(c.group)
			}

			for _, c := range all {
				s.awaitFacts(c, watchers[c.group])
			}
			for _, c := range all {
				if c.healthy {
					expect.Equal(t, "samples with a verdict on "+c.group, watchers[c.group].verdicts.Load(), 0)
				} else {
					s.checkOneLook(c)
				}
			}
			for _, hot := range []shown{s.shown("hot"), *watchers["hot"].latest.Load()} {
				expect.Equal(t, "commits in the hot partition", hot.rows()[0].Rates.Committed > 0, true)
				expect.Equal(t, "commits in the waiting partition", hot.rows()[1].Rates.Committed, 0)
			}
			if name == "java" {
				t.Run("browser", func(t *testing.T) { walk(t, chromium(t), "incidents", nil, "EVENTS=http://"+b.HTTP) })
			}
		})
	}
}

func (s rig) awaitFacts(c incident, w *watched) {
	testkit.Eventually(s.t, 2*patience, func() error {
		page, command := s.shown(c.group), *w.latest.Load()
		if len(command.Facts) == 0 || c.factsOf(page) != c.facts || c.factsOf(command) != c.facts {
			return fmt.Errorf("%s: the console shows %q, and the command %q; want %q", c.group, c.factsOf(page),
				c.factsOf(command), c.facts)
		}
		if !c.restarts && !slices.Equal(page.Rebalances, command.Rebalances) {
			return fmt.Errorf("%s: the console shows the rebalances %v, and the command %v", c.group, page.Rebalances,
				command.Rebalances)
		}
		return nil
	})
}

func (s rig) checkOneLook(c incident) {
	testkit.Eventually(s.t, patience, func() error {
		out, err := s.broker.Command(s.t, "group", "describe", c.group, "-b", s.broker.Addr)
		if err != nil {
			return fmt.Errorf("group describe %s: %w: %s", c.group, err, out)
		}
		if !strings.Contains(out, c.sentence) {
			return fmt.Errorf("group describe %s: got %q, want %q", c.group, out, c.sentence)
		}
		return nil
	})
	s.await("GET /v1/report", nil, c.sentence)
}

package backup

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestMain(m *testing.M) { proc.Main(m) }

// flags are those of the brokers that are copied.
func flags() []string {
	return []string{"--backups", "on", "--set", "log.cleaner.backoff.ms=100", "--set", "offsets.topic.num.partitions=3",
		"--set", "transaction.state.log.num.partitions=3"}
}

func rounds() int { return testkit.Must(strconv.Atoi(cmp.Or(os.Getenv("KBROKER_BACKUP_ROUNDS"), "3"))) }

func command(t testing.TB, args ...string) *exec.Cmd {
	return exec.CommandContext(t.Context(), proc.Binary(t), args...)
}

// run runs a command that has to succeed, and returns what it printed.
func run(t testing.TB, args ...string) string {
	t.Helper()
	return proc.Run(t, append([]string{proc.Binary(t)}, args...)...)
}

// refused runs a command that has to fail with these words.
func refused(t testing.TB, words string, args ...string) {
	t.Helper()
	if out, err := command(t, args...).CombinedOutput(); err == nil || !strings.Contains(string(out), words) {
		t.Fatalf("kbroker %s: %v, want %q\n%s", strings.Join(args, " "), err, words, out)
	}
}

// nameIn returns the name of the backup that kbroker backup has reported.
func nameIn(out string) string { return strings.TrimSuffix(strings.Fields(out)[1], ":") }

// restoreInto fills a broker's directory and checks it.
func restoreInto(t testing.TB, b *proc.Broker, args ...string) {
	t.Helper()
	run(t, append([]string{"restore", "--data-dir", b.Dir}, args...)...)
	run(t, "log", "verify", b.Dir)
}

// restored starts a broker from a backup.
func restored(t testing.TB, args ...string) *proc.Broker {
	t.Helper()
	b := proc.New(t, flags()...)
	restoreInto(t, b, args...)
	b.Restart(t)
	return b
}

// taken is a backup, with what was acknowledged before it began.
type taken struct {
	name string
	want promises
}

// begin starts a backup, and waits until it has added a piece to the store.
func begin(t *testing.T, backup *exec.Cmd, store string) {
	t.Helper()
	pieces := func() int { return len(testkit.Must(filepath.Glob(store + "/records/*"))) }
	had := pieces()
	testkit.Check(t, backup.Start())
	testkit.Await(t, patience, "a new piece", func() bool { return pieces() > had })
}

// takeAmidKills makes backups through the first node. Before each, another backup is killed, and during each a node.
func takeAmidKills(t *testing.T, l *load, nodes []*proc.Broker, store string) (all []taken) {
	random := rand.New(rand.NewPCG(1, 2))
	for round := range rounds() {
		l.advance(t)
		args := []string{"backup", store, "--http", nodes[0].HTTP}
		killed := command(t, append(args, "--rate", "20k")...)
		begin(t, killed, store)
		_ = killed.Process.Kill() // it may have ended
		_ = killed.Wait()

		want, cmd, out := l.now(), command(t, args...), &bytes.Buffer{}
		cmd.Stdout, cmd.Stderr = out, out
		begin(t, cmd, store)
		time.Sleep(time.Duration(random.IntN(10)) * time.Millisecond)
		victim := nodes[round%len(nodes)]
		victim.Kill()
		victim.Restart(t)
		if err := cmd.Wait(); err != nil {
			t.Fatalf("the backup while a broker is killed: %v\n%s", err, out)
		}
		all = append(all, taken{nameIn(out.String()), want})
	}
	// Transactions pause after a kill, so these are the backups that meet them at full speed.
	for range 2 {
		l.advance(t)
		want := l.now()
		all = append(all, taken{nameIn(run(t, "backup", store, "--http", nodes[0].HTTP)), want})
	}
	l.stop()
	return all
}

func TestOneBrokerUnderLoadAndKills(t *testing.T) {
	t.Parallel()
	for _, durability := range []string{"os", "fsync"} {
		t.Run(durability, func(t *testing.T) {
			t.Parallel()
			b, store := proc.Start(t, append(flags(), "--durability", durability)...), t.TempDir()
			for _, backup := range takeAmidKills(t, startLoad(t, b.Addr, 1), []*proc.Broker{b}, store) {
				again := restored(t, store, "--backup", backup.name)
				check(t, again.Addr, backup.want)
				again.Kill()
			}
		})
	}
}

func TestThreeBrokersUnderLoadAndKills(t *testing.T) {
	t.Parallel()
	config := proc.ClusterConfig{Nodes: 3, Key: "a key that is long enough for a cluster", Args: flags()}
	c, store := proc.StartCluster(t, config), t.TempDir()
	all := takeAmidKills(t, startLoad(t, c.Addrs(), 3), c.Nodes, store)
	for _, b := range c.Nodes {
		b.Kill()
	}
	refused(t, "--node-id", "restore", store, "--data-dir", t.TempDir())
	for _, backup := range all {
		alone := restored(t, store, "--backup", backup.name, "--standalone")
		check(t, alone.Addr, backup.want)
		alone.Kill()
	}
	again := proc.NewCluster(t, config) // at other addresses
	for i, b := range again.Nodes {
		restoreInto(t, b, store, "--node-id", fmt.Sprint(i+1))
		testkit.Check(t, b.Begin())
	}
	testkit.Check(t, again.AwaitWell(t.Context(), patience))
	want := all[len(all)-1].want
	check(t, again.Addrs(), want)
	again.Nodes[0].Stop() // the other replicas have everything, too
	check(t, again.Nodes[1].Addr, want)
}

// amidCommits returns, for each writer where there is one, a moment at which a transaction had only some markers.
func amidCommits(t *testing.T, addr string, from, to time.Time) []time.Time {
	records, _ := readWithMarkers(t, addr, "txn")
	open, marked, moments := map[[2]int64]string{}, map[string][]time.Time{}, map[int64]time.Time{}
	for _, r := range records {
		at := [2]int64{r.ProducerID, int64(r.Partition)}
		if !r.Attrs.IsControl() {
			open[at] = string(r.Value)
		} else if value := open[at]; value != "" {
			delete(open, at)
			marked[value] = append(marked[value], r.Timestamp)
			first := slices.MinFunc(marked[value], time.Time.Compare)
			if r.Timestamp.After(first) && first.After(from) && first.Before(to) {
				moments[r.ProducerID] = first
			}
		}
	}
	return slices.Collect(maps.Values(moments))
}

func TestUntil(t *testing.T) {
	t.Parallel()
	b, store := proc.Start(t, flags()...), t.TempDir()
	l := startLoad(t, b.Addr, 1)
	early := l.now()
	// A restore may end up to a second before its moment, at a pause between two transactions of the first protocol. So
	// every moment has to be more than that after early.
	const reach = time.Second
	time.Sleep(reach + 100*time.Millisecond)
	l.advance(t)
	var moments []time.Time
	for range rounds() {
		for range 3 {
			l.advance(t)
		}
		moments = append(moments, time.Now())
	}
	l.advance(t)
	l.awaitEachWriter(t)
	middle := l.now()
	l.advance(t)
	l.stop()
	run(t, "backup", store, "--http", b.HTTP)
	moments = append(moments, amidCommits(t, restored(t, store).Addr, moments[0], moments[len(moments)-1])...)
	early.keys = 0 // compaction has removed what they were then
	t.Logf("%d moments are between two markers of a transaction", len(moments)-rounds())
	for _, until := range moments {
		again := restored(t, store, "--until", until.Format(time.RFC3339Nano), "--accept-loss")
		for value := range check(t, again.Addr, early) {
			if !middle.committed[value] {
				t.Fatalf("the transaction %s was committed later", value)
			}
		}
		records, _ := readAll(t, again.Addr, "plain")
		for _, r := range records {
			if r.Timestamp.After(until) {
				t.Fatalf("a record of %v is there after going back to %v", r.Timestamp, until)
			}
		}
		again.Kill()
	}
}

package backup

import (
	"os"
	"testing"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// releasedBinary returns $KBROKER_RELEASED_BIN, which is an earlier release (`make upgrade`).
func releasedBinary(t *testing.T) string {
	released := os.Getenv("KBROKER_RELEASED_BIN")
	if released == "" {
		t.Skip("no $KBROKER_RELEASED_BIN")
	}
	return released
}

// The commands of both versions share one location, and ask brokers of both versions.
func TestUpgrade_keeps_backups_working(t *testing.T) {
	t.Parallel()
	released, store := releasedBinary(t), t.TempDir()
	c := proc.NewCluster(t, proc.ClusterConfig{Nodes: 3, Key: "a key that is long enough for a cluster", Args: flags()})
	for _, b := range c.Nodes {
		b.Use(released)
	}
	proc.StartTogether(t, c.Nodes...)
	testkit.Check(t, c.AwaitWell(t.Context(), patience))
	l := startLoad(t, c.Addrs(), 3)
	var all []taken
	take := func(binary string, through *proc.Broker) {
		l.advance(t)
		want := l.now()
		all = append(all, taken{nameIn(proc.Run(t, binary, "backup", store, "--http", through.HTTP, "--keep", "9")), want})
	}

	take(released, c.Nodes[0])
	for _, b := range c.Nodes {
		take(proc.Binary(t), b)
		b.Stop()
		b.Use(proc.Binary(t))
		b.Restart(t)
		testkit.Check(t, c.AwaitWell(t.Context(), patience))
		take(released, b)
	}
	take(proc.Binary(t), c.Nodes[0])
	l.stop()
	for _, b := range c.Nodes {
		b.Kill()
	}

	run(t, "backup", "verify", store)
	for _, backup := range all {
		b := restored(t, store, "--backup", backup.name, "--standalone")
		check(t, b.Addr, backup.want)
		b.Kill()
	}
	older := proc.New(t, flags()...)
	older.Use(released)
	proc.Run(t, released, "restore", store, "--standalone", "--data-dir", older.Dir)
	older.Restart(t)
	check(t, older.Addr, all[len(all)-1].want)
}

func TestUpgrade_restores_an_inherited_compact_from_a_backup_of_the_last_release(t *testing.T) {
	t.Parallel()
	released, store := releasedBinary(t), t.TempDir()
	original := proc.New(t, "--topic", "orders:1", "--set", "log.cleanup.policy=compact")
	original.Use(released)
	original.Restart(t)
	run(t, "produce", "orders", "--key", "customer", "before", "-b", original.Addr)
	until := moment()
	run(t, "produce", "orders", "--key", "customer", "after", "-b", original.Addr)
	proc.Run(t, released, "backup", store, "--http", original.HTTP)

	b := restored(t, store, "--only-topic", "orders", "--until", until)
	holds(t, b, []string{"before"})
	says(t, run(t, "topic", "describe", "orders", "-b", b.Addr), "cleanup.policy=compact")
}

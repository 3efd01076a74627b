package follow

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/expect"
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

// The link's coordinator, the broker with the lowest ID, is upgraded second, so both versions run beside each other.
func TestUpgrade_keeps_links_working(t *testing.T) {
	t.Parallel()
	c := proc.NewCluster(t, proc.ClusterConfig{Nodes: 3})
	for _, b := range c.Nodes {
		b.Use(releasedBinary(t))
	}
	proc.StartTogether(t, c.Nodes...)
	testkit.Check(t, c.AwaitWell(t.Context(), patience))
	source, from := withOrders(t)
	from.create("done", 1)
	b, here := steered{t, c.Nodes[2]}, atKilled(t, c)
	b.follow("start", "first", "--from", source.Addr, "--topic", "done", "--exclude", "_schemas", "--interval", "200ms")
	b.follow("promote", "first", "--quiet", "100ms")
	b.follow("start", "prod", "--from", source.Addr, "--topic", "orders", "--interval", "200ms", "--forward")

	for step, n := range []int{2, 0, 1} {
		c.Nodes[n].Stop()
		c.Nodes[n].Use(proc.Binary(t))
		c.Nodes[n].Restart(t)
		testkit.Check(t, c.AwaitWell(t.Context(), patience))
		b.follow("pause", "prod")
		steered{t, c.Nodes[1]}.follow("resume", "prod")
		here.write("orders", 0, 1)
		awaitSame(from, here, "orders")
		offset := int64(6 + step)
		from.commitOrders("billing", offset)
		testkit.Await(t, patience, "the copied offset", func() bool { return here.ordersOffset("billing") == offset })
	}

	b.awaitStatus("first", "all topics are promoted")
	from.commitOrders("billing", 1)
	b.follow("promote", "prod", "--quiet", "100ms")
	expect.Equal(t, "offset after the promotion", here.ordersOffset("billing"), 1)
}

// The last release leaves a promoted topic with recovered records, a mirror, and a group that has moved.
func TestUpgrade_finishes_a_migration_that_the_last_release_has_half_done(t *testing.T) {
	t.Parallel()
	c := proc.NewCluster(t, proc.ClusterConfig{Nodes: 3})
	for _, b := range c.Nodes {
		b.Use(releasedBinary(t))
	}
	proc.StartTogether(t, c.Nodes...)
	testkit.Check(t, c.AwaitWell(t.Context(), patience))
	source, from := withOrders(t)
	from.create("stock", 3)
	from.commitOrders("moved", 4)
	b, here := steered{t, c.Nodes[2]}, atKilled(t, c)
	b.follow("start", "prod", "--from", source.Addr, "--interval", "200ms")
	b.follow("promote", "prod", "--topic", "orders", "--quiet", "100ms")
	here.commitOrders("moved", 7)
	from.write("orders", 0, 1)
	b.follow("recover", "prod")

	for step, n := range []int{2, 0, 1} {
		c.Nodes[n].Stop()
		c.Nodes[n].Use(proc.Binary(t))
		c.Nodes[n].Restart(t)
		testkit.Check(t, c.AwaitWell(t.Context(), patience))
		for partition := range int32(3) {
			from.write("stock", partition, 1)
		}
		awaitSame(from, here, "stock")
		offset := int64(6 + step)
		from.commitOrders("billing", offset)
		testkit.Await(t, patience, "the copied offset", func() bool { return here.ordersOffset("billing") == offset })

		from.write("orders", 0, 1)
		steered{t, c.Nodes[step]}.follow("recover", "prod") // on an old broker first
		expect.Equal(t, "records of the promoted topic", len(here.read("orders")), 12+step)
	}

	from.commitOrders("billing", 2)
	from.commitOrders("moved", 2)
	expect.Equal(t, "first offset of the rewound group", here.firstOffset("billing"), 2)
	b.follow("promote", "prod", "--quiet", "100ms")
	b.awaitStatus("prod", "all topics are promoted")
	b.follow("stop", "prod")
	expect.Equal(t, "offset of the moved group", here.ordersOffset("moved"), 7)
	for _, node := range c.Nodes {
		expect.Equal(t, "whether stored metadata was undecodable", strings.Contains(node.Output(), "cannot decode"), false)
	}
}

func TestUpgrade_restores_the_link_in_a_backup_of_the_last_release(t *testing.T) {
	t.Parallel()
	released, original := releasedBinary(t), steered{t, proc.New(t)}
	original.Use(released)
	original.Restart(t)
	source, from := withOrders(t)
	original.follow("start", "prod", "--from", source.Addr)
	awaitSame(from, at(t, original.Addr), "orders")
	backups := t.TempDir()
	proc.Run(t, released, "backup", backups, "--http", original.HTTP)
	original.Stop()
	from.write("orders", 0, 1)

	b := steered{t, proc.New(t)}
	proc.Run(t, proc.Binary(t), "restore", backups, "--data-dir", b.Dir)
	b.Restart(t)
	b.awaitStatus("prod", "restored from a backup")
	b.follow("resume", "prod")
	awaitSame(from, at(t, b.Addr), "orders")
}

func TestUpgrade_continues_a_migration_that_the_last_release_has_promoted(t *testing.T) {
	t.Parallel()
	b := steered{t, proc.New(t)}
	b.Use(releasedBinary(t))
	b.Restart(t)
	source, from := withOrders(t)
	from.create("state", 1, "cleanup.policy=compact")
	b.follow("start", "prod", "--from", source.Addr, "--no-acls", "--interval", "200ms")
	b.follow("promote", "prod", "--quiet", "100ms")
	from.set("first", "late")
	b.follow("recover", "prod")

	b.Stop()
	b.Use(proc.Binary(t))
	b.Restart(t)
	here := at(t, b.Addr)
	b.awaitStatus("prod", "all topics are promoted")
	wantTexts(t, b.follow("status", "prod", "--json"), `"noAcls":true`)
	testkit.Must(here.DeleteTopic(t.Context(), "orders"))
	b.follow("update", "prod", "--exclude", "other")
	b.awaitStatus("prod", "only at the source: orders")
	from.set("second", "late")
	b.follow("recover", "prod")
	expect.Equal(t, "recovered records", len(here.read("state")), 2)
	b.follow("stop", "prod")
}

// The upgraded broker is the link's coordinator. It reads partitions and deletes groups on the older brokers.
func TestUpgrade_lets_one_new_broker_run_a_migration(t *testing.T) {
	t.Parallel()
	const partitions, groups = 6, 8
	c := proc.NewCluster(t, proc.ClusterConfig{Nodes: 3})
	for _, b := range c.Nodes[1:] {
		b.Use(releasedBinary(t))
	}
	proc.StartTogether(t, c.Nodes...)
	testkit.Check(t, c.AwaitWell(t.Context(), patience))
	source, from := withOrders(t)
	from.create("state", partitions, "cleanup.policy=compact")
	for n := range groups {
		from.commitOrders(fmt.Sprint("deleted-", n), 5)
	}
	b, here := steered{t, c.Nodes[0]}, at(t, c.Addrs())
	b.follow("start", "prod", "--from", source.Addr, "--interval", "200ms")
	testkit.Await(t, patience, "the groups to be synced", func() bool {
		status, _ := b.try("status", "prod")
		return strings.Count(status, "synced") == groups+1
	})

	for n := range groups {
		testkit.Must(from.DeleteGroup(t.Context(), fmt.Sprint("deleted-", n)))
	}
	b.follow("promote", "prod", "--quiet", "100ms")
	expect.Equal(t, "groups", testkit.Must(here.ListGroups(t.Context())).Groups(), []string{"billing"})

	for n := range int32(partitions) {
		from.write("state", n, 2)
		here.write("state", n, 1) // the key of the first late record
	}
	b.rejects("recover prod", "skipped 6 late records")
	expect.Equal(t, "records", len(here.read("state")), 2*partitions)
	b.follow("stop", "prod")
}

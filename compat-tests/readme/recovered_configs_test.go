package readme

import (
	"fmt"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// recoveringATopic returns that procedure, with pairs of replacements in the output that it shows.
func recoveringATopic(t *testing.T, replacements ...string) []step {
	steps := procedure(t, "backup.md", "Recovering a topic")
	for i, s := range steps {
		steps[i].shown = strings.NewReplacer(replacements...).Replace(s.shown)
	}
	return steps
}

// The broker has the first ID of the Helm chart, and other defaults than the temporary broker.
func TestProcedure_deleted_topic_gets_its_configs_back(t *testing.T) {
	if testing.Short() {
		t.Skip("the promotion waits for its quiet period")
	}
	t.Parallel()
	b := proc.Start(t, append([]string{"--node-id", "0", "--set", "log.cleanup.policy=compact"}, production...)...)
	o := newOperator(t, b)
	configs := func() string {
		return string(testkit.Must(o.command(b, "kbroker config describe topic orders").Output()))
	}
	o.run("kbroker topic create orders --partitions 1")
	o.run("seq 4000 | kbroker produce orders --key customer")
	o.run("kbroker consume orders --group billing --count 1500 > /dev/null")
	o.run("kbroker config set topic orders min.insync.replicas=2 retention.ms=30d max.message.bytes=2000000")
	before := configs()
	o.follow(b, procedure(t, "backup.md", "Taking a backup")...)
	o.run("kbroker topic delete orders")

	// A compacted topic's records don't expire, so the restore leaves its retention.ms alone.
	steps := recoveringATopic(t, "The restore set retention.ms=-1 on orders", "...of orders: cleanup.policy=compact",
		"retention.ms=-1", "retention.ms=...", "retention.ms  -1", "retention.ms ...")
	mirror, rest := cutBefore(t, steps, "config unset")
	o.follow(b, mirror...)
	o.follow(b, step{"kbroker config describe topic orders", "cleanup.policy compact"})
	o.follow(b, rest...)
	expect.Equal(t, "the topic's configs", configs(), before)
}

func TestProcedure_deleted_tiered_topic(t *testing.T) {
	if testing.Short() {
		t.Skip("the promotion waits for its quiet period")
	}
	t.Parallel()
	store := t.TempDir()
	b := proc.Start(t, append([]string{"--tiered-storage", store, "--set", "remote.log.manager.task.interval.ms=100",
		"--set", "log.retention.check.interval.ms=100"}, production...)...)
	o := newOperator(t, b)
	o.createOrders()
	o.run("kbroker config set topic orders remote.storage.enable=true local.retention.bytes=1")
	o.run("kbroker consume orders --group billing --count 1500 > /dev/null")
	awaitTiered := func() {
		testkit.Eventually(t, limit, func() error {
			return o.try(b, step{"kbroker topic describe orders", "0 1 1 1 0 4000 3000 3000 ..."})
		})
	}
	awaitTiered()
	o.backUp()
	o.run("kbroker topic delete orders")

	o.follow(b, recoveringATopic(t, "START  END", "START END LOCAL START REMOTE END", "0      4000", "0 4000 0 0")...)
	awaitTiered()
	o.expectRecords(topicRecords)
	o.follow(b, step{"kbroker tier check", "Tiered storage needs no decision."})
}

func TestProcedure_copy_with_a_client_keeps_the_partitions(t *testing.T) {
	t.Parallel()
	b := proc.Start(t, production...)
	o := newOperator(t, b)
	o.run("kbroker topic create orders --partitions 3")
	for partition := range 3 {
		record := fmt.Sprintf(`{"partition": %d, "key": "customer", "value": "v"}`, partition)
		o.run("echo '" + strings.Repeat(record, 5) + "' | kbroker produce orders --json --keep-partitions")
	}
	o.follow(b, procedure(t, "backup.md", "Taking a backup")...)
	o.run("kbroker topic delete orders")
	o.run("kbroker topic create orders --partitions 3")

	restore, _ := cutBefore(t, procedure(t, "backup.md", "Recovering a topic"), "topic describe")
	_, copyBack := cutBefore(t, procedure(t, "backup.md", "Copying records with a client"), "kbroker consume")
	o.follow(b, append(restore, copyBack[0])...)
	o.follow(b, step{"kbroker topic describe orders", "0 1 1 1 0 5 ...\n1 1 1 1 0 5 ...\n2 1 1 1 0 5 ..."})
}

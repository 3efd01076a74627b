package readme

import (
	"testing"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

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

	o.follow(b, procedure(t, "backup.md", "Recovering a topic")...)
	expect.Equal(t, "the topic's configs", configs(), before)
}

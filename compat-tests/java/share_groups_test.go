package java

import (
	"regexp"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// describedLag is a partition of topic s with its start offset and lag, as kafka-share-groups prints them.
var describedLag = regexp.MustCompile(`(?m)^g +s +\d +\d+ +\d+ *$`)

// TestCluster_SHARE_21_a_share_group_goes_on kills each broker in turn while kafka-verifiable-share-consumer reads: the
// leader of its partitions, its group's coordinator and the share coordinator are among them. It must get every record
// that kafka-verifiable-producer was told about.
func TestCluster_SHARE_21_a_share_group_goes_on(t *testing.T) {
	t.Parallel()
	c := startClusterTools(t, "kafka-topics", "kafka-configs", "kafka-share-groups", "kafka-verifiable-producer",
		"kafka-verifiable-share-consumer")
	c.tool(t, "kafka-topics", "--create", "--topic", "s", "--partitions", "3", "--replication-factor", "3")
	c.tool(t, "kafka-configs", "--alter", "--group", "g", "--add-config", "share.auto.offset.reset=earliest")
	consumer := startVerifiable(t, c.jvm, "kafka-verifiable-share-consumer", "--bootstrap-server", c.Addrs(), "--topic",
		"s", "--group-id", "g", "--verbose")
	producer := startVerifiable(t, c.jvm, "kafka-verifiable-producer", "--bootstrap-server", c.Addrs(), "--topic", "s",
		"--throughput", "200", "--acks", "-1", "--repeating-keys", "30") // so that all partitions get records
	const some = 100
	testkit.Await(t, clusterPatience, "the consumer begins", func() bool {
		return len(consumer.named("record_data")) >= some
	})
	for _, b := range c.Nodes {
		b.Kill()
		before := len(consumer.named("record_data"))
		testkit.Await(t, clusterPatience, "the consumer goes on while a broker is gone",
			func() bool { return len(consumer.named("record_data")) > before+some })
		b.Restart(t)
		if err := c.AwaitWell(t.Context(), clusterPatience); err != nil {
			t.Fatal(err)
		}
	}
	_ = producer.cmd.Process.Kill()
	<-producer.done
	acked := producer.named("producer_send_success")
	testkit.Await(t, clusterPatience, "the consumer gets all records", func() bool {
		got := map[string]bool{}
		for _, e := range consumer.named("record_data") {
			got[e.Value] = true
		}
		for _, e := range acked {
			if !got[e.Value] {
				return false
			}
		}
		return true
	})
	// The partitions have different leaders: the group's coordinator asks them for the lag.
	out := c.tool(t, "kafka-share-groups", "--describe", "--group", "g")
	if rows := describedLag.FindAllString(out, -1); len(rows) != 3 {
		t.Errorf("not every partition has a lag:\n%s", out)
	}
	t.Logf("%d records were acknowledged", len(acked))
}

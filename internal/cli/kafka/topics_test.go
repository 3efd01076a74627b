package kafka_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/kbrokertest"
)

// partitionCounts returns the topics as NAME:PARTITIONS.
func partitionCounts(t *testing.T, b *kbrokertest.Broker) string {
	t.Helper()
	var all []string
	for _, topic := range b.Topics(t) {
		all = append(all, fmt.Sprint(topic.Name, ":", len(topic.Partitions)))
	}
	return strings.Join(all, " ")
}

func TestTopics_an_empty_topic_selects_nothing(t *testing.T) {
	b := kbrokertest.Start(t, kbrokertest.Topic("orders", 1), kbrokertest.Topic("users", 1))
	for _, line := range []string{"kafka-topics --alter --partitions 2 --topic", "kafka-topics --describe --topic",
		"kafka-topics --delete --topic"} {
		expect.Equal(t, "output of "+line+" ''", runClient(t, b, "", line, "").succeeds(t), "")
		for _, blank := range []string{" ", "\t", `""`, ","} {
			runClient(t, b, "", line, blank).failsWith(t, "does not exist")
		}
		expect.Equal(t, "topics after "+line, partitionCounts(t, b), "orders:1 users:1")
	}
	expect.Equal(t, "list of ''", runClient(t, b, "", "kafka-topics --list --topic", "").succeeds(t), "\n")
	runClient(t, b, "", "kafka-get-offsets --topic", "").failsWith(t, "Could not match")
}

func TestTopics_an_absent_topic_selects_all_and_a_list_some(t *testing.T) {
	b := kbrokertest.Start(t, kbrokertest.Topic("orders", 1), kbrokertest.Topic("users", 1))
	for line, want := range map[string]string{
		"kafka-topics --list --exclude-internal":                             "orders\nusers\n",
		"kafka-get-offsets --exclude-internal-topics":                        "orders:0:0\nusers:0:0\n",
		"kafka-get-offsets --exclude-internal-topics --topic-partitions :0-": "orders:0:0\nusers:0:0\n",
	} {
		expect.Equal(t, "output of "+line, runClient(t, b, "", line).succeeds(t), want)
	}
	runClient(t, b, "", "kafka-topics --delete --topic", "'orders, missing'").succeeds(t)
	expect.Equal(t, "topics", partitionCounts(t, b), "users:1")
}

func TestTopics_an_ID_never_selects_a_topic_for_a_change(t *testing.T) {
	b := kbrokertest.Start(t, kbrokertest.Topic("orders", 1), kbrokertest.Topic("users", 1))
	ofOrders := " --topic-id " + b.Topics(t)[0].ID
	runClient(t, b, "", "kafka-topics --delete --topic users"+ofOrders).failsWith(t, "does not exist")
	expect.Equal(t, "topics", partitionCounts(t, b), "orders:1 users:1")

	runClient(t, b, "", "kafka-topics --delete --topic orders"+ofOrders).succeeds(t)
	expect.Equal(t, "topics if the name and the ID agree", partitionCounts(t, b), "users:1")
}

func TestTools_reject_a_number_that_would_wrap_around(t *testing.T) {
	b := kbrokertest.Start(t, kbrokertest.Topic("orders", 1))
	for _, line := range []string{"kafka-topics --create --topic new --partitions", "kafka-cluster unregister --id",
		"kafka-topics --alter --topic orders --partitions"} {
		runClient(t, b, "", line, "4294967299").failsWith(t, "Cannot parse argument")
	}
	expect.Equal(t, "topics", partitionCounts(t, b), "orders:1")
}

func TestStreamsReset_empty_internal_topics_select_nothing(t *testing.T) {
	b := kbrokertest.Start(t, kbrokertest.Topic("app-a-changelog", 1), kbrokertest.Topic("app-b-changelog", 1))
	const reset = "kafka-streams-application-reset --application-id app"
	for _, empty := range []string{"", " ", ","} {
		runClient(t, b, "", reset+" --internal-topics", empty).failsWith(t, "Invalid topic specified")
	}
	expect.Equal(t, "topics", partitionCounts(t, b), "app-a-changelog:1 app-b-changelog:1")

	runClient(t, b, "", reset+" --internal-topics app-a-changelog").succeeds(t)
	expect.Equal(t, "topics after one was named", partitionCounts(t, b), "app-b-changelog:1")
	runClient(t, b, "", reset).succeeds(t)
	expect.Equal(t, "topics without the option", partitionCounts(t, b), "")
	expect.Equal(t, "exit code with empty input topics", runClient(t, b, "", reset+" --input-topics", "").code, 1)
}

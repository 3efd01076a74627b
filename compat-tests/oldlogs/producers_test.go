package oldlogs

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// forEachProducer runs a test for each client, on a log of its own.
func forEachProducer(t *testing.T, s *site, clients []*client, h history) {
	for _, c := range clients {
		if c.consumesOnly || c.ignoresTransactions {
			continue
		}
		t.Run(c.name, func(t *testing.T) {
			l := newLog(t, s, []*client{c}, h)
			l.produceWithClients("")
			l.produceWithClients("again")
		})
	}
}

// The new replica sees the producer's first batch, but not its last.
func TestIdleProducer_continues_on_a_replica_that_missed_its_last_batch(t *testing.T) {
	nightly(t)
	clients, s := startClients(t), startSite(t, 3)
	run := func(l *topicLog, _ *writer) {
		l.produceWithClients("a")
		l.produceWithClients("b")
		l.plain.commit(batch("b"))
		l.expireProducers()
		l.compact(l.roll("active"))
		l.moveTo(1)
	}
	forEachProducer(t, s, clients, history{name: "idle-producer", configs: compacting, mode: idempotent, run: run})
}

// expireProducers lowers producer.id.expiration.ms until the leader has evicted all producers. With the default back,
// another replica can't pass a test by evicting them too. That is stricter than a constant setting, and fails on Kafka.
func (l *topicLog) expireProducers() {
	set := func(millis string) {
		change := []kadm.AlterConfig{{Name: "producer.id.expiration.ms", Value: &millis}}
		testkit.Check(l.t, testkit.Must(l.admin.AlterBrokerConfigs(l.t.Context(), change))[0].Err)
	}
	set("1")
	testkit.Await(l.t, timeout, "the expiry of the producers", func() bool {
		described := testkit.Must(l.admin.DescribeProducers(l.t.Context(), kadm.TopicsSet{l.topic: {0: {}}}))
		partition := described[l.topic].Partitions[0]
		return partition.Err == nil && len(partition.ActiveProducers) == 0
	})
	set("86400000")
}

func TestTransactionalProducer_continues_on_a_replica_that_has_only_its_marker(t *testing.T) {
	nightly(t)
	clients, s := startClients(t), startSite(t, 3)
	run := func(l *topicLog, _ *writer) {
		l.produceWithClients("a")
		l.deleteRecords(l.lastOffset() + 1)
		l.moveTo(1)
	}
	forEachProducer(t, s, clients, history{name: "only-a-marker", configs: deleting, mode: transactional, run: run})
}

package oldlogs

import (
	"fmt"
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

// The new replica sees the producer's first batch, but not its last. It never checks for expired producers, so it can't
// pass the test by evicting this one too.
func TestIdleProducer_continues_on_a_replica_that_missed_its_last_batch(t *testing.T) {
	nightly(t)
	skipOnKafka(t)
	clients, s := startClients(t), newSite()
	s.startCluster(t, [][]string{nil, {"producer.id.expiration.check.interval.ms=86400000"}, nil})
	run := func(l *topicLog, _ *writer) {
		l.setProducerExpiry("86400000")
		l.produceWithClients("a")
		l.produceWithClients("b")
		l.plain.commit(batch("b"))

		l.setProducerExpiry("1")
		l.awaitProducers(0)
		l.compact(l.roll("active"))
		l.moveTo(1)
		l.awaitProducers(1)
	}
	forEachProducer(t, s, clients, history{name: "idle-producer", configs: compacting, mode: idempotent, run: run})
}

func (l *topicLog) setProducerExpiry(millis string) {
	change := []kadm.AlterConfig{{Name: "producer.id.expiration.ms", Value: &millis}}
	testkit.Check(l.t, testkit.Must(l.admin.AlterBrokerConfigs(l.t.Context(), change))[0].Err)
}

// awaitProducers waits until the leader has the state of exactly n producers.
func (l *topicLog) awaitProducers(n int) {
	testkit.Await(l.t, timeout, fmt.Sprint(n, " producers on the leader"), func() bool {
		described := testkit.Must(l.admin.DescribeProducers(l.t.Context(), kadm.TopicsSet{l.topic: {0: {}}}))
		partition := described[l.topic].Partitions[0]
		return partition.Err == nil && len(partition.ActiveProducers) == n
	})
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

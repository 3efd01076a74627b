package brokers

import (
	"fmt"
	"slices"

	"github.com/kbroker/kbroker/internal/sim/clients"
	"github.com/kbroker/kbroker/internal/sim/events"
	"github.com/kbroker/kbroker/internal/sim/history"
)

// spawnSwarmClients starts the clients of Config.Swarm. All of them work until the faults end.
func (w *world) spawnSwarmClients() {
	s, log := w.cfg.swarm, w.partitions(topicName)
	w.Keys = oneOf(w.Rand, 2, 12, 50, 300)
	w.Pipelining = true
	w.MayRejectSequence = w.mayRejectSequence

	for i := range 3 + w.Rand.IntN(4) {
		maxPause := oneOf[int64](w.Rand, 4, 12, 20) * events.Second
		if i == 0 {
			maxPause = events.Second
		}
		w.Spawn(fmt.Sprintf("producer-%d", i), func(t *clients.Task) { clients.BurstProducer(t, log, maxPause) })
	}
	if s.acksOne {
		w.Spawn("producer with acks=1", func(t *clients.Task) { clients.LeaderAckProducer(t, log) })
	}
	if s.deleteRecords {
		maxPause := oneOf[int64](w.Rand, 2, 4, 8, 20) * events.Second
		w.Spawn("deleter", func(t *clients.Task) { clients.Deleter(t, log, maxPause) })
	}
	if w.hasTable() {
		w.writeKeys(table)
	}
	if s.tableTransaction {
		w.spawnTableJob(0)
	}
	if s.transactions {
		w.spawnTransactionalProducers()
	}
	if s.jobs {
		w.spawnJobs()
	}
	if s.copiers {
		w.spawnCopiers()
	}
	if s.healthyClients {
		w.spawnHealthyClients(2)
	}
	w.spawnObservers()
}

func (w *world) spawnTransactionalProducers() {
	to := w.partitions(topicName, temporaryName)
	for i := range 1 + w.Rand.IntN(4) {
		id, v2 := fmt.Sprintf("txn-%d", i), w.Chance(0.5)
		habits := clients.Habits{
			MaxBatches: oneOf(w.Rand, 1, 1, 4, 7),
			Commit:     oneOf(w.Rand, 0.5, 0.9),
			Restart:    oneOf(w.Rand, 0, 0.3, 0.8),
			MaxPause:   oneOf[int64](w.Rand, 1, 3, 12) * events.Second,
		}
		for instance := range oneOf(w.Rand, 1, 1, 2) {
			w.Spawn(fmt.Sprintf("%s%c", id, 'a'+instance), func(t *clients.Task) {
				habits.TransactionalProducer(t, id, v2, w.txnTimeoutMillis, to)
			})
		}
	}
}

const jobPrefix = "txn-job-"

// spawnJobs keeps starting producers that stop after their first commit. No later request of theirs ends a
// transaction that a partition still has open, or refreshes their state.
func (w *world) spawnJobs() {
	if w.Healing {
		return
	}
	id, v2 := fmt.Sprint(jobPrefix, len(w.Tasks)), w.Chance(0.4)
	habits := clients.Habits{MaxBatches: oneOf(w.Rand, 1, 1, 3), Commit: 0.6, Restart: 0.7, CommitsOnce: true,
		Linger: 500 * events.Millisecond}
	w.Spawn(id, func(t *clients.Task) {
		habits.TransactionalProducer(t, id, v2, w.txnTimeoutMillis, w.partitions(topicName, temporaryName))
	})
	w.After(w.Rand.Int64N(events.Second), "job", w.spawnJobs)
}

// spawnTableJob commits one transaction to the table. It lingers, so that a fetch response can end within it.
func (w *world) spawnTableJob(number int) *clients.Task {
	id, v2 := fmt.Sprint(jobPrefix, table.Topic, number), w.Chance(0.5)
	habits := clients.Habits{MaxBatches: 3, Commit: 1, CommitsOnce: true, Linger: events.Second}
	return w.Spawn(id, func(t *clients.Task) {
		habits.TransactionalProducer(t, id, v2, w.txnTimeoutMillis, w.partitions(table.Topic))
	})
}

// spawnCopiers starts a group that copies the log. Each member draws its group protocol and transaction version.
func (w *world) spawnCopiers() {
	for i := range 2 {
		run, v2 := oneOf(w.Rand, clients.Copier, clients.ConsumerProtocolCopier), w.Chance(0.5)
		w.Spawn(fmt.Sprintf("copier-%d", i), func(t *clients.Task) {
			run(t, copyGroup, w.topics[0], w.partitions(copyName), v2, w.txnTimeoutMillis)
		})
	}
}

// expectCopies tells the history which records the group must have copied.
func (w *world) expectCopies() {
	log := w.partitions(topicName)
	copied := history.Copy{From: names(log), To: names(w.partitions(copyName)), Value: clients.Original}
	if w.cfg.Compaction || w.cfg.trims() || len(w.losses) > 0 {
		copied.Required = func(r history.Read) bool {
			tp := log[slices.Index(copied.From, r.Partition)]
			return r.Offset >= w.Expired[tp]
		}
	}
	w.History.Copies = []history.Copy{copied}
}

package txncoord

import "github.com/kbroker/kbroker/internal/coord"

// Description is the current state of a transactional ID.
type Description struct {
	ID            string
	Producer      Producer
	State         State
	TimeoutMillis int32
	// StartMillis is the start time of the transaction in Unix milliseconds, or -1 if the ID never had one.
	StartMillis int64
	Partitions  []TopicPartition // sorted; must not be modified
	// Version is the transaction version with which the last transaction was ended, or interbroker.UnknownTxnVersion.
	Version int16
}

// describe returns the current state of a transactional ID, or false if the shard doesn't have the ID.
func (s *Shard) describe(id string) (Description, bool) {
	t := s.transactions[id]
	if t == nil {
		return Description{}, false
	}
	return Description{ID: id, Producer: t.producer(), State: t.state, TimeoutMillis: t.timeoutMillis,
		StartMillis: t.startWall, Partitions: t.partitions, Version: t.version}, true
}

// List returns all transactional IDs, sorted.
func (s *Shard) List() []Description {
	list := make([]Description, 0, len(s.transactions))
	for _, id := range s.ids() {
		d, _ := s.describe(id)
		list = append(list, d)
	}
	return list
}

// NumIDs returns how many transactional IDs the loaded shards on this broker have.
func (s *Service) NumIDs() (n int) {
	for _, partition := range s.runtime.Partitions() {
		_ = s.runtime.DoLoaded(partition, func(m *Shard, _ *coord.Output) { n += len(m.transactions) })
	}
	return n
}

// Stats counts the transactional IDs of a shard.
type Stats struct {
	IDs map[State]int
	// Open counts the IDs whose transaction is ongoing or being completed.
	Open int
	// OldestStartMillis is the start time of the oldest of those transactions, in Unix milliseconds.
	OldestStartMillis int64
}

// stats counts the shard's transactional IDs.
func (s *Shard) stats() Stats {
	stats := Stats{IDs: map[State]int{}}
	for _, t := range s.transactions {
		stats.IDs[t.state]++
		if t.idle() {
			continue
		}
		if stats.Open == 0 || t.startWall < stats.OldestStartMillis {
			stats.OldestStartMillis = t.startWall
		}
		stats.Open++
	}
	return stats
}

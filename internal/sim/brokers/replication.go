package brokers

import "math/rand/v2"

// Replication has the replication factor and min.insync.replicas of a run's topics.
type Replication struct{ Replicas, MinISR int }

const (
	maxReplicas = 5
	// replicationStream is the generator's stream for the choice of a Replication. It isn't the run's, so that a seed
	// gives the same run whether its Replication is drawn or configured.
	replicationStream = 0x15a
	// usualShare is the share of the runs that have the usual replication, in addition to those that draw it.
	usualShare = 0.2
)

// usualReplication is that of most production clusters.
func usualReplication() Replication { return Replication{Replicas: 3, MinISR: 2} }

// replication returns Config.Replication, or else draws one from the seed that suits the run's faults.
func (c Config) replication() Replication {
	if c.Replication != (Replication{}) {
		return c.Replication
	}
	random := rand.New(rand.NewPCG(c.Seed, replicationStream))
	if random.Float64() < usualShare {
		return usualReplication()
	}
	for {
		r := Replication{Replicas: 1 + random.IntN(maxReplicas)}
		r.MinISR = 1 + random.IntN(r.Replicas)
		if c.allows(r) {
			return r
		}
	}
}

// allows reports whether a cluster with the given replication must pass the run's checks.
func (c Config) allows(r Replication) bool {
	switch {
	case c.Topology.fixed() && r.Replicas > c.Topology.Brokers:
		return false
	case c.damagesStorage():
		return r.survivesDiskLoss()
	case c.Incident != "":
		return r.survivesRackLoss()
	}
	return true
}

// survivesDiskLoss reports whether every committed record is on more than one disk.
func (r Replication) survivesDiskLoss() bool { return r.MinISR > 1 }

// survivesRackLoss reports whether a partition can commit records without the rack that has most of its replicas.
func (r Replication) survivesRackLoss() bool {
	inOneRack := (r.Replicas + numRacks - 1) / numRacks
	return r.Replicas-inOneRack >= r.MinISR
}

// reduced returns the number of replicas after an operator has removed one. It may be below MinISR, but never changes
// what survivesDiskLoss promises.
func (r Replication) reduced() int {
	if r.survivesDiskLoss() {
		return max(r.Replicas-1, 2)
	}
	return max(r.Replicas-1, 1)
}

package brokers

// Every even seed of the swarm is lossless: it draws no fault that can destroy an acknowledged record. It keeps
// retention, compaction, deletions and acks=1. Each excuse for a loss rests on one of the grounds below. A lossless run
// fails as soon as it has any of them, so none of those excuses can hide a bug there.

// allowsLosses reports whether the swarm may draw faults that destroy acknowledged records.
func (c Config) allowsLosses() bool { return c.Seed%2 == 1 }

func (c Config) isLossless() bool { return c.Swarm && !c.allowsLosses() }

// checkLossless checks that a lossless run has nothing that could excuse a loss.
func (w *world) checkLossless() {
	if !w.cfg.isLossless() || len(w.Violations) > 0 {
		return
	}
	if ground := w.groundForLoss(); ground != "" {
		w.Broken("Lossless", "no fault of this run destroys records, but the checks know of %s", ground)
	}
}

// groundForLoss names something on which an excuse for a loss could rest, or returns "".
func (w *world) groundForLoss() string {
	h := &w.History
	switch {
	case w.damaged != nil || w.stats.Damages > 0 || len(w.marksWithHoles) > 0:
		return "damaged storage"
	case len(w.losses) > 0 || len(h.Truncations) > 0 || w.stats.UncleanElections > 0:
		return "an unclean election"
	case w.stats.Blackouts > 0 || len(h.MarkerLost) > 0:
		return "a lost marker"
	case w.removed.End > 0 || w.stats.CleanUps > 0 || len(h.Lost) > 0 || h.Lossy:
		return "records that all replicas have lost"
	case len(w.givenUp) > 0 || len(w.unreplicated) > 0 || len(w.WithLoss) > 0:
		return "offsets that a leader has given up"
	case w.stats.SourceRollbacks > 0:
		return "a rollback of the mirror's source"
	}
	return ""
}

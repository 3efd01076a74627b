package brokers

// plantedBug is a change of the product's code that the swarm must find.
type plantedBug struct {
	name string
	// file is relative to the module. anchor must occur in it exactly once, and is replaced by planted. In that, ANCHOR
	// stands for the anchor, and PLANTED for the condition that this bug is switched on.
	file, anchor, planted string
	// needs selects the seeds that have the features for it. If it is nil, all have.
	needs func(Config) bool
	// shows are the invariants of which it breaks at least one.
	shows []string
	// short includes it in runs with -short. Most of its seeds must find it, and it must not be in package storage, on
	// which too much depends to compile it again.
	short bool
}

func isReplicated(c Config) bool { return c.replication().Replicas > 1 }

func electsAutomatically(c Config) bool { return c.swarm.automaticElections && isReplicated(c) }

func hasMirror(c Config) bool { return c.swarm.mirror }

func plantedBugs() []plantedBug {
	return []plantedBug{
		{
			name: "a stale replica is elected while an in-sync one is running",
			file: "cluster/metadata/election_rules.go", anchor: "func (e *election) decide() choice {",
			planted: `ANCHOR
				stale := firstID(e.next.Replicas, func(id int32) bool { return e.present(e.next, id) && !e.old.Electable(id) })
				if PLANTED && e.unclean && stale != noBroker && !e.mayLead(e.next, e.old.Leader) {
					return choice{leader: stale, unclean: true}
				}`,
			needs: electsAutomatically, shows: []string{"Needless loss"}, short: true,
		},
		{
			name:   "the shortest log wins an unclean election",
			file:   "cluster/metadata/election_rules.go",
			anchor: "return choice{leader: e.mostComplete(logs).broker, unclean: true}",
			planted: `if PLANTED {
					return choice{leader: slices.MinFunc(logs, e.compareCompleteness).broker, unclean: true}
				}
				ANCHOR`,
			needs: func(c Config) bool {
				return c.swarm.uncleanElections && c.replication().Replicas > c.replication().MinISR+1
			},
			shows: []string{"Needless loss"},
		},
		{
			name: "every topic allows unclean elections",
			file: "cluster/metadata/election_rules.go", anchor: "e.kind == electAny && e.unclean",
			planted: "e.kind == electAny && (e.unclean || PLANTED)",
			needs:   func(c Config) bool { return c.swarm.uncleanElections && !c.swarm.automaticElections },
			shows:   []string{"Needless loss"},
		},
		{
			name: "the controller ignores a conflict",
			file: "cluster/metadata/log_reports.go", anchor: "return r.Conflict", planted: "ANCHOR && !PLANTED",
			needs: Config.damagesStorage, shows: []string{"Progress"},
		},
		{
			name: "a leader commits without one of its in-sync followers",
			file: "cluster/replica/leader.go", anchor: "m.end < lowest && l.waitsFor(m)",
			planted: "ANCHOR && !(PLANTED && i == 0)",
			needs:   isReplicated, shows: []string{"In sync"}, short: true,
		},
		{
			name: "a leader commits with too few replicas in sync",
			file: "cluster/replica/leader.go", anchor: "return l.isrSize < l.minISR", planted: "ANCHOR && !PLANTED",
			needs: func(c Config) bool { return c.replication().MinISR > 1 }, shows: []string{"In sync"}, short: true,
		},
		{
			name: "a follower joins the ISR without all committed records",
			file: "cluster/replica/isr_proposal.go", anchor: "return hasCommittedRecords && l.fitForISR(m)",
			planted: "ANCHOR || PLANTED && m.end >= 0 && m.eligible",
			needs:   isReplicated, shows: []string{"In sync"}, short: true,
		},
		{
			name: "a follower removes committed records without resigning",
			file: "cluster/replica/resignation.go", anchor: "!s.info.Electable(p.host.NodeID)", planted: "ANCHOR || PLANTED",
			needs: func(c Config) bool { return c.damagesStorage() && !c.Compaction }, shows: []string{"Kept"},
		},
		{
			name: "a follower keeps no copy of the committed records that it cuts",
			file: "cluster/replica/partition_truncation.go", anchor: "keepCopy && p.host.KeepTruncated != nil",
			planted: "ANCHOR && !PLANTED",
			needs:   func(c Config) bool { return c.swarm.uncleanElections && !c.Compaction }, shows: []string{"Copy kept"},
		},
		{
			name: "a follower cuts committed records without an unclean election, instead of reporting a conflict",
			file: "cluster/replica/truncation_guard.go", anchor: "!g.uncleanElectionSince(s, l.EpochOf(highWatermark-1))",
			planted: "ANCHOR && !PLANTED",
			needs:   func(c Config) bool { return c.damagesStorage() && !c.Compaction }, shows: []string{"Conflict"},
		},
		{
			name: "a compacted follower goes back to its first gap after any election",
			file: "cluster/replica/partition_truncation.go", anchor: "p.guard.cutByUncleanElection(s, l, to)",
			planted: "ANCHOR || PLANTED",
			needs:   func(c Config) bool { return c.damagesStorage() && c.Compaction }, shows: []string{"Kept"},
		},
		{
			name: "the scrubber repairs from no other replica",
			file: "cluster/scrub/repair.go", anchor: "err := attempt.Run(ctx)",
			planted: `if PLANTED {
					attempt.Sources = nil
				}
				ANCHOR`,
			needs: func(c Config) bool { return len(c.Damage) > 3 }, shows: []string{"Lost write", "Progress"}, short: true,
		},
		{
			name: "compaction removes tombstones and markers before their horizon",
			file: "storage/clean_filter.go", anchor: "horizon <= f.now", planted: "(ANCHOR || PLANTED)",
			needs: func(c Config) bool { return c.Compaction }, shows: []string{"Compaction"},
		},
		{
			name: "compaction removes the latest record of a key",
			file: "storage/clean_filter.go", anchor: "f.keys.latest(f.hashes[i]) > offset",
			planted: "ANCHOR || PLANTED && offset%50 == 0",
			needs:   func(c Config) bool { return c.Compaction }, shows: []string{"Compaction"},
		},
		{
			name: "a follower keeps its records when its mirror is copied again",
			file: "cluster/replica/partition_rewind.go", anchor: "!r.NamesRewind", planted: "ANCHOR || PLANTED",
			needs: func(c Config) bool { return hasMirror(c) && isReplicated(c) }, shows: []string{"Mirror"},
		},
		{
			name: "a compacted mirror isn't marked as unverified when its source is rolled back",
			file: "cluster/replica/partition_mirror.go", anchor: "l.CompactedFor(offset)", planted: "ANCHOR && !PLANTED",
			needs: func(c Config) bool { return hasMirror(c) && c.allowsLosses() }, shows: []string{"Mirror"},
		},
		{
			name: "a follower that has no space to catch up compacts its uncommitted records",
			file: "cluster/replica/partition_follower.go", anchor: "if appendErr != nil && !lacksSpace(appendErr) {",
			planted: `if PLANTED && appendErr != nil {
					f.HighWatermark = l.LogEndOffset()
				}
				ANCHOR`,
			needs: func(c Config) bool { return c.swarm.tightSpace && c.Compaction && isReplicated(c) },
			shows: []string{"Compaction", "In sync", "One value"},
		},
		{
			name: "a deletion doesn't derive the producer snapshot that an early roll has dropped",
			file: "storage/start_snapshot.go", anchor: "hasProducers && !l.readSnapshotInto(state, base, now)",
			planted: "ANCHOR && !PLANTED",
			needs:   func(c Config) bool { return c.swarm.tightSpace && c.trims() && c.isLossless() },
			shows:   []string{"Producer state", "Duplicate", "Producer fence"},
		},
		{
			name: "a log accepts any sequence number",
			file: "storage/producer_checks.go", anchor: "if isNextSequence(last.lastSequence, h.BaseSequence)",
			planted: "ANCHOR || PLANTED", shows: []string{"Producer fence"},
		},
	}
}

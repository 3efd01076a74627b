package brokers

import (
	"cmp"
	"slices"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/sim/clients"
	"github.com/kbroker/kbroker/internal/sim/events"
	"github.com/kbroker/kbroker/storage"
)

// This file has a minority of nodes that stays broken after the other faults have ended. Healing everything at once
// would hide a partition that waits for a broker which it doesn't need.

// breakage is the way in which a node stays broken.
type breakage string

const (
	notBroken breakage = ""
	down      breakage = "down"
	isolated  breakage = "isolated"
	hanging   breakage = "with a hanging disk"
)

const (
	// progressWithin is how long a partition may stall while it has all that it needs. It allows for the longest
	// replica.lag.time.max.ms and the longest broker session.
	progressWithin = 60 * events.Second
	// forever is longer than any run.
	forever = 3600 * events.Second
)

func (w *world) breakMinority() {
	for range (w.wantedVoters() - 1) / 2 {
		n := oneOf(w.Rand, w.nodes...)
		if n.broken != notBroken {
			continue
		}
		how := oneOf(w.Rand, down, isolated, hanging)
		switch {
		case how == hanging:
			w.hangDisk(n, forever)
		case how == down && n.life != nil:
			n.life.Die(false)
			n.life.onExit()
		}
		n.broken = how
		w.Note("-- node %d stays %s", n.id, how)
	}
}

// outlastMinority checks that the partitions progress without the broken nodes, and then repairs those.
func (w *world) outlastMinority() {
	probes := map[storage.TopicPartition]*clients.Task{}
	for _, tp := range w.partitions(topicName) {
		probes[tp] = w.startProducer(tp)
	}

	stalledSince := map[storage.TopicPartition]int64{}
	for waiting := true; waiting; {
		w.runUntil(w.Now + events.Second)
		waiting = false
		for _, tp := range w.partitions() {
			written := probes[tp] == nil || probes[tp].Done
			if !w.mustProgress(tp) || (written && w.hasCommittedAll(tp)) {
				delete(stalledSince, tp)
				continue
			}
			stalledSince[tp] = cmp.Or(stalledSince[tp], w.Now)
			waiting = w.Now-stalledSince[tp] < progressWithin
			if !waiting {
				w.Broken("Available", "%v makes no progress while a minority is broken: %+v", tp, *w.newestInfo(tp))
				w.describe()
				break
			}
		}
		waiting = waiting && w.Now < w.length+2*progressWithin
	}

	w.Note("-- the minority is repaired")
	w.stats.BrokenMinorities++
	for _, n := range w.nodes {
		if n.broken == down {
			w.After(0, "start", n.start)
		}
		n.broken, n.disk = notBroken, disk{}
	}
}

// countHealthy returns how many of the nodes are neither broken nor damaged.
func (w *world) countHealthy(ids ...int32) (healthy int) {
	for _, id := range ids {
		if n := w.nodes[id-1]; n.broken == notBroken && n != w.damaged {
			healthy++
		}
	}
	return healthy
}

// mustProgress reports whether the quorum is healthy, and a partition has an electable leader and min.insync.replicas
// healthy replicas.
func (w *world) mustProgress(tp storage.TopicPartition) bool {
	for _, n := range w.present() {
		if voters := n.quorum.Voters; 2*w.countHealthy(voters...) <= len(voters) {
			return false
		}
	}
	info := w.newestInfo(tp)
	if info == nil || w.awaitsOperator(tp) {
		return false
	}

	healthy := w.countHealthy(info.Replicas...)
	hasEligible := w.countHealthy(info.ISR...)+w.countHealthy(info.ELR...) > 0
	candidates := slices.Concat(info.ISR, info.ELR, info.LastKnownELR)
	onlyInSyncRuns := len(candidates) == 1 && w.countHealthy(candidates...) == 1
	electable := hasEligible || onlyInSyncRuns || healthy == len(info.Replicas)
	return electable && healthy >= info.EffectiveMinISR(w.replication.MinISR)
}

// hasCommittedAll reports whether a partition has a leader that accepts records, and has committed its whole log.
func (w *world) hasCommittedAll(tp storage.TopicPartition) bool {
	info := w.newestInfo(tp)
	if info.Leader < 0 || w.nodes[info.Leader-1].broken != notBroken {
		return false
	}
	r := w.replicaOn(info.Leader, tp)
	serves := r != nil && r.log() != nil && r.p.Serving() == nil
	return serves && w.hasMinISR(info) && r.p.HighWatermark() == r.p.LogEndOffset()
}

func (w *world) hasMinISR(info *metadata.PartitionInfo) bool {
	return len(info.ISR) >= info.EffectiveMinISR(w.replication.MinISR)
}

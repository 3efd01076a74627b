package brokers

import (
	"maps"
	"slices"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/storage"
)

// An unclean election excuses lost records, so this file doesn't take the controller's word for one. It compares each
// with the requests that the simulation has made, and with the processes and logs that it can see.

// checkElection checks an unclean election that lies between two images, and permits its loss if that was asked for.
func (w *world) checkElection(tp storage.TopicPartition, before, img *metadata.Image) {
	t, old := img.Topic(tp.Topic), before.Partition(tp.Topic, tp.Partition)
	if t == nil || old == nil {
		return
	}
	epoch := img.UncleanEpoch(t.ID, tp.Partition)
	if epoch <= before.UncleanEpoch(t.ID, tp.Partition) {
		return
	}

	// A comparison of logs is also unclean if it overrules a conflict, but that must not cost a record.
	permitted := w.permitsUncleanElection(tp)
	if !permitted && w.stats.Damages == 0 {
		w.Broken("Needless loss", "%v has an unclean election in epoch %d, which nobody has allowed", tp, epoch)
	}
	w.checkUncleanWasNeeded(tp, old, img)
	w.checkMostCompleteWon(tp, old, img)
	if permitted && tp != lossy {
		w.permitLoss(tp, epoch)
	}
}

// permitsUncleanElection reports whether a partition's config, an operator or a blackout allows it to lose records.
func (w *world) permitsUncleanElection(tp storage.TopicPartition) bool {
	if w.stats.Blackouts > 0 { // a longer log may return after the election
		return tp.Topic == topicName
	}
	wasRequested := func(n *node) bool { return slices.Contains(n.uncleanRequests, tp) }
	return w.electsAutomatically(tp.Topic) || slices.ContainsFunc(w.nodes, wasRequested)
}

// electsAutomatically reports whether a topic has unclean.leader.election.enable.
func (w *world) electsAutomatically(topic string) bool {
	return w.cfg.swarm.automaticElections && w.allowsUncleanElections(topic)
}

// allowsUncleanElections reports whether the run may give up a topic's in-sync replicas.
func (w *world) allowsUncleanElections(topic string) bool {
	return w.cfg.swarm.uncleanElections && (topic == topicName || topic == table.Topic)
}

// passedOver returns a broker's replica if that is sound and could have been elected, but wasn't.
func (w *world) passedOver(id int32, tp storage.TopicPartition, img *metadata.Image) *hostedReplica {
	next, r := img.Partition(tp.Topic, tp.Partition), w.registeredReplica(img, id, tp)
	usable := slices.Contains(next.Replicas, id) && !slices.Contains(next.Offline, id)
	if r == nil || !usable || !img.Broker(id).Active() || id == next.Leader {
		return nil
	}
	return r
}

// checkUncleanWasNeeded checks that an unclean election has passed over no running member of the ISR or the ELR.
func (w *world) checkUncleanWasNeeded(tp storage.TopicPartition, old *metadata.PartitionInfo, img *metadata.Image) {
	for _, id := range slices.Concat(old.ISR, old.ELR) {
		if w.passedOver(id, tp, img) != nil {
			w.Broken("Needless loss", "%v elects node %d uncleanly, although node %d is running (ISR %v, ELR %v)", tp,
				img.Partition(tp.Topic, tp.Partition).Leader, id, old.ISR, old.ELR)
		}
	}
}

// checkMostCompleteWon checks that no running replica had the winner's records and more committed ones.
func (w *world) checkMostCompleteWon(tp storage.TopicPartition, old *metadata.PartitionInfo, img *metadata.Image) {
	next := img.Partition(tp.Topic, tp.Partition)
	if next.Leader < 0 {
		return
	}
	l, winner := w.nodes[next.Leader-1].life, w.replicaOn(next.Leader, tp)
	// A winner that has restarted since its report may have lost records meanwhile.
	if winner == nil || !l.isUndamaged(winner) || l.ownEpoch != img.Broker(next.Leader).Epoch {
		return
	}

	for _, id := range next.Replicas {
		rival := w.passedOver(id, tp, img)
		if rival == nil || !w.mustBeCompared(rival, old.LeaderEpoch) {
			continue
		}
		if more, found := w.committedBeyond(rival, winner); found {
			w.Broken("Needless loss", "%v elects node %d, which ends at %d, although node %d also has the committed %v", tp,
				next.Leader, winner.p.LogEndOffset(), id, more)
		}
	}
}

// mustBeCompared reports whether an election after a leader epoch had to consider a running replica's log. An
// operator's request doesn't wait for a report that has yet to reach the controller.
func (w *world) mustBeCompared(r *hostedReplica, leaderEpoch int32) bool {
	latestTerm := slices.Max(slices.Collect(maps.Keys(w.controllers)))
	return w.electsAutomatically(r.tp.Topic) || r.reported == deliveredReport{leaderEpoch, latestTerm}
}

// committedBeyond returns a committed record that a replica has behind another's log, if that log is a prefix of its
// own.
func (w *world) committedBeyond(r, other *hostedReplica) (more record, found bool) {
	log, end := r.log(), other.p.LogEndOffset()
	hasRecords := other.log().LogStartOffset() < end
	if hasRecords && log.EpochOf(end-1) != other.log().EpochOf(end-1) {
		return record{}, false
	}
	behind, _ := readStored(log, max(end, log.LogStartOffset()), log.LogEndOffset())
	for _, stored := range behind {
		if stored.offset >= end && w.committed[r.key][stored.offset] == stored.record {
			return stored.record, true
		}
	}
	return record{}, false
}

// checkUncompared checks an election without a comparison of logs, which excuses warnings and stray directories. The
// only electable replica must have restarted. Only a lost disk can end another one's claim in the same change.
func (w *world) checkUncompared(tp storage.TopicPartition, before, img *metadata.Image) {
	t, old := img.Topic(tp.Topic), before.Partition(tp.Topic, tp.Partition)
	if t == nil || old == nil {
		return
	}
	if img.UncomparedEpochs(t.ID, tp.Partition).Before <= before.UncomparedEpochs(t.ID, tp.Partition).Before {
		return
	}

	electable := slices.DeleteFunc(slices.Clone(t.Partitions[tp.Partition].Replicas),
		func(id int32) bool { return !old.Electable(id) })
	hasRestarted := func(id int32) bool { return w.nodes[id-1].lives > 1 }
	wasAlone := len(electable) == 1 || w.stats.Damages+w.stats.Replacements > 0
	if !wasAlone || !slices.ContainsFunc(electable, hasRestarted) {
		w.Broken("No false alarm", "%v elects a leader without a comparison, although %v could be elected", tp, electable)
	}
}

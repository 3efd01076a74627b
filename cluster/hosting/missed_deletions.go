package hosting

import (
	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/storage"
)

// ReplayDeletion is called for each topic deletion that the broker replays while it catches up with the metadata log
// (quorum.MemberConfig.ReplayDeletion). Only the deletion's record counts as evidence. If the broker gets a snapshot
// instead, the topic's directories become strays.
func (r *Replicas) ReplayDeletion(topic metadata.TopicID) {
	if r.missedDeletions == nil {
		r.missedDeletions = map[storage.TopicID]bool{}
		for _, stored := range r.cfg.Manager.Existing() {
			r.missedDeletions[stored.TopicID] = false
		}
	}
	if _, stored := r.missedDeletions[topic]; stored {
		r.missedDeletions[topic] = true
	}
}

// applyMissedDeletions deletes the logs of those topics. It runs before any partition is created.
func (r *Replicas) applyMissedDeletions(img *metadata.Image) {
	if r.missedDeletions == nil {
		return
	}
	logs, copies := r.cfg.Manager.Existing(), map[storage.TopicPartition]int{}
	for _, stored := range logs {
		copies[stored.TP]++
	}
	for _, stored := range logs {
		// A log is deleted by its name, which another topic's log in another data directory may have too.
		if r.missedDeletions[stored.TopicID] && img.TopicByID(stored.TopicID) == nil && copies[stored.TP] == 1 {
			r.log.Info("deleting a replica of a deleted topic", "partition", stored.TP.String())
			r.remove(stored.TP)
		}
	}
}

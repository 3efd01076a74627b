package cluster

import (
	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/storage"
)

// missedDeletions finds the stored topics that were deleted while this broker was down. Only the deletion's record
// counts as evidence. If the broker gets a snapshot instead, their directories become strays.
type missedDeletions struct {
	// deleted has an entry for each topic on this broker's disks. It is nil until the first deletion is replayed.
	deleted map[storage.TopicID]bool
}

// replayDeletion implements quorum.MemberConfig.ReplayDeletion.
func (n *Node) replayDeletion(topic metadata.TopicID) {
	m := &n.missedDeletions
	if m.deleted == nil {
		m.deleted = map[storage.TopicID]bool{}
		for _, stored := range n.cfg.Manager.Existing() {
			m.deleted[stored.TopicID] = false
		}
	}
	if _, stored := m.deleted[topic]; stored {
		m.deleted[topic] = true
	}
}

// applyMissedDeletions deletes the logs of those topics. It runs before any partition is created.
func (n *Node) applyMissedDeletions(img *metadata.Image) {
	deleted := n.missedDeletions.deleted
	n.missedDeletions = missedDeletions{}
	if deleted == nil || n.cfg.KeepStrays {
		return
	}
	logs, copies := n.cfg.Manager.Existing(), map[storage.TopicPartition]int{}
	for _, stored := range logs {
		copies[stored.TP]++
	}
	for _, stored := range logs {
		// A log is deleted by its name, which another topic's log in another data directory may have too.
		if deleted[stored.TopicID] && img.TopicByID(stored.TopicID) == nil && copies[stored.TP] == 1 {
			n.log.Info("deleting a replica of a deleted topic", "partition", stored.TP.String())
			n.remove(stored.TP)
		}
	}
}

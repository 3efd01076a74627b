package metadata

import (
	"slices"
	"strings"
)

// The leader epoch of each partition's latest unclean election is stored as a config of a private resource type, which
// older brokers preserve and ignore. The resource's name is the topic ID in hexadecimal, and the key is the partition.
// No operation writes these keys. Every node derives them from the partition records that it applies, so they also
// cover the elections of an older controller. abandoned_epochs.go adds keys of its own.

var uncleanEpochTable = &table[int32]{kind: resourceUncleanEpochs,
	holds:  func(_, key string) bool { return !strings.Contains(key, " ") },
	encode: numberKey,
	decode: func(c storedConfig) (int32, bool) { return parseInt32(c.text) }}

func uncleanEpochsOf(topic TopicID) ConfigResource {
	return resourceUncleanEpochs.named(encodeID(topic))
}

// UncleanEpoch returns the leader epoch that the latest unclean election of a replicated partition began, or -1 if
// there was none. Only such an election permits a follower to truncate committed records.
func (i *Image) UncleanEpoch(topic TopicID, partition int32) int32 {
	if epoch, ok := uncleanEpochTable.get(i, encodeID(topic), numberKey(partition)); ok {
		return epoch
	}
	return -1
}

// recordUncleanElection stores the new leader epoch if the change from old to r is an unclean election.
func (e *imageEdit) recordUncleanElection(old *PartitionInfo, r PartitionRecord) {
	wasComplete := slices.Contains(old.ISR, r.Leader) || slices.Contains(old.ELR, r.Leader)
	if r.Recovering && r.Leader != noBroker && r.Leader != old.Leader && !wasComplete {
		e.setConfig(uncleanEpochTable.set(encodeID(r.TopicID), numberKey(r.Partition), r.LeaderEpoch))
	}
}

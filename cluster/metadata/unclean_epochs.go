package metadata

import (
	"encoding/hex"
	"slices"
	"strconv"
)

// The leader epoch of each partition's latest unclean election is stored as a config of a private resource type, which
// older brokers preserve and ignore. The resource's name is the topic ID in hexadecimal, and the key is the partition.
// No operation writes these keys. Every node derives them from the partition records that it applies, so they also
// cover the elections of an older controller. abandoned_epochs.go adds keys of its own.

func uncleanEpochsOf(topic TopicID) ConfigResource {
	return resourceUncleanEpochs.named(hex.EncodeToString(topic[:]))
}

// UncleanEpoch returns the leader epoch that the latest unclean election of a replicated partition began, or -1 if
// there was none. Only such an election permits a follower to truncate committed records.
func (i *Image) UncleanEpoch(topic TopicID, partition int32) int32 {
	epoch, err := strconv.ParseInt(i.Configs(uncleanEpochsOf(topic))[strconv.Itoa(int(partition))], 10, 32)
	if err != nil {
		return -1
	}
	return int32(epoch)
}

// recordUncleanElection stores the new leader epoch if the change from old to r is an unclean election.
func (e *imageEdit) recordUncleanElection(old *PartitionInfo, r PartitionRecord) {
	wasComplete := slices.Contains(old.ISR, r.Leader) || slices.Contains(old.ELR, r.Leader)
	if r.Recovering && r.Leader != noBroker && r.Leader != old.Leader && !wasComplete {
		e.setConfig(ConfigRecord{uncleanEpochsOf(r.TopicID), strconv.Itoa(int(r.Partition)),
			new(strconv.Itoa(int(r.LeaderEpoch)))})
	}
}

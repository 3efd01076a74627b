package metadata

import (
	"fmt"
	"slices"
	"strconv"
)

// UncomparedEpochs records that a partition's only in-sync replica was elected after a restart, while other replicas
// were down. If its storage was rolled back, those replicas have committed records of these epochs that it has lost.
type UncomparedEpochs struct {
	// From is the epoch of the elected log's last record. Before is the epoch that the election began.
	From, Before int32
}

// Contains reports whether the elected log may have lost records of an epoch.
func (u UncomparedEpochs) Contains(epoch int32) bool { return u.From <= epoch && epoch < u.Before }

// The latest UncomparedEpochs of a partition are stored beside its unclean election, as two numbers.
const uncomparedFormat = "%d %d"

func uncomparedKey(partition int32) string { return strconv.Itoa(int(partition)) + " uncompared" }

// UncomparedEpochs returns the stored epochs of a partition, or the zero value.
func (i *Image) UncomparedEpochs(topic TopicID, partition int32) (u UncomparedEpochs) {
	stored := i.Configs(uncleanEpochsOf(topic))[uncomparedKey(partition)]
	if _, err := fmt.Sscanf(stored, uncomparedFormat, &u.From, &u.Before); err != nil {
		return UncomparedEpochs{}
	}
	return u
}

// uncomparedRecord returns the record that stores u. It includes the previous epochs if they adjoin, as they do when a
// broker crashes repeatedly.
func (i *Image) uncomparedRecord(p changedPartition, u UncomparedEpochs) Record {
	if previous := i.UncomparedEpochs(p.id, p.partition); previous.Before >= u.From {
		u.From = min(u.From, previous.From)
	}
	return ConfigRecord{Resource: uncleanEpochsOf(p.id), Key: uncomparedKey(p.partition),
		Value: new(fmt.Sprintf(uncomparedFormat, u.From, u.Before))}
}

// expiredUncompared returns the record that removes a partition's UncomparedEpochs, if its new state shows that no
// other log has records of them. A replica that joins the ISR has compared its log with the leader's. A broker that is
// away may have a replica that was reassigned meanwhile, and needs the epochs to know that it must keep that log.
func (i *Image) expiredUncompared(p changedPartition, next *PartitionInfo) []Record {
	if len(next.ISR) < len(next.Replicas) || i.UncomparedEpochs(p.id, p.partition) == (UncomparedEpochs{}) {
		return nil
	}
	if slices.ContainsFunc(i.Brokers(), func(b *BrokerInfo) bool { return !b.Active() }) {
		return nil
	}
	return []Record{ConfigRecord{Resource: uncleanEpochsOf(p.id), Key: uncomparedKey(p.partition)}}
}

// overrules reports whether the current log has accepted records since the election, and the old one has only returned
// afterwards. However many replicas return, they can't take those records back.
func (u UncomparedEpochs) overrules(current, old comparedLog) bool {
	return old.Conflict && u.Contains(old.LastEpoch) && current.candidate && current.LastEpoch >= u.Before
}

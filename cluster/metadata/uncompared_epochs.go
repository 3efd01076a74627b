package metadata

import (
	"fmt"
	"slices"
	"strings"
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
const uncomparedSuffix, uncomparedFormat = " uncompared", "%d %d"

var uncomparedTable = &table[UncomparedEpochs]{kind: resourceUncleanEpochs,
	holds:  func(_, key string) bool { return strings.HasSuffix(key, uncomparedSuffix) },
	encode: func(u UncomparedEpochs) string { return fmt.Sprintf(uncomparedFormat, u.From, u.Before) },
	decode: func(c storedConfig) (u UncomparedEpochs, ok bool) {
		if _, err := fmt.Sscanf(c.text, uncomparedFormat, &u.From, &u.Before); err != nil {
			return UncomparedEpochs{}, false
		}
		return u, true
	}}

func uncomparedKey(partition int32) string { return numberKey(partition) + uncomparedSuffix }

// UncomparedEpochs returns the stored epochs of a partition, or the zero value.
func (i *Image) UncomparedEpochs(topic TopicID, partition int32) UncomparedEpochs {
	u, _ := uncomparedTable.get(i, encodeID(topic), uncomparedKey(partition))
	return u
}

// uncomparedRecord returns the record that stores u. It includes the previous epochs if they adjoin, as they do when a
// broker crashes repeatedly.
func (i *Image) uncomparedRecord(p changedPartition, u UncomparedEpochs) Record {
	if previous := i.UncomparedEpochs(p.id, p.partition); previous.Before >= u.From {
		u.From = min(u.From, previous.From)
	}
	return uncomparedTable.set(encodeID(p.id), uncomparedKey(p.partition), u)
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
	return []Record{uncomparedTable.remove(encodeID(p.id), uncomparedKey(p.partition))}
}

// overrules reports whether the current log has accepted records since the election, and the old one has only returned
// afterwards. However many replicas return, they can't take those records back.
func (u UncomparedEpochs) overrules(current, old comparedLog) bool {
	return old.Conflict && u.Contains(old.LastEpoch) && current.candidate && current.LastEpoch >= u.Before
}

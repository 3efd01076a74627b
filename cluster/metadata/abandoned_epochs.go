package metadata

import (
	"fmt"
	"strings"
)

// AbandonedEpochs states that the leader epochs between those of a leader's last inherited record and its own have no
// committed records. Unlike in Raft, a leader commits inherited records without writing any. A follower's older copy
// with records of such an epoch would therefore seem to be more recent than the logs that have replaced it.
type AbandonedEpochs struct {
	// After and Before are the bounds, which aren't abandoned themselves. Before is the leader's epoch.
	After  int32 `json:"After"`
	Before int32 `json:"Before"`
	// End is the offset at which the leader's epoch starts.
	End int64 `json:"End"`
}

// The latest AbandonedEpochs of a partition are stored beside its unclean election, as three numbers.
const abandonedSuffix, abandonedFormat = " abandoned", "%d %d %d"

var abandonedTable = &table[AbandonedEpochs]{kind: resourceUncleanEpochs,
	holds:  func(_, key string) bool { return strings.HasSuffix(key, abandonedSuffix) },
	encode: func(a AbandonedEpochs) string { return fmt.Sprintf(abandonedFormat, a.After, a.Before, a.End) },
	decode: func(c storedConfig) (a AbandonedEpochs, ok bool) {
		_, err := fmt.Sscanf(c.text, abandonedFormat, &a.After, &a.Before, &a.End)
		return a, err == nil
	}}

func abandonedKey(partition int32) string { return numberKey(partition) + abandonedSuffix }

// abandonedEpochs returns the stored epochs of a partition, unless an unclean election may have revived them.
func (i *Image) abandonedEpochs(p changedPartition) AbandonedEpochs {
	a, ok := abandonedTable.get(i, encodeID(p.id), abandonedKey(p.partition))
	if !ok || i.UncleanEpoch(p.id, p.partition) > a.Before {
		return AbandonedEpochs{}
	}
	return a
}

// abandonedRecords returns the record that stores the epochs in a leader's report, unless they are stored already.
func (i *Image) abandonedRecords(r LogReport) []Record {
	a := r.Abandoned
	if a.Before == 0 || a.Before <= i.abandonedEpochs(changedPartition{r.TopicID, r.Partition}).Before {
		return nil
	}
	return []Record{abandonedTable.set(encodeID(r.TopicID), abandonedKey(r.Partition), a)}
}

// supersedes reports whether the log at current has what replaced the end of the log at old.
func (a AbandonedEpochs) supersedes(current, old LogPosition) bool {
	return a.After < old.LastEpoch && old.LastEpoch < a.Before && current.LastEpoch == a.After && current.End >= a.End
}

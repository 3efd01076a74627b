package backup

import (
	"slices"

	"github.com/kbroker/kbroker/internal/base/text"
)

// noteTiering adds notes that explain what happens to tiered topics. A backup contains all their records. The restored
// metadata has neither the lists of remote segments nor the ID of the cluster's directory in tiered storage, so the
// restored cluster never reads or deletes the original cluster's objects.
func (pl *planner) noteTiering() {
	var topics []string
	for _, p := range pl.plan.partitions {
		if info := pl.source.Partition(p.Topic, p.Partition); info != nil && info.Remote.Active() {
			topics = append(topics, p.Topic)
		}
	}
	if len(topics) == 0 {
		return
	}
	pl.note("The broker needs --tiered-storage, because these topics are tiered: %s. All their records were restored to "+
		"local disk, and the broker will upload them again.", text.Some(slices.Compact(topics), 10))
	if id := pl.source.RemoteStoreID(); id != "" {
		pl.note("The directory %s in tiered storage belongs to the former cluster. Delete the directory after that cluster "+
			"has been shut down permanently.", id)
	}
}

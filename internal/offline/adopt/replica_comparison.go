package adopt

import (
	"fmt"
	"slices"

	"github.com/kbroker/kbroker/cluster/scrub"
)

// crossCheck compares the batches of the chosen survivor with those of the intact others. Valid checksums don't show
// that batches belong to this log, and after the recovery no other replica is left to tell. outvoted is true if two
// survivors contradict it, of which one was in sync. Otherwise doubt describes a difference that no third one settles.
func (r *run) crossCheck(
	p *partition, known *kafkaPartition, chosen survivingReplica, intact []survivingReplica,
) (outvoted bool, doubt string) {
	var objectors []int32
	var confirmedBelow, disputed int64
	for _, other := range intact {
		s := other.source
		if s == chosen.source {
			continue
		}
		offset, differs, err := r.firstDifference(p, chosen.source, s)
		switch {
		case err != nil:
			return false, fmt.Sprintf("%s cannot be compared with %s: %v", chosen.source.dir, s.dir, err)
		case !differs:
			confirmedBelow = max(confirmedBelow, other.end)
		case known.hasCommittedRecords(s.NodeID) || offset < s.HighWatermarks[p.tp]:
			objectors = append(objectors, s.NodeID)
			disputed = max(disputed, offset)
			doubt = fmt.Sprintf("%s and %s have different records at offset %d; leave out the first if it is the wrong one",
				chosen.source.dir, s.dir, offset)
		}
	}
	if disputed < confirmedBelow {
		return false, ""
	}
	return len(objectors) > 1 && slices.ContainsFunc(objectors, known.hasCommittedRecords), doubt
}

func (r *run) firstDifference(p *partition, a, b *source) (offset int64, differs bool, err error) {
	first, err := r.openSurvivor(p, a)
	if err != nil {
		return 0, false, err
	}
	defer first.Discard()
	second, err := r.openSurvivor(p, b)
	if err != nil {
		return 0, false, err
	}
	defer second.Discard()
	return scrub.FirstDifference(first, second)
}

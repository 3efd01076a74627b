package replica

import (
	"sync/atomic"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/storage"
)

// findings holds what a replica has established for the Reporter. Each is valid for one epoch. It is safe for
// concurrent use.
type findings struct {
	// abandoned is what this replica has last found to be abandoned, as a leader.
	abandoned atomic.Pointer[metadata.AbandonedEpochs]
	// scrubbed is the partition epoch in which the log was last verified for a reassignment.
	scrubbed atomic.Pointer[int32]
	// resignation is this follower's latest one.
	resignation atomic.Pointer[resignation]
}

// abandon records that the epochs between a leader's last inherited record and its own are abandoned. It reports
// whether there are any that weren't recorded yet.
func (f *findings) abandon(l *storage.Log, leaderEpoch int32, epochStart int64) bool {
	if f.abandonedIn(leaderEpoch) != (metadata.AbandonedEpochs{}) {
		return false
	}
	inherited := l.EpochOf(epochStart - 1)
	if inherited < 0 || inherited+1 >= leaderEpoch {
		return false
	}
	f.abandoned.Store(&metadata.AbandonedEpochs{After: inherited, Before: leaderEpoch, End: epochStart})
	return true
}

// abandonedIn returns what this replica has abandoned as the leader of an epoch, or the zero value.
func (f *findings) abandonedIn(leaderEpoch int32) metadata.AbandonedEpochs {
	if a := f.abandoned.Load(); a != nil && a.Before == leaderEpoch {
		return *a
	}
	return metadata.AbandonedEpochs{}
}

func (f *findings) scrubbedIn(partitionEpoch int32) bool {
	epoch := f.scrubbed.Load()
	return epoch != nil && *epoch == partitionEpoch
}

// resignationIn returns the follower's resignation if it is valid in the partition epoch, and otherwise nil.
func (f *findings) resignationIn(partitionEpoch int32) *resignation {
	if r := f.resignation.Load(); r != nil && r.partitionEpoch == partitionEpoch {
		return r
	}
	return nil
}

// current reports whether any finding is valid in the partition's present state.
func (f *findings) current(info *metadata.PartitionInfo) bool {
	return f.scrubbedIn(info.PartitionEpoch) || f.resignationIn(info.PartitionEpoch) != nil ||
		f.abandonedIn(info.LeaderEpoch) != metadata.AbandonedEpochs{}
}

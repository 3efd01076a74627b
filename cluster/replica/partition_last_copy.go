package replica

import (
	"slices"

	"github.com/kbroker/kbroker/storage"
)

// AwaitsScrub returns nil unless a reassignment waits for this replica's log to be verified, because it will remove all
// others. Call the result after the verification.
func (p *Partition) AwaitsScrub() (done func()) {
	info := p.state.Load().info
	if info.LastCopy() != p.host.NodeID || !slices.Contains(info.ISR, p.host.NodeID) || p.scrubIsCurrent() {
		return nil
	}
	return func() { p.scrubbedIn.Store(new(info.PartitionEpoch)) }
}

func (p *Partition) scrubIsCurrent() bool {
	epoch := p.scrubbedIn.Load()
	return epoch != nil && *epoch == p.state.Load().info.PartitionEpoch
}

// scrubbed reports whether all damage of the log is known. A lost start shows only beside another replica.
func (p *Partition) scrubbed(l *storage.Log) bool {
	return p.scrubIsCurrent() && !StartInDoubt(l, p.RemoteLog())
}

package replica

import "slices"

// AwaitsScrub returns nil unless a reassignment waits for this replica's log to be verified, because it will remove all
// others. Call the result after the verification.
func (p *Partition) AwaitsScrub() (done func()) {
	info := p.state.Load().info
	if info.LastCopy() != p.host.NodeID || !slices.Contains(info.ISR, p.host.NodeID) ||
		p.findings.scrubbedIn(info.PartitionEpoch) {
		return nil
	}
	return func() { p.findings.scrubbed.Store(new(info.PartitionEpoch)) }
}

package metadata

import "slices"

// Reassigning reports whether a reassignment of the partition is in progress.
func (p *PartitionInfo) Reassigning() bool { return len(p.Adding)+len(p.Removing) > 0 }

// stays reports whether a replica remains after the current reassignment.
func (p *PartitionInfo) stays(id int32) bool { return !slices.Contains(p.Removing, id) }

// targetIsInSync reports whether the replicas that a reassignment waits for are in sync (REPL-08). These are the added
// ones. If it lowers the replication factor, they are all that stay, because the ISR could otherwise shrink.
func (p *PartitionInfo) targetIsInSync() bool {
	awaited := p.Adding
	if len(p.Removing) > len(p.Adding) {
		awaited = keepIDs(p.Replicas, p.stays)
	}
	return len(awaited) > 0 && containsIDs(p.ISR, awaited)
}

// ReadyToRemoveReplicas reports whether a reassignment has replicas to remove, and waits for none to catch up.
func (p *PartitionInfo) ReadyToRemoveReplicas() bool {
	return len(p.Removing) > 0 && p.targetIsInSync()
}

// completeReassignment completes a reassignment that waits for no replica to catch up (KIP-455).
func completeReassignment(p *PartitionInfo) {
	if !p.targetIsInSync() {
		return
	}
	p.Replicas, p.ISR = keepIDs(p.Replicas, p.stays), keepIDs(p.ISR, p.stays)
	p.Adding, p.Removing = nil, nil
	p.Offline = withinIDs(p.Offline, p.Replicas)
}

// LastCopy returns the only replica that a reassignment keeps without adding any, or -1.
func (p *PartitionInfo) LastCopy() int32 {
	if len(p.Removing) == 0 || len(p.Adding) > 0 || len(p.Replicas)-len(p.Removing) != 1 {
		return noBroker
	}
	return firstID(p.Replicas, p.stays)
}

package cluster

import (
	"context"
	"time"

	"github.com/kbroker/kbroker/cluster/quorum"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/base/wake"
)

// stallCheckInterval is how often a node in a cluster checks for a stalled disk.
const stallCheckInterval = 500 * time.Millisecond

// DiskStall returns how long the slowest pending disk operation has been waiting, and whether that counts as a stall.
func (n *Node) DiskStall() (wait time.Duration, stalled bool) {
	millis, _ := n.longestDiskWait()
	return replica.SaturatedMillis(millis), millis >= quorum.StallMillis(n.cfg.Static)
}

// longestDiskWait returns the age of the oldest pending disk operation, and the name of its log.
func (n *Node) longestDiskWait() (millis int64, log string) {
	now := n.nowMillis()
	millis, log = n.metadataIO.WaitMillis(now), quorum.MetadataTopic
	n.Partitions(func(p *replica.Partition) bool {
		if wait := p.DiskWaitMillis(now); wait > millis {
			millis, log = wait, p.Name().String()
		}
		return true
	})
	return millis, log
}

// watchDisks reports stalled disks to the controller until ctx is done. The controller then fences this broker. Once it
// is fenced, the broker closes its client connections, so that clients with hanging requests find the new leaders
// without waiting for a timeout.
func (n *Node) watchDisks(ctx context.Context) {
	threshold := quorum.StallMillis(n.cfg.Static)
	var suspected, reported, disconnected bool
	for ctx.Err() == nil {
		wake.Sleep(ctx, stallCheckInterval)
		millis, log := n.longestDiskWait()
		// Require two consecutive checks: after the whole process was suspended, every pending operation briefly looks old.
		stalled := suspected && millis >= threshold
		suspected = millis >= threshold-stallCheckInterval.Milliseconds()
		if stalled != reported {
			reported, disconnected = stalled, false
			n.reportStall(ctx, stalled, millis, log)
		}
		if stalled && !disconnected && n.LeaseStatus() == quorum.LeaseFenced && n.cfg.DisconnectClients != nil {
			disconnected = true
			n.cfg.DisconnectClients()
		}
	}
}

func (n *Node) reportStall(ctx context.Context, stalled bool, millis int64, log string) {
	if stalled {
		n.log.Error("disk is stalled; asking the controller to move leaders to other brokers", "log", log, "wait_ms", millis)
	} else {
		n.log.Info("disk is responding again")
	}
	n.lifecycle.update(func(now int64, core *quorum.Lifecycle) { core.SetStalled(now, stalled) })
	_ = n.inLoop(ctx, func(m *quorum.Member) { m.SetDiskStalled(stalled) }) // fails only if the node is stopping
}

// LeaseStatus returns the state of this broker's lease, which it needs in order to lead partitions. The state comes
// from heartbeat responses, so it can be more recent than the broker's metadata.
func (n *Node) LeaseStatus() quorum.LeaseStatus {
	if n.mayLead() {
		return quorum.LeaseCurrent
	}
	n.lifecycle.mu.Lock()
	defer n.lifecycle.mu.Unlock()
	return n.lifecycle.core.LeaseStatus(n.lifecycle.now())
}

package cluster

import (
	"context"
	"time"

	"github.com/kbroker/kbroker/cluster/quorum"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/base/wake"
)

const (
	// stallCheckInterval is how often a node in a cluster checks for a stalled disk.
	stallCheckInterval = 500 * time.Millisecond
	// stallCatchUpTimeout is how long one check waits for the latest metadata after a stall.
	stallCatchUpTimeout = 5 * time.Second
)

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

		// A stall ends only when the node has the latest metadata. If it were unfenced before it has applied its own
		// fencing, it would tell clients that it still leads its former partitions.
		if reported && !stalled {
			stalled = !n.catchesUp(ctx)
		}

		if stalled != reported {
			reported = stalled
			disconnected = false
			n.reportStall(ctx, stalled, millis, log)
		}
		if stalled && !disconnected && n.LeaseStatus() == quorum.LeaseFenced && n.cfg.DisconnectClients != nil {
			disconnected = true
			n.cfg.DisconnectClients()
		}
	}
}

// catchesUp reports whether the node applies all committed metadata within stallCatchUpTimeout.
func (n *Node) catchesUp(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, stallCatchUpTimeout)
	defer cancel()
	return n.CatchUp(ctx) == nil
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

// drive calls m.Drive. A standalone node writes its metadata log inside that call instead of in runDiskJob, so the
// whole call counts as a pending disk operation.
func (n *Node) drive(ctx context.Context, m *quorum.Member) error {
	if n.cfg.Transport == nil {
		n.metadataIO.Begin(n.nowMillis)
		defer n.metadataIO.End(n.nowMillis)
	}
	return m.Drive(ctx)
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

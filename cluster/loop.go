package cluster

import (
	"context"
	"time"

	"github.com/kbroker/kbroker/cluster/quorum"
	"github.com/kbroker/kbroker/internal/base/wake"
)

const (
	// inboxMessages is the capacity of the Raft message queue. When it is full, the senders' connections block.
	inboxMessages = 64
	// messageBatch is the maximum number of queued Raft messages that the loop handles before it stores and sends the
	// entries and messages that Raft has produced.
	messageBatch = 64
)

type raftMessage struct {
	from    int32
	message []byte
}

// memberConfig returns the configuration of this node's quorum member.
func (n *Node) memberConfig() quorum.MemberConfig {
	cfg := quorum.MemberConfig{
		NodeID:            n.cfg.NodeID,
		ClusterID:         n.cfg.ClusterID,
		Voters:            n.cfg.Voters,
		JoinedExisting:    n.cfg.JoinedExisting,
		Directory:         n.cfg.Directory,
		Internal:          n.cfg.Internal,
		FoldsCase:         n.foldsCase(),
		FS:                n.cfg.FS,
		MetadataDir:       n.cfg.MetadataDir,
		Sync:              n.host.Fsync,
		Static:            n.cfg.Static,
		Logger:            n.log,
		Random:            n.cfg.Random,
		Former:            n.cfg.Succession.Former,
		SimultaneousStart: n.cfg.Succession.SimultaneousStart,

		NowMillis:  n.monotonicMillis,
		WallMillis: n.cfg.Clock.NowMillis,
		LoadImage:  n.loadImage,
		Apply:      n.enqueueChange,
		Changed:    n.quorumChanged,
		Background: n.background.Go,
		Disk:       n.runDiskJob,
		Reads:      n.latestReads,
	}
	if n.cfg.Transport != nil {
		cfg.Send = n.cfg.Transport.Send
		cfg.ReplayDeletion = n.replicas.ReplayDeletion
	}
	return cfg
}

// runDiskJob runs I/O on the metadata log in the background, and notifies the loop when it is done.
func (n *Node) runDiskJob(job func()) {
	n.background.Go(func() {
		n.metadataIO.Begin(n.nowMillis)
		job()
		n.metadataIO.End(n.nowMillis)
		wake.Signal(n.diskJobDone)
	})
}

// quorumChanged publishes the state of the quorum.
func (n *Node) quorumChanged(q quorum.Quorum) {
	before := n.quorum.Swap(&q)
	n.counts.recordQuorum(q)
	if q.LeaderID != before.LeaderID {
		n.leaderChanged.Broadcast()
	}
}

// loop handles events until ctx is done or there is a fatal error. Its goroutine owns m.
func (n *Node) loop(ctx context.Context, m *quorum.Member, fatal <-chan error) error {
	var ticks <-chan time.Time
	if n.cfg.Transport != nil {
		ticker := time.NewTicker(quorum.RaftTick)
		defer ticker.Stop()
		ticks = ticker.C
	}
	timer := time.NewTimer(time.Hour)
	defer timer.Stop()

	for {
		ops, inbox := n.ops, n.inbox
		// Each operation is decided on an image that includes all earlier ones, so only one is in flight.
		if m.Busy() {
			ops = nil
		}
		// Accept no operations or Raft messages until some of the queued changes have been applied.
		if n.applyQueue.full() {
			ops, inbox = nil, nil
		}
		if n.cfg.Transport != nil {
			timer.Reset(m.UntilWake())
		}

		select {
		case <-ctx.Done():
			return nil
		case err := <-fatal:
			return err
		case p := <-ops:
			m.Propose(p)
		case s := <-m.Snapshots():
			if err := m.SnapshotStored(s); err != nil {
				return err
			}
		case message := <-inbox:
			n.receive(m, message)
		case <-n.diskJobDone:
			m.DiskJobDone()
		case <-ticks:
			m.Tick()
		case exit := <-n.processExits:
			m.Lost(exit)
		case fn := <-n.onLoop:
			fn(m)
		case <-n.latestReads.Arrived():
		case <-n.applyQueue.emptied:
		case <-timer.C:
		}

		if err := n.drive(ctx, m); err != nil {
			return err
		}
		m.TakeSnapshot()
		if n.cfg.Transport == nil {
			continue
		}
		if err := m.Poll(ctx); err != nil {
			return err
		}
	}
}

// receive handles a message, and up to messageBatch-1 further queued messages.
func (n *Node) receive(m *quorum.Member, message raftMessage) {
	for range messageBatch {
		m.Receive(message.from, message.message)
		select {
		case message = <-n.inbox:
		default:
			return
		}
	}
}

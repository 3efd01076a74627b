package cluster

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/base/wake"
	"github.com/kbroker/kbroker/storage"
)

// How long and how often on-demand compaction checks whether a leader's log has become cleanable.
const (
	cleanableTimeout = 10 * time.Second
	cleanablePoll    = 10 * time.Millisecond
)

// RemovedRecords counts what on-demand retention or compaction removed from the partitions that this node leads.
type RemovedRecords struct {
	Records  int64
	Segments int
}

// WallMillis returns the node's wall-clock time in Unix milliseconds.
func (n *Node) WallMillis() int64 { return n.cfg.Clock.NowMillis() }

// RollTopic rolls the active segment of each of the topic's non-empty logs on this node.
func (n *Node) RollTopic(topic string) error {
	now := n.WallMillis()
	return n.eachLog(topic, func(p *replica.Partition, l *storage.Log) error {
		_, err := l.RollActive(now, 0)
		return err
	})
}

// RetainTopic applies retention to the topic's logs on this node. If the topic is tiered, it first uploads the segments
// that are eligible for the object store.
func (n *Node) RetainTopic(topic string) (removed RemovedRecords, err error) {
	now := n.WallMillis()
	var shortened []*replica.Partition
	err = n.eachLog(topic, func(p *replica.Partition, l *storage.Log) error {
		before, _, _ := p.OffsetsNoSync()
		if n.tier != nil && p.RemoteLog() != nil {
			if err := n.tier.Settle(p); err != nil {
				return err
			}
		}
		segments := p.ApplyLeadersRetention(now)
		if segments > 0 {
			shortened = append(shortened, p)
		}
		if after, _, _ := p.OffsetsNoSync(); p.Serving() == nil {
			removed.Records += after - before
			removed.Segments += segments
		}
		return l.Err()
	})
	awaitFollowerStarts(context.Background(), shortened)
	return removed, err
}

// CompactTopic compacts the topic's logs on this node as far as min.compaction.lag.ms allows, regardless of the dirty
// ratio. It first rolls the active segments, which can't be compacted.
func (n *Node) CompactTopic(ctx context.Context, topic string) (removed RemovedRecords, err error) {
	s := n.cleanerSettings()
	now := n.WallMillis()
	waiting, cancel := context.WithTimeout(ctx, cleanableTimeout)
	defer cancel()
	err = n.eachLog(topic, func(p *replica.Partition, l *storage.Log) error {
		if err := awaitCleanable(waiting, p, l); err != nil || p.Cleanable() == nil {
			return err
		}
		switch err := n.scrubber.ConfirmBeforeCompaction(ctx, p, l); {
		case err != nil && p.Serving() == nil:
			return fmt.Errorf("%v can't be compacted: %w", p.Name(), err)
		case err != nil:
			return nil // the cleaner compacts this follower later
		}
		if _, err := l.RollActive(now, 0); err != nil {
			return err
		}
		for {
			r, err := l.Clean(n.disk.limitCleaning(l, storage.CleanRequest{
				NowMillis: now, KeepDeletions: p.KeepsDeletions(),
				Keys: storage.NewOffsetMap(s.dedupeBytes, s.loadFactor), BufferBytes: s.bufferBytes / 2,
				Throttle: func(int) (bool, error) { return false, ctx.Err() },
			}))
			if err != nil {
				return err
			}
			if p.Serving() == nil {
				removed.Records += r.RecordsRead - r.RecordsKept
				removed.Segments += r.SegmentsRead - r.SegmentsKept
			}
			if !r.MapFull || r.CleanedTo <= r.FirstDirty {
				return nil
			}
		}
	})
	return removed, err
}

// awaitCleanable waits while p is the leader of a compacted partition and can't be compacted.
func awaitCleanable(ctx context.Context, p *replica.Partition, l *storage.Log) error {
	for l.Config().Compact && p.Serving() == nil && p.Cleanable() == nil {
		if ctx.Err() != nil {
			return fmt.Errorf("%v can't be compacted while it moves, or until enough replicas are in sync after a restart",
				p.Name())
		}
		wake.Sleep(ctx, cleanablePoll)
	}
	return nil
}

// eachLog calls fn for each of a topic's logs on this node, and returns all errors, joined.
func (n *Node) eachLog(topic string, fn func(*replica.Partition, *storage.Log) error) error {
	var errs []error
	n.Partitions(func(p *replica.Partition) bool {
		if p.Name().Topic != topic || p.Stopped() {
			return true
		}
		l, err := p.Log()
		if err == nil {
			err = fn(p, l)
		}
		errs = append(errs, err)
		return true
	})
	return errors.Join(errs...)
}

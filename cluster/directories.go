package cluster

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/dirs"
)

// dirFailure is a data directory that failed.
type dirFailure struct {
	path  string
	cause error
}

// errMetadataDir stops the node when the directory of the metadata log has failed. A Kafka broker also shuts down in
// that case (ReplicaManager.handleLogDirFailure).
var errMetadataDir = errors.New("the metadata directory has failed")

// watchDirs subscribes to directory failures. Each directory fails at most once and n.dirFailures has one slot per
// directory, so the callback never blocks. A partition's symbolic link counts as a directory.
func (n *Node) watchDirs() error {
	for _, d := range n.cfg.Manager.Dirs() {
		if d.Err != nil && n.holdsMetadata(d.Path) {
			return fmt.Errorf("%w: %w", errMetadataDir, d.Err)
		}
	}
	n.dirFailures = make(chan dirFailure, n.cfg.Manager.MaxDirFailures())
	n.cfg.Manager.OnDirFailure(func(path string, cause error) { n.dirFailures <- dirFailure{path, cause} })
	return nil
}

// holdsMetadata reports whether dir contains the metadata log.
func (n *Node) holdsMetadata(dir string) bool { return path.Clean(n.cfg.MetadataDir) == dir }

// handleDirFailures handles failures of data directories: it takes the affected partitions offline and reports the
// failure to the controller. If the node can't continue, it sends an error on the fatal channel.
func (n *Node) handleDirFailures(ctx context.Context, fatal chan<- error) {
	for {
		var f dirFailure
		select {
		case <-ctx.Done():
			return
		case f = <-n.dirFailures:
		}
		switch {
		case n.holdsMetadata(f.path):
			fatal <- fmt.Errorf("%w: %s: %w", errMetadataDir, f.path, f.cause)
			return
		case !n.anyDirLeft():
			fatal <- fmt.Errorf("all data directories have failed; the last failure was in %s: %w", f.path, f.cause)
			return
		}
		op := metadata.DirectoryFailed{BrokerID: n.cfg.NodeID}
		if b := n.Image().Broker(n.cfg.NodeID); b != nil {
			op.BrokerEpoch = b.Epoch
		}
		n.Partitions(func(p *replica.Partition) bool {
			if n.cfg.Manager.HoldsIn(p.Name(), f.path) {
				p.TakeOffline(fmt.Errorf("%w: %w: %s: %w", storage.ErrStorage, dirs.ErrDirOffline, f.path, f.cause))
				op.Partitions = append(op.Partitions, p.Name())
			}
			return true
		})
		n.cfg.Manager.AbandonDir(f.path)
		if len(op.Partitions) == 0 {
			continue
		}
		n.log.Warn("partitions are offline because their data directory failed", "dir", f.path,
			"partitions", len(op.Partitions))
		if _, err := n.Do(ctx, op); err != nil && ctx.Err() == nil {
			fatal <- fmt.Errorf("cannot report the failed directory %s to the controller: %w", f.path, err)
			return
		}
	}
}

func (n *Node) anyDirLeft() bool {
	return slices.ContainsFunc(n.cfg.Manager.Dirs(), func(d dirs.DirState) bool { return d.Err == nil })
}

// singleDir reports whether the metadata and all partitions are in one directory.
func (n *Node) singleDir() bool {
	all := n.cfg.Manager.Dirs()
	return len(all) == 1 && n.holdsMetadata(all[0].Path)
}

// MoveReplica moves this node's replica of a partition to another of its data directories. The log is copied in the
// background. If this node doesn't host the partition yet, the replica is created in dir once it is assigned to this
// node. MoveReplica returns the errors of dirs.CheckMove and Partition, or storage.ErrStorage if the partition is
// offline.
func (n *Node) MoveReplica(topic string, partition int32, dir string) error {
	tp := storage.TopicPartition{Topic: topic, Partition: partition}
	m := n.cfg.Manager
	if err := m.CheckMove(tp, dir); err != nil {
		return err
	}
	p, err := n.Partition(topic, partition)
	if err != nil {
		if partition >= 0 && metadata.CheckTopicName(topic) == nil {
			if err := m.Prefer(tp, dir); err != nil {
				return err
			}
		}
		return err
	}
	if _, err := p.Log(); err != nil {
		return err
	}
	return m.Move(tp, dir)
}

package quorum

import (
	"errors"
	"fmt"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/kbroker/kbroker/cluster/metadata"
)

// Thresholds for taking snapshots.
const (
	// minSnapshotBytes is the minimum number of bytes appended between snapshots. If the last snapshot was larger than
	// this, its size is used as the minimum instead, so that the cost of snapshots stays proportional to the writes.
	minSnapshotBytes = 1 << 20
	// MaxSnapshotEntries is the maximum number of entries between snapshots. It roughly limits how many entries are
	// replayed at startup.
	MaxSnapshotEntries = 10_000
	// KeptEntries is how many entries before a snapshot's end stay in the log, for followers that are slightly behind.
	KeptEntries = 1_000
)

// snapshotDue reports whether it is time for a snapshot.
func (c *controller) snapshotDue() bool {
	return c.sinceSnapshotEntries >= c.SnapshotEntries ||
		c.sinceSnapshotBytes >= max(minSnapshotBytes, c.lastSnapshotBytes)
}

// snapshotPoint is the state to be stored in a snapshot. The image is encoded into the data field later, while the
// controller keeps running.
type snapshotPoint struct {
	image       *metadata.Image
	Index, term uint64
	conf        *raftpb.ConfState
	data        []byte
}

// snapshot returns the currently applied state, to be stored as a snapshot.
func (c *controller) snapshot() snapshotPoint {
	c.sinceSnapshotBytes, c.sinceSnapshotEntries = 0, 0
	return snapshotPoint{image: c.image, Index: c.applied, term: c.term, conf: c.conf}
}

// snapshotStored tells the controller that a snapshot is durable. It returns the index of the last entry that the log
// may drop, or 0.
func (c *controller) snapshotStored(s snapshotPoint) (trim uint64, err error) {
	c.lastSnapshotBytes = len(s.data)
	if _, err := c.storage.CreateSnapshot(s.Index, s.conf, s.data); err != nil {
		if errors.Is(err, raft.ErrSnapOutOfDate) {
			return 0, nil
		}
		return 0, fmt.Errorf("metadata snapshot: %w", err)
	}
	kept := uint64(c.KeptEntries)
	if s.Index <= kept {
		return 0, nil
	}
	trim = s.Index - kept
	if err := c.storage.Compact(trim); err != nil && !errors.Is(err, raft.ErrCompacted) {
		return 0, fmt.Errorf("metadata snapshot: %w", err)
	}
	return trim, nil
}

// restore replaces the controller's state with a snapshot.
func (c *controller) restore(s *raftpb.Snapshot) error {
	img, err := metadata.DecodeSnapshot(s.GetData())
	if err != nil {
		return err
	}
	if err := c.storage.ApplySnapshot(s); err != nil && !errors.Is(err, raft.ErrSnapOutOfDate) {
		return fmt.Errorf("metadata snapshot: %w", err)
	}
	c.image = img
	c.applied, c.term, c.conf = s.GetMetadata().GetIndex(), s.GetMetadata().GetTerm(), s.GetMetadata().GetConfState()
	c.lastSnapshotBytes = len(s.GetData())
	c.sinceSnapshotBytes, c.sinceSnapshotEntries = 0, 0
	return nil
}

// logged counts an entry towards the next snapshot.
func (c *controller) logged(e *raftpb.Entry) {
	c.sinceSnapshotBytes += len(e.GetData())
	c.sinceSnapshotEntries++
}

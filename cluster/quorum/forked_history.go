package quorum

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"math"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"

	"github.com/kbroker/kbroker/cluster/metadata"
)

// Raft takes two entries with the same index and term to be equal. But a voter whose directory was rolled back can
// vote twice in a term, so that two controllers write different entries in it. Their nodes would act on different
// metadata for ever. A follower therefore compares the contents of the entries that a controller sends, and of those
// before them, whose checksums are in the message's context. Raft and older nodes ignore that.

// errForkedHistory is the fatal error of a node whose metadata contradicts the controller's.
var errForkedHistory = errors.New("this node's metadata contradicts the controller's")

// maxComparedEntries and maxComparedBytes limit the earlier entries whose checksums a follower gets.
const (
	maxComparedEntries = 64
	maxComparedBytes   = 1 << 20
)

func entryChecksum(e *raftpb.Entry) uint32 { return crc32.Checksum(e.GetData(), metadata.Castagnoli) }

// storedEntry returns nil if the log doesn't have that entry.
func (c *controller) storedEntry(index uint64) *raftpb.Entry {
	if last, err := c.storage.LastIndex(); err != nil || index > last {
		return nil
	}
	entries, err := c.storage.Entries(index, index+1, math.MaxUint64)
	if err != nil || len(entries) == 0 {
		return nil
	}
	return entries[0]
}

// earlierChecksums returns the checksums of the entries before those of a MsgApp, newest first (4 bytes each,
// big-endian). It returns nil once the receiver's log is known to match.
func (c *controller) earlierChecksums(m *raftpb.Message) (checksums []byte) {
	probing := false
	c.raft.WithProgress(func(id uint64, _ raft.ProgressType, p tracker.Progress) {
		if id == m.GetTo() {
			probing = p.State == tracker.StateProbe
		}
	})
	// A stored entry of another term is about to be replaced.
	if !probing || c.entryAt(m.GetIndex()).term != m.GetLogTerm() {
		return nil
	}
	for i, bytes := uint64(0), 0; i < min(m.GetIndex(), maxComparedEntries) && bytes < maxComparedBytes; i++ {
		e := c.storedEntry(m.GetIndex() - i)
		if e == nil {
			break
		}
		checksums = binary.BigEndian.AppendUint32(checksums, entryChecksum(e))
		bytes += len(e.GetData())
	}
	return checksums
}

// forkedAt returns the index of an entry that differs from the sender's, although Raft would keep it, or 0.
func (c *controller) forkedAt(m *raftpb.Message) uint64 {
	if m.GetType() != raftpb.MsgApp || m.GetTerm() < c.currentTerm() {
		return 0
	}
	for _, e := range m.GetEntries() {
		own := c.storedEntry(e.GetIndex())
		if own == nil {
			continue
		}
		if (own.GetTerm() == e.GetTerm() || e.GetIndex() <= c.applied) && entryChecksum(own) != entryChecksum(e) {
			return e.GetIndex()
		}
	}
	matches := c.entryAt(m.GetIndex()).term == m.GetLogTerm()
	checksums := m.GetContext()
	for index := m.GetIndex(); len(checksums) >= 4 && index > 0; index, checksums = index-1, checksums[4:] {
		own := c.storedEntry(index)
		if own != nil && (matches || index <= c.applied) && entryChecksum(own) != binary.BigEndian.Uint32(checksums) {
			return index
		}
	}
	return 0
}

// fromForkedHistory stops a node before it mixes two histories. Either may have records that the other lacks, so only
// the operator can choose.
func (m *Member) fromForkedHistory(from int32, message *raftpb.Message) bool {
	index := m.core.forkedAt(message)
	if index > 0 {
		m.failed = fmt.Errorf("%w: entry %d differs from that of node %d. A majority with outdated data directories has "+
			"run without the other nodes, or one directory is another cluster's. Records that only this node has can be "+
			"saved with kbroker adopt. To give them up and rejoin, move %s out of the data directory",
			errForkedHistory, index, from, m.log.dir)
	}
	return index > 0
}

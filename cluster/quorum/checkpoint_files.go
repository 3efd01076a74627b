package quorum

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"path"
	"slices"
	"strings"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/storage/vfs"
)

// storeSnapshot writes a snapshot's file. Unlike the other methods it may run concurrently with them.
func (m *MetadataLog) storeSnapshot(s *snapshotPoint) error {
	s.data = s.image.EncodeSnapshot()
	return m.writeSnapshot(s.Index, s.term, s.conf, s.data)
}

func (m *MetadataLog) writeSnapshot(index, term uint64, conf *raftpb.ConfState, image []byte) error {
	b := make([]byte, 4, 4+16+len(image))
	b = binary.AppendUvarint(b, uint64(len(conf.GetVoters())))
	for _, v := range conf.GetVoters() {
		b = binary.AppendUvarint(b, v)
	}
	if learners := conf.GetLearners(); len(learners) > 0 {
		b = binary.AppendUvarint(b, uint64(len(learners)))
		for _, l := range learners {
			b = binary.AppendUvarint(b, l)
		}
	}
	b = append(b, image...)
	binary.BigEndian.PutUint32(b, crc32.Checksum(b[4:], metadata.Castagnoli))
	return vfs.ReplaceFile(m.fs, m.dir, checkpointName(index, term), b)
}

// installSnapshot replaces the whole log with a snapshot from the leader.
func (m *MetadataLog) installSnapshot(s *raftpb.Snapshot) error {
	meta := s.GetMetadata()
	if err := m.writeSnapshot(meta.GetIndex(), meta.GetTerm(), meta.GetConfState(), s.GetData()); err != nil {
		return err
	}
	m.checkpoint = meta.GetIndex()
	return m.log.Reset(int64(meta.GetIndex()))
}

// latestSnapshot returns the latest intact snapshot, or nil if there is none. If a later snapshot is corrupt, its
// position is returned as the second result.
func (m *MetadataLog) latestSnapshot() (_ *raftpb.Snapshot, corrupt snapshotPoint, err error) {
	names, err := m.snapshots()
	if err != nil {
		return nil, corrupt, err
	}
	for _, name := range slices.Backward(names) {
		s, err := m.readSnapshot(name)
		if err == nil {
			return s, corrupt, nil
		}
		if corrupt.Index == 0 {
			corrupt, _ = parseCheckpointName(name)
		}
		m.out.Warn("skipping an unreadable metadata snapshot", "file", name, "error", err)
	}
	return nil, corrupt, nil
}

// checkLogCovers returns an error unless the log has all entries between the snapshot in use and a later, corrupt
// snapshot.
func (m *MetadataLog) checkLogCovers(corrupt snapshotPoint) error {
	if corrupt.Index == 0 {
		return nil
	}
	if m.log.LogStartOffset() <= int64(m.checkpoint) && m.log.LogEndOffset() >= int64(corrupt.Index) {
		return nil
	}
	return fmt.Errorf("%w: metadata snapshot %s cannot be read, and cannot be rebuilt from an older snapshot or "+
		"the metadata log. "+recoveryAdvice+
		", or recover its topic data with 'kbroker adopt --from DATA_DIR --data-dir NEW_DIR'",
		ErrMetadataCorrupt,
		checkpointName(corrupt.Index, corrupt.term), m.dir)
}

func (m *MetadataLog) readSnapshot(name string) (*raftpb.Snapshot, error) {
	at, _ := parseCheckpointName(name)
	b, err := vfs.ReadFile(m.fs, path.Join(m.dir, name), MaxStoredFileBytes)
	if err != nil {
		return nil, err
	}
	if len(b) < 4 || crc32.Checksum(b[4:], metadata.Castagnoli) != binary.BigEndian.Uint32(b) {
		return nil, fmt.Errorf("%w: checksum mismatch", metadata.ErrBadSnapshot)
	}
	d := metadata.RecordDecoder{B: b[4:]}
	conf := &raftpb.ConfState{Voters: d.RaftIDs()}
	if !bytes.HasPrefix(d.B, []byte(metadata.SnapshotMagic)) {
		conf.Learners = d.RaftIDs()
	}
	if d.Err != nil {
		return nil, d.Err
	}
	if _, err := metadata.DecodeSnapshot(d.B); err != nil {
		return nil, err
	}
	return &raftpb.Snapshot{Data: d.B, Metadata: &raftpb.SnapshotMetadata{
		Index: &at.Index, Term: &at.term, ConfState: conf,
	}}, nil
}

// snapshots lists the names of the snapshot files, oldest first.
func (m *MetadataLog) snapshots() ([]string, error) {
	files, err := m.fs.ReadDir(m.dir)
	if err != nil {
		return nil, err
	}
	var names []string
	for _, f := range files {
		if _, ok := parseCheckpointName(f.Name()); ok {
			names = append(names, f.Name())
		}
	}
	slices.Sort(names)
	return names, nil
}

func checkpointName(index, term uint64) string {
	return fmt.Sprintf("%020d-%010d%s", index, term, CheckpointSuffix)
}

func parseCheckpointName(name string) (at snapshotPoint, ok bool) {
	if !strings.HasSuffix(name, CheckpointSuffix) {
		return at, false
	}
	if n, err := fmt.Sscanf(name, "%020d-%010d", &at.Index, &at.term); err != nil || n != 2 {
		return at, false
	}
	return at, name == checkpointName(at.Index, at.term)
}

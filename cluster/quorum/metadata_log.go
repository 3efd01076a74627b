package quorum

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"math"
	"path"
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/vfs"
)

// MetadataTopic is Kafka's name for the metadata log, and the prefix of its directory's name.
const MetadataTopic = "__cluster_metadata"

// metadataTopicID is the ID that Kafka reserves for the metadata topic.
var metadataTopicID = metadata.TopicID{15: 1}

const (
	// QuorumStateFile stores the quorum state as JSON.
	QuorumStateFile = "quorum-state"
	// CheckpointSuffix is the file name suffix of snapshots.
	CheckpointSuffix = ".checkpoint"
	// metadataReadBytes is the size of one read from the log.
	metadataReadBytes = 1 << 20
	// metadataSegmentBytes is the segment size of the metadata log. It is small, because only whole segments can be
	// removed after a snapshot.
	metadataSegmentBytes = 8 << 20
	// MaxStoredFileBytes is the largest file that is read into memory.
	MaxStoredFileBytes = 1 << 30
)

// MetadataLog stores the controller's state in a directory, which holds
//
//   - an ordinary log: the entry with Raft index i is the batch at offset i-1. Its leader epoch is the entry's term,
//     and the value of its only record is the entry's type (one byte) and data.
//   - quorum-state, JSON that is replaced atomically: term and vote, the initial voters, the latest voter change that
//     is known to be committed, and whether the node has just joined and is catching up.
//   - SyncedEndFile, in a cluster.
//   - <index>-<term>.checkpoint, the snapshots: the CRC-32C of what follows (4 bytes), the number of voters and the
//     voters (uvarints), the same for the learners if there are any, then the image (Image.EncodeSnapshot). The
//     previous snapshot is kept, with the entries that follow it, in case the latest one is corrupted.
//
// The commit index is stored only when a voter change is committed. Otherwise that isn't necessary, because a leader
// determines the commit index again after a restart. quorum-state and snapshots are always fsynced, because a trimmed
// log is unusable without the preceding snapshot. If sync is set, entries are fsynced before Write returns, since other
// nodes rely on them. Otherwise the operating system flushes them, and a restart continues from whatever is on disk.
type MetadataLog struct {
	fs  vfs.FS
	dir string
	log *storage.Log
	// space reserves disk space for metadata.
	space *metadataSpace
	// sync is set if entries are fsynced before Write returns.
	sync bool
	now  func() int64
	out  *slog.Logger

	self uint64 // this node's Raft ID
	// checkpoint is the index of the latest snapshot that is known to be intact, or 0.
	checkpoint uint64
	// fresh is set if this process created the log and the node is standalone.
	fresh bool
	// maybeUnsynced is set while the log may hold entries that an earlier process wrote and did not fsync.
	maybeUnsynced bool
	stored        quorumState // the contents of QuorumStateFile
	// voters are the log's initial voters, as Raft IDs.
	voters []uint64
	// joining mirrors the controller's field of the same name.
	joining bool
	// end is maintained only in a cluster.
	end     syncedEnd
	builder *batch.Builder
	value   []byte
}

type quorumState struct {
	Version int      `json:"version"`
	Term    uint64   `json:"term"`
	Vote    uint64   `json:"vote"`
	Voters  []uint64 `json:"voters"`
	// Committed is the Raft index of the latest voter change that is known to be committed.
	Committed uint64 `json:"committed,omitempty"`
	// Joining is set while a node that joined an existing cluster catches up.
	Joining bool `json:"newcomer,omitempty"`
}

// openMetadataLog opens the directory, creating it if necessary, and returns the state that the controller starts from.
// self is this node's Raft ID. Two parameters matter only for a new log. The voters parameter lists the initial voters;
// if it is empty, this node is the only voter. The joining parameter is true if the node joins an existing cluster.
func openMetadataLog(fsys vfs.FS, dir string, self uint64, voters []uint64, joining, sync bool, now func() int64,
	out *slog.Logger) (*MetadataLog, controllerState, error) {
	m := &MetadataLog{fs: fsys, dir: dir, sync: sync, self: self, maybeUnsynced: true, now: now, out: out,
		joining: joining,
		builder: batch.NewBuilder()}
	var state controllerState
	var corrupt snapshotPoint
	open := func() (err error) {
		if err := m.createDir(); err != nil {
			return err
		}
		m.space.fs = m.fs
		if state.Snapshot, corrupt, err = m.latestSnapshot(); err != nil {
			return err
		}
		m.checkpoint = state.Snapshot.GetMetadata().GetIndex()
		if err := findCorruption(m.fs, dir, int64(m.checkpoint), out); err != nil {
			return err
		}
		return m.openLog()
	}
	m.space = newMetadataSpace(fsys, dir)
	err := m.space.withReserve(open)
	if err != nil {
		return nil, controllerState{}, fmt.Errorf("metadata log: %w", err)
	}
	if err = m.checkLogCovers(corrupt); err == nil {
		err = m.load(&state, voters)
	}
	if err != nil {
		return nil, controllerState{}, errors.Join(fmt.Errorf("metadata log in %s: %w", dir, err), m.log.Close(now()))
	}
	return m, state, nil
}

// openLog opens and recovers the segments.
func (m *MetadataLog) openLog() error {
	cfg := storage.DefaultLogConfig()
	cfg.SegmentBytes, cfg.SegmentMillis = metadataSegmentBytes, math.MaxInt64
	cfg.RetentionMillis, cfg.RetentionBytes, cfg.FileDeleteDelayMillis = -1, -1, 0
	cfg.MaxMessageBytes = maxProposalBytes + metadataReadBytes
	log, err := storage.OpenLog(m.fs, m.dir, storage.TopicPartition{Topic: MetadataTopic}, metadataTopicID, cfg,
		storage.OpenOptions{NowMillis: m.now(), Logger: m.out})
	if err == nil {
		m.log = log
	}
	return err
}

// reopenIfInterrupted recovers the log, as a restart would, if a full disk has interrupted its truncation.
func (m *MetadataLog) reopenIfInterrupted() error {
	if !vfs.NoSpace(m.log.Err()) {
		return nil
	}
	m.log.Discard()
	m.maybeUnsynced = true
	if err := m.openLog(); err != nil {
		return err
	}
	m.out.Info("recovered the metadata log after the disk was full; no restart is needed")
	return nil
}

// createDir creates the directory if necessary, and makes it inaccessible to other users, because the metadata contains
// keys and secrets.
func (m *MetadataLog) createDir() error {
	err := errors.Join(vfs.MakeDurableDir(m.fs, path.Dir(m.dir)), m.fs.MkdirAll(m.dir))
	if err == nil && m.sync { // votes survive a crash only if the directory entry is durable
		err = m.fs.SyncDir(path.Dir(m.dir))
	}
	if err != nil {
		return err
	}
	if m.fs, err = vfs.MakePrivate(m.fs, m.dir); err != nil {
		m.out.Warn("cannot restrict the permissions of the metadata directory; other users may be able to read the keys and "+
			"secrets in it", "error", err)
	}
	return nil
}

// load reads the entries and the quorum state into s, which already holds the snapshot.
func (m *MetadataLog) load(s *controllerState, voters []uint64) (err error) {
	if s.Entries, err = m.entries(m.checkpoint); err != nil {
		return err
	}
	if err := m.readQuorumState(s, m.self, voters); err != nil {
		return err
	}
	if m.stored.Committed > m.checkpoint+uint64(len(s.Entries)) {
		m.joining = true // the log has lost its end, and with it voters that the node must not outvote
	}
	m.voters, s.joining = s.voters, m.joining
	return nil
}

// markJoining persists that the node must catch up before it votes again.
func (m *MetadataLog) markJoining() error {
	m.joining = true
	return m.space.withReserve(m.storeJoining)
}

// markCaughtUp persists that the node has caught up after joining.
func (m *MetadataLog) markCaughtUp() error {
	if !m.joining {
		return nil
	}
	m.joining = false
	return m.space.withReserve(m.storeJoining)
}

func (m *MetadataLog) storeJoining() error {
	return m.writeQuorumState(m.stored.Term, m.stored.Vote, m.stored.Committed)
}

// readQuorumState reads term, vote and voters. A sole voter doesn't need the file: its term is that of its last entry.
func (m *MetadataLog) readQuorumState(s *controllerState, self uint64, voters []uint64) error {
	lastTerm := s.Snapshot.GetMetadata().GetTerm()
	if n := len(s.Entries); n > 0 {
		lastTerm = s.Entries[n-1].GetTerm()
	}

	contents, err := vfs.ReadFile(m.fs, path.Join(m.dir, QuorumStateFile), MaxStoredFileBytes)
	missing := errors.Is(err, fs.ErrNotExist)
	if missing && lastTerm == 0 {
		s.voters = voters
		if len(voters) == 0 {
			s.voters, m.fresh = []uint64{self}, true
			return nil
		}
		m.voters = voters
		return m.writeQuorumState(0, 0, 0)
	}

	var q quorumState
	if err == nil {
		if err = json.Unmarshal(contents, &q); err == nil && (q.Version != 1 || len(q.Voters) == 0) {
			err = fmt.Errorf("invalid contents: expected format version 1 and at least one voter, "+
				"found version %d with %d voters", q.Version, len(q.Voters))
		}
	}
	m.joining = false
	if err == nil {
		m.stored, m.joining = q, q.Joining
		s.committed = q.Committed
		s.term, s.vote, s.voters = max(q.Term, lastTerm), q.Vote, q.Voters
		if q.Term < lastTerm {
			s.vote = 0
		}
		return nil
	}

	// Without the file, the node doesn't know how it has voted. That is harmless only if there is no other voter.
	voteLost := fmt.Errorf("%s: %w: %w", QuorumStateFile, err, errVoteLost)
	if len(voters) > 0 {
		return voteLost
	}
	onlyVoter := wasOnlyVoter(self, s) || (missing && m.nothingCommitted(s))
	if !onlyVoter {
		return voteLost
	}
	if !missing { // a missing file is normal (see maySkipStateFile), so warn only about a corrupt one
		m.out.Warn("cannot read the quorum state; ignoring the file, which is safe because this node is the only voter",
			"file", QuorumStateFile, "error", err)
	}
	s.term, s.voters = lastTerm, []uint64{self}
	return nil
}

// maySkipStateFile reports whether QuorumStateFile may stay unchanged or missing although the term has changed. That is
// true for a standalone node that does not fsync: no other node has ever voted, so its own votes do not matter, and
// startup takes the term from the last entry. The process that created the log writes the file when it exits. If the
// file is still missing after a crash, the next process writes it at startup.
func (m *MetadataLog) maySkipStateFile() bool {
	if m.sync {
		return false
	}
	if m.fresh {
		return true
	}
	startedAsOnlyVoter := m.stored.Version != 0 && slices.Equal(m.stored.Voters, []uint64{m.self})
	votersChanged := m.stored.Committed != 0
	return startedAsOnlyVoter && !votersChanged && !m.stored.Joining
}

func (m *MetadataLog) writeQuorumState(term, vote, committed uint64) error {
	q := quorumState{Version: 1, Term: term, Vote: vote, Voters: m.voters, Committed: committed, Joining: m.joining}
	// Voters isn't compared: the initial voters never change.
	if m.stored.Version == q.Version && m.stored.Term == term && m.stored.Vote == vote &&
		m.stored.Committed == committed && m.stored.Joining == m.joining {
		return nil
	}
	contents, err := json.Marshal(q)
	if err != nil {
		return err
	}
	if err := vfs.ReplaceFile(m.fs, m.dir, QuorumStateFile, contents); err != nil {
		return err
	}
	m.stored = q
	return nil
}

// Voters returns the log's initial voters.
func (m *MetadataLog) Voters() []int32 { return nodesOfRaftIDs(m.voters) }

// Admit returns an error if the disk has no space for a change of the given size in bytes that creates the given number
// of partitions.
func (m *MetadataLog) Admit(bytes, newPartitions int) error {
	return m.space.admit(bytes, newPartitions)
}

// Write stores w. If the disk is full, it uses the reserved space (MetadataReserveFile). It clears each part of w once
// that part is stored, so after an error it may be called again with the same w.
func (m *MetadataLog) Write(w *logWrite) error {
	m.space.setPartitions(w.partitions)
	return m.space.withReserve(func() error { return m.write(w) })
}

func (m *MetadataLog) write(w *logWrite) error {
	if err := m.reopenIfInterrupted(); err != nil {
		return err
	}
	if err := m.prepareSyncedEnd(w); err != nil {
		return err
	}

	if w.snapshot != nil {
		if err := m.installSnapshot(w.snapshot); err != nil {
			return err
		}
		w.snapshot = nil
	}
	if w.newState {
		if !m.maySkipStateFile() {
			if err := m.writeQuorumState(w.term, w.vote, m.stored.Committed); err != nil {
				return err
			}
		}
		w.newState = false
	}

	if len(w.entries) > 0 {
		if first := int64(w.entries[0].GetIndex()) - 1; first < m.log.LogEndOffset() {
			if err := m.log.TruncateTo(first); err != nil {
				return err
			}
		}
	}
	for len(w.entries) > 0 {
		b := m.encode(w.entries[0])
		// findCorruption relies on all segments but the last being synced, and ending with their last batch.
		if m.log.ActiveBytes()+int64(len(b)) > metadataSegmentBytes {
			if err := m.log.SyncWithoutPadding(); err != nil {
				return err
			}
		}
		if _, err := m.log.AppendAsFollower(m.now(), b); err != nil {
			return err
		}
		w.entries, w.appended = w.entries[1:], true
	}

	syncsNewEntries := w.appended && (m.sync || w.durable)
	syncsInheritedEntries := m.sync && m.maybeUnsynced
	if syncsNewEntries || syncsInheritedEntries {
		if err := m.log.Sync(); err != nil {
			return err
		}
		m.maybeUnsynced = false
		if len(m.voters) > 1 || m.stored.Committed > 0 { // a node that is alone has nobody to catch up with
			m.raiseSyncedEnd()
		}
	}

	if w.changed > m.stored.Committed && m.stored.Version != 0 {
		return m.writeQuorumState(m.stored.Term, m.stored.Vote, w.changed)
	}
	return nil
}

// logWrite is the data to persist. The fields are written in the order in which they are declared.
type logWrite struct {
	// snapshot replaces the whole log; nil if there is none.
	snapshot *raftpb.Snapshot
	// newState is set if term and vote may have changed.
	newState   bool
	term, vote uint64
	// entries replace any stored entries at or after the index of the first one.
	entries []*raftpb.Entry
	// changed is the index of the latest committed membership change; 0 if there is none.
	changed uint64

	// durable forces an fsync of the entries on a standalone node that otherwise does not fsync.
	durable bool
	// partitions is the number of partitions in the cluster, on which the size of the reserve depends.
	partitions int
	// appended is set once entries have been appended, which may need an fsync.
	appended bool
}

func (w *logWrite) empty() bool {
	return w.snapshot == nil && !w.newState && len(w.entries) == 0 && w.changed == 0
}

func (m *MetadataLog) encode(e *raftpb.Entry) []byte {
	m.value = append(m.value[:0], byte(e.GetType()))
	m.value = append(m.value, e.GetData()...)
	m.builder.Reset()
	m.builder.SetBaseOffset(int64(e.GetIndex()) - 1).SetLeaderEpoch(int32(e.GetTerm()))
	return m.builder.Append(m.now(), nil, m.value).Build()
}

// entries reads the entries after an index.
func (m *MetadataLog) entries(after uint64) ([]*raftpb.Entry, error) {
	end := m.log.LogEndOffset()
	next := int64(after)
	if next < m.log.LogStartOffset() {
		return nil, fmt.Errorf("%w: entries are missing: the log starts with entry %d, but the latest readable snapshot "+
			"ends with entry %d", ErrMetadataCorrupt, m.log.LogStartOffset()+1, after)
	}
	if end < next {
		// A power loss removed entries that the snapshot includes, which happens if they weren't fsynced. Continue after the
		// snapshot.
		return nil, m.log.Reset(next)
	}
	var entries []*raftpb.Entry
	for next < end {
		records, err := m.log.Read(next, end, metadataReadBytes, true)
		if err != nil {
			return nil, err
		}
		b, err := metadata.AppendRecords(nil, records)
		if err != nil {
			return nil, err
		}
		if len(b) == 0 {
			return nil, fmt.Errorf("metadata log entry at index %d is missing", next+1)
		}
		for len(b) > 0 {
			h, err := batch.ParseHeader(b)
			if err != nil || h.Size() > len(b) {
				return nil, fmt.Errorf("the record batch of metadata log entry %d is invalid: %w", next+1,
					errors.Join(err, storage.ErrCorruptMessage))
			}
			if h.BaseOffset >= next {
				e, err := decodeEntry(h, b[:h.Size()])
				if err != nil {
					return nil, err
				}
				if h.BaseOffset != next {
					return nil, fmt.Errorf("metadata log entry at index %d is missing", next+1)
				}
				entries = append(entries, e)
				next++
			}
			b = b[h.Size():]
		}
	}
	return entries, nil
}

func decodeEntry(h batch.Header, b []byte) (*raftpb.Entry, error) {
	index, term := uint64(h.BaseOffset)+1, uint64(h.LeaderEpoch)
	e := &raftpb.Entry{Index: &index, Term: &term}
	n := 0
	err := batch.EachRecord(b, len(b), func(_ int, r batch.Record) error {
		n++
		if len(r.Value) == 0 {
			return metadata.ErrBadRecords
		}
		e.Type = raftpb.EntryType(r.Value[0]).Enum()
		e.Data = slices.Clone(r.Value[1:])
		return nil
	})
	if err == nil && n != 1 {
		err = fmt.Errorf("%w: the batch has %d records, expected 1", metadata.ErrBadRecords, n)
	}
	if err != nil {
		return nil, fmt.Errorf("entry %d: %w", index, err)
	}
	return e, nil
}

// trim is called once a new snapshot is stored; the second parameter is that snapshot's index. It deletes old
// snapshots, and the log entries up to and including index. It always keeps the previous snapshot and the entries that
// follow it, as a fallback if the new snapshot is corrupted.
func (m *MetadataLog) trim(index, snapshot uint64) error {
	if snapshot <= m.checkpoint { // the leader has sent a newer snapshot meanwhile
		return nil
	}
	older := m.checkpoint
	m.checkpoint = snapshot
	// If the new snapshot gets corrupted, the node recovers from the log entries, so they must be durable.
	if err := m.log.Sync(); err != nil {
		return ignoreOutOfSpace(err)
	}
	if start := int64(min(index, older)); start > m.log.LogStartOffset() && start <= m.log.LogEndOffset() {
		if err := m.log.AdvanceLogStart(start); err != nil {
			return err
		}
		if _, err := m.log.ApplyRetention(m.now(), m.log.LogEndOffset()); err != nil {
			return err
		}
	}
	names, err := m.snapshots()
	if err != nil {
		return err
	}
	for _, name := range names {
		if s, ok := parseCheckpointName(name); ok && s.Index < snapshot && s.Index != older {
			if err := m.fs.Remove(path.Join(m.dir, name)); err != nil {
				return err
			}
		}
	}
	return nil
}

// ignoreOutOfSpace drops out-of-space errors. It is used for work that is retried after the next snapshot.
func ignoreOutOfSpace(err error) error {
	if isOutOfSpace(err) {
		return nil
	}
	return err
}

// Close closes the log, and creates QuorumStateFile if writing it was skipped earlier (see maySkipStateFile).
func (m *MetadataLog) Close() error {
	// findCorruption treats a cleanly closed log as proof that its entries were durable, so sync first. If the sync fails,
	// m.log.Close returns the error.
	_ = m.log.Sync()
	err := m.log.Close(m.now())
	if term := m.log.LatestEpoch(); err == nil && m.stored.Version == 0 && m.maySkipStateFile() && term > 0 {
		err = m.writeQuorumState(uint64(term), m.self, 0)
	}
	return err
}

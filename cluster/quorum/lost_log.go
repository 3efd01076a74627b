package quorum

import (
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"path"
	"slices"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/kbroker/kbroker/storage/vfs"
)

// openOrReplaceLog opens the metadata log. If the log is corrupt or has lost its vote, and other voters have a copy, it
// renames the directory to a stray and starts an empty log. The node doesn't vote until that log has caught up. voters
// are the Raft IDs of cfg.Voters.
func openOrReplaceLog(cfg MemberConfig, voters []uint64) (*MetadataLog, controllerState, error) {
	dir := path.Join(cfg.MetadataDir, MetadataTopic+"-0")
	open := func(voters []uint64, joining bool) (*MetadataLog, controllerState, error) {
		log, state, err := openMetadataLog(cfg.FS, dir, raftID(cfg.NodeID), voters, joining, cfg.Send != nil || cfg.Sync,
			cfg.WallMillis, cfg.Logger)
		if err == nil && cfg.Send != nil {
			log.trackSyncedEnd(&state)
		}
		return log, state, err
	}

	log, state, cause := open(voters, cfg.JoinedExisting)
	standalone := cfg.Send == nil
	unusable := errors.Is(cause, ErrMetadataCorrupt) || errors.Is(cause, errVoteLost)
	if standalone || !unusable {
		return log, state, cause
	}

	stored := storedState(cfg.FS, dir)
	if len(stored.Voters) > 0 {
		voters = stored.Voters
	}
	if len(voters) == 0 {
		return nil, controllerState{}, cause
	}
	isOther := func(id uint64) bool { return id != 0 && id != raftID(cfg.NodeID) }
	othersHaveCopy := slices.ContainsFunc(voters, isOther) || isOther(stored.Vote) || hadSeveralVoters(cfg.FS, dir)
	if !othersHaveCopy {
		return nil, controllerState{}, cause
	}

	stray := fmt.Sprintf("%s.%d-stray", dir, cfg.WallMillis())
	if err := errors.Join(cfg.FS.Rename(dir, stray), cfg.FS.SyncDir(cfg.MetadataDir)); err != nil {
		return nil, controllerState{}, errors.Join(cause, err)
	}
	cfg.Logger.Warn("cannot use the metadata log; renamed it, and copying the metadata from the other voters",
		"to", stray, "cause", cause)
	return open(voters, true)
}

// storedState returns the contents of QuorumStateFile, or the zero value if the file is missing or corrupt.
func storedState(fsys vfs.FS, dir string) quorumState {
	contents, err := vfs.ReadFile(fsys, path.Join(dir, QuorumStateFile), MaxStoredFileBytes)
	var state quorumState
	if err != nil || json.Unmarshal(contents, &state) != nil || state.Version != 1 {
		return quorumState{}
	}
	return state
}

// hadSeveralVoters reports whether the readable part of a metadata log proves that its quorum has had more than one
// voter. It changes nothing.
func hadSeveralVoters(fsys vfs.FS, dir string) bool {
	log := &MetadataLog{fs: fsys, dir: dir, out: slog.New(slog.DiscardHandler)}
	snapshot, _, _ := log.latestSnapshot()
	if len(snapshot.GetMetadata().GetConfState().GetVoters()) > 1 {
		return true
	}
	entries := readableEntries(fsys, dir)
	had := max(storedState(fsys, dir).Committed, readSyncedEnd(fsys, dir).index)
	if had > snapshot.GetMetadata().GetIndex() &&
		!slices.ContainsFunc(entries, func(e *raftpb.Entry) bool { return e.GetIndex() >= had }) {
		return true // the lost end may have had a change of the voters
	}
	joined := map[int32]bool{}
	for _, e := range entries {
		change := &raftpb.ConfChange{}
		if e.GetType() != raftpb.EntryConfChange || proto.Unmarshal(e.GetData(), change) != nil {
			continue
		}
		if change.GetType() == raftpb.ConfChangeAddNode {
			return true
		}
		joined[nodeOfRaftID(change.GetNodeId())] = true
	}
	if snapshot != nil {
		return false
	}
	// A node that has registered without an entry that adds it is an initial voter.
	img, err := replay(controllerState{Entries: entries})
	return err == nil && len(slices.DeleteFunc(registeredNodes(img), func(id int32) bool { return joined[id] })) > 1
}

// readableEntries returns the entries of all valid batches, also of those behind an invalid one.
func readableEntries(fsys vfs.FS, dir string) (entries []*raftpb.Entry) {
	s := &corruptionSearch{fs: fsys, dir: dir}
	_ = s.list() // what can't be read proves nothing
	for _, base := range s.bases {
		b, _ := vfs.ReadFile(fsys, s.segment(base), MaxStoredFileBytes)
		for len(b) > 0 {
			h, whole := wholeBatch(b)
			if !whole {
				b = b[1:]
				continue
			}
			if e, err := decodeEntry(h, b[:h.Size()]); err == nil {
				entries = append(entries, e)
			}
			b = b[h.Size():]
		}
	}
	return entries
}

// JoinTargets returns the nodes that a node without a leader asks to add it to the quorum again. An empty log knows
// only the initial voters, which may be this node or retired, so the discovered nodes follow them.
func (q Quorum) JoinTargets(discovered []int32) []int32 {
	targets := slices.Clone(q.Voters)
	for _, id := range discovered {
		if q.LogEndOffset == 0 && !slices.Contains(targets, id) {
			targets = append(targets, id)
		}
	}
	return targets
}

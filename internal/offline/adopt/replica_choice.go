package adopt

import (
	"cmp"
	"fmt"
	"log/slog"
	"math"
	"slices"
	"strings"

	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/dirs"
	"github.com/kbroker/kbroker/storage/vfs"
)

// maxOverlayBytes limits the memory for the files that log recovery rewrites while a replica is examined.
const maxOverlayBytes = 256 << 20

// survivingReplica is a partition's log in one of the sources of a recovery.
type survivingReplica struct {
	source *source
	// epoch is the leader epoch of the last record, or -1. start and end are the offsets of the local log.
	epoch      int32
	start, end int64
	bytes      int64
	// damage describes the records that the log should hold but doesn't. It is empty for an intact log.
	damage string
	// needsSalvage is true if the log has holes or corrupt bytes before its end.
	needsSalvage bool
	// segments are the base offsets of the segments that remain once the log is open.
	segments []int64
}

// setsAside reports whether a file belongs to a segment within the log that isn't part of it, such as a leftover of an
// older copy. The import has no manifest, so it would take that segment's records for the log's.
func (s survivingReplica) setsAside(f sourceFile) bool {
	i, found := slices.BinarySearch(s.segments, f.base)
	return !found && i > 0 && i < len(s.segments)
}

// sourceLogStart returns the log start offset of a partition in its source. That of an examined replica is from its
// manifest, which unlike the checkpoint file has a checksum.
func (p *partition) sourceLogStart() int64 {
	if p.survivor.end > 0 {
		return p.survivor.start
	}
	return p.from.LogStarts[p.tp]
}

// chooseSurvivor chooses the replica from which a recovery imports a partition, and notes what that replica may lack.
//
// The replica that ends in the latest leader epoch and, within that epoch, at the highest offset has every committed
// record that any of the others has. The leader in the metadata is no guide, because the metadata may be older than the
// logs, and a leader may have lost records in a power failure. Among equal replicas, the one that starts first wins,
// because it may have the last copy of records that the others have given up for space or left to a lost object. A
// replica that was out of sync doesn't win that way, unless it is tiered: it may have missed a deletion. Then the
// largest wins, because the others may have been compacted by a setting that only their broker had.
func (r *run) chooseSurvivor(p *partition, known *kafkaPartition, sources []*source) {
	var replicas []survivingReplica
	for _, s := range sources {
		replicas = append(replicas, r.examine(p, s))
	}
	all, remote := replicas, r.remoteLog(p)
	inSync := func(replica survivingReplica) bool { return known.hasCommittedRecords(replica.source.NodeID) }
	damaged := func(replica survivingReplica) bool { return replica.damage != "" }
	intact := slices.DeleteFunc(slices.Clone(replicas), damaged)
	if slices.ContainsFunc(intact, inSync) {
		replicas = intact
	}

	best := slices.MaxFunc(replicas, func(a, b survivingReplica) int {
		order := cmp.Or(cmp.Compare(a.epoch, b.epoch), cmp.Compare(a.end, b.end), cmp.Compare(len(b.damage), len(a.damage)))
		if order != 0 {
			return order
		}
		mayPreferEarlierStart := remote != nil || (inSync(a) && inSync(b))
		if !mayPreferEarlierStart {
			return 0
		}
		return cmp.Or(cmp.Compare(b.start, a.start), cmp.Compare(a.bytes, b.bytes))
	})

	p.mayLack = best.damage
	if best.damage == "" {
		var outvoted bool
		if outvoted, p.mayLack = r.crossCheck(p, known, best, intact); outvoted {
			r.note("%v: the log in %s is left out, because two other replicas contradict it", p.tp, best.source.dir)
			r.chooseSurvivor(p, known, slices.DeleteFunc(sources, func(s *source) bool { return s == best.source }))
			return
		}
	}
	p.from = best.source
	p.survivor = best

	for _, s := range sources {
		if committed := s.HighWatermarks[p.tp]; p.mayLack == "" && best.end < committed {
			p.mayLack = fmt.Sprintf("%s lacks offsets %d to %d, which %s has recorded as committed", best.source.dir, best.end,
				committed-1, s.dir)
		}
	}
	for _, other := range intact {
		// No checksum covers the epoch by which the shorter log has won.
		if p.mayLack == "" && inSync(other) && other.end > best.end {
			p.mayLack = fmt.Sprintf("%s ends in a later leader epoch, but lacks offsets %d to %d of %s", best.source.dir,
				best.end, other.end-1, other.source.dir)
		}
	}
	if p.mayLack == "" && !slices.ContainsFunc(intact, inSync) {
		p.mayLack = fmt.Sprintf("broker %d was not in sync", best.source.NodeID)
	}
	r.noteEarlierCopies(p, known, best, all)
}

// noteEarlierCopies names the survivors that have records from before the start of the chosen one. Leaving those
// out is a loss unless the leader has deleted them too, because a follower may have done so for its own disk budget.
func (r *run) noteEarlierCopies(p *partition, known *kafkaPartition, chosen survivingReplica, all []survivingReplica) {
	remote := r.remoteLog(p)
	deletedByLeader := slices.ContainsFunc(all, func(s survivingReplica) bool {
		return known != nil && s.source.NodeID == known.leader && s.start >= chosen.start
	})
	for _, other := range all {
		to := min(other.end, chosen.start)
		switch {
		case other.start >= to, chosen.needsSalvage && remote.Empty():
		case remote.Empty():
			deleted := fmt.Sprintf("%s has deleted offsets %d to %d, which %s still has", chosen.source.dir, other.start,
				to-1, other.source.dir)
			if deletedByLeader || p.mayLack != "" {
				r.note("%v: %s", p.tp, deleted)
			} else {
				p.mayLack = deleted
			}
		case max(other.start, remote.Start) < min(to, remote.End):
			r.note("%v: offsets %d to %d are left to tiered storage, which was not checked. If it has lost them, %s "+
				"still has a copy", p.tp, max(other.start, remote.Start), min(to, remote.End)-1, other.source.dir)
		}
	}
}

// survivorOptions returns the parameters with which a replica's broker would open it.
func (r *run) survivorOptions(p *partition, s *source) (storage.LogConfig, storage.OpenOptions) {
	cfg := storage.DefaultLogConfig()
	cfg.Tiering.Enabled = r.remoteLog(p) != nil
	// Only the log's own manifest counts as evidence of a hole. Any other gap may be the work of compaction.
	cfg.Compact = true
	o := storage.OpenOptions{NowMillis: r.o.Now().UnixMilli(), Logger: slog.New(slog.DiscardHandler),
		CleanShutdown: s.Clean, RecoveryPoint: s.recoveryPoint(p.tp), LogStart: s.LogStarts[p.tp], FirstDirty: math.MaxInt64}
	o.BootID = r.o.BootID
	o.ExpectManifest = dirs.HasManifests(r.o.FS, s.dir)
	return cfg, o
}

// overlay returns a file system whose changes stay in memory.
func (r *run) overlay() vfs.FS { return vfs.NewOverlay(r.o.FS, maxOverlayBytes, r.o.Now()) }

// openSurvivor opens a replica without changing any file.
func (r *run) openSurvivor(p *partition, s *source) (*storage.Log, error) {
	cfg, o := r.survivorOptions(p, s)
	return storage.OpenLog(r.overlay(), s.dir+"/"+partitionName(p.tp), p.tp, p.id, cfg, o)
}

// examine opens a replica as its broker would at startup and verifies it, without changing any file.
func (r *run) examine(p *partition, s *source) survivingReplica {
	replica := survivingReplica{source: s, epoch: -1}
	cfg, o := r.survivorOptions(p, s)
	truncated := false
	o.OnTruncation = func(t storage.Truncation) { truncated = truncated || !t.Padding }
	overlay := r.overlay()
	dir := s.dir + "/" + partitionName(p.tp)
	l, err := storage.OpenLog(overlay, dir, p.tp, p.id, cfg, o)
	if err == nil {
		defer l.Discard()
		err = verifyAll(l, o.NowMillis)
	}
	if err == nil {
		var files partitionFiles
		files, err = readPartitionFiles(overlay, dir)
		replica.segments = files.bases
	}
	if err != nil {
		replica.damage = fmt.Sprintf("the log in %s cannot be checked: %v", s.dir, err)
		return replica
	}
	replica.start = l.LogStartOffset()
	replica.bytes = l.Size()
	if replica.end = l.LogEndOffset(); replica.end > 0 {
		replica.epoch = l.EpochOf(replica.end - 1)
	}
	replica.needsSalvage = l.Integrity().NeedsRepair() || r.lostItsStart(p, l)
	replica.damage = strings.Join(r.describeDamage(p, l, s, truncated), "; ")
	return replica
}

// describeDamage lists all that a verified log lacks. truncated is true if opening it has cut off its end.
func (r *run) describeDamage(p *partition, l *storage.Log, s *source, truncated bool) (found []string) {
	add := func(format string, args ...any) { found = append(found, fmt.Sprintf(format, args...)) }
	end := l.LogEndOffset()
	if damaged := l.Integrity().Damaged(); len(damaged) > 0 {
		add("offsets %v are missing or corrupt in %s", damaged, s.dir)
	}
	if point := max(s.recoveryPoint(l.Partition()), s.HighWatermarks[l.Partition()]); end < point {
		add("offsets %d to %d are missing or corrupt in %s", end, point-1, s.dir)
	}
	if truncated {
		add("the log in %s is invalid from offset %d on", s.dir, end)
	}
	if slices.ContainsFunc(r.sources, s.olderThan) {
		add("%s has missed a startup of its broker, so it may be an older copy", s.dir)
	}
	if r.lostItsStart(p, l) {
		add("no deletion explains why the log in %s starts at offset %d", s.dir, l.LogStartOffset())
	}
	return found
}

package storage

import (
	"io/fs"
	"slices"
	"strings"

	"github.com/kbroker/kbroker/storage/manifest"
)

// This file decides what happens to each file of a partition's directory at startup. It does no I/O.

// fileRole is what a file means to a log that is being opened.
type fileRole int

const (
	// roleForeign: the file is left alone.
	roleForeign fileRole = iota
	// roleSegment: a .log file is compared with the manifest and, after a crash, recovered. If the manifest lists one that
	// is missing, an empty file takes its place. One that starts within a complete segment is set aside.
	roleSegment
	// roleIndex and roleTxnIndex: the file is removed if it has no segment, and rebuilt if it doesn't match its segment.
	roleIndex
	roleTxnIndex
	// roleSnapshot: the latest usable producer snapshot is loaded. Those above the recovery point are removed.
	roleSnapshot
	// roleEpochs: leader-epoch-checkpoint is loaded, and corrected or rebuilt from the batches.
	roleEpochs
	// roleTopicID and rolePartitionMark: the log isn't opened if the file names another one. A missing file is created.
	roleTopicID
	rolePartitionMark
	// roleManifest: the files are read, and removed if they are unusable.
	roleManifest
	// roleRewinds: a mirror's rewinds are loaded. Log.FinishRewind completes a pending one.
	roleRewinds
	// roleMoveMark: OpenOptions.OnMoveMark is called.
	roleMoveMark
	// roleSwap: a .log.swap file and its indexes replace the segments that it covers, before anything else is planned.
	roleSwap
	// roleUnfinished: the other output of an interrupted compaction or repair is removed.
	roleUnfinished
	// roleLeftover: a .deleted or .tmp file is removed, unless another program has it open.
	roleLeftover
	// roleSetAside: a .cut file is removed once it is SetAsideMillis old.
	roleSetAside
	numRoles
)

// roleOf returns the role of the file with the given name.
func roleOf(name string, keepsManifest bool) fileRole {
	_, suffix, _ := SplitFileName(name)
	_, isCut := parseCutFile(name)
	switch {
	case suffix == suffixLog:
		return roleSegment
	case suffix == suffixIndex, suffix == suffixTimes:
		return roleIndex
	case suffix == suffixTxns:
		return roleTxnIndex
	case suffix == suffixSnapshot:
		return roleSnapshot
	case name == leaderEpochFile:
		return roleEpochs
	case name == partitionMetadataFile:
		return roleTopicID
	case isPartitionMark(name):
		return rolePartitionMark
	case keepsManifest && manifest.IsFile(name):
		return roleManifest
	case name == rewindsFile, name == pendingRewindFile:
		return roleRewinds
	case name == moveMark:
		return roleMoveMark
	case suffix == suffixLog+suffixSwap:
		return roleSwap
	case strings.HasSuffix(name, suffixCleaned), strings.HasSuffix(name, suffixSwap):
		return roleUnfinished
	case strings.HasSuffix(name, suffixDeleted), strings.HasSuffix(name, suffixTemp):
		return roleLeftover
	case isCut:
		return roleSetAside
	}
	return roleForeign
}

// dirListing is all that a plan depends on, apart from the OpenOptions.
type dirListing struct {
	keepsManifest bool
	// names has the names of the files, by their role.
	names [numRoles][]string
	// logFiles describes the .log files, by base offset.
	logFiles map[int64]fs.FileInfo
	manifest manifest.Stored
	// epochsStart is where the leader epoch checkpoint starts. That is the only record of a deletion that versions
	// without a manifest leave. It is set only for a log without a manifest in a cluster.
	epochsStart int64
	// compacted is true if compaction may have left gaps.
	compacted bool
}

func (d *dirListing) add(name string) {
	role := roleOf(name, d.keepsManifest)
	d.names[role] = append(d.names[role], name)
}

func (d *dirListing) has(role fileRole) bool { return len(d.names[role]) > 0 }

// offsets returns the sorted offsets in the names of the files with a role.
func (d *dirListing) offsets(role fileRole) (offsets []int64) {
	for _, name := range d.names[role] {
		offset, _, _ := SplitFileName(name)
		offsets = append(offsets, offset)
	}
	slices.Sort(offsets)
	return offsets
}

// logBytes returns the size of a .log file, or 0 if it is missing.
func (d *dirListing) logBytes(base int64) int64 {
	if file := d.logFiles[base]; file != nil {
		return file.Size()
	}
	return 0
}

// planSwap returns the segments that a .log.swap file replaces, given the offsets of its valid batches. If the file is
// corrupt, it is discarded as long as no old segment has been removed. After that its valid part is all that is left,
// and the manifest shows what is missing.
func planSwap(d *dirListing, valid OffsetRange, corrupt bool) (replaced []int64, discard bool) {
	segments := d.offsets(roleSegment)
	from, hasOriginal := slices.BinarySearch(segments, valid.Start)
	if corrupt && hasOriginal {
		return nil, true
	}
	to, _ := slices.BinarySearch(segments, max(valid.End, valid.Start+1))
	return segments[from:to], false
}

// openPlan is what to do with a directory that has no roleSwap file. Segments are given by their base offsets.
type openPlan struct {
	// remove are the names of files to remove. Those in removeIfUnused may stay if another program has them open.
	remove, removeIfUnused []string
	// missing are the segments that get an empty file, so that the log can treat them like shortened ones.
	missing []int64
	// nested are the segments to set aside.
	nested []int64
	// segments are those that the log then has. If there are none, it starts empty at start.
	segments []int64
	// records are the manifest's records for them.
	records []manifest.Record

	start manifest.Start
	// ignoredStart is a checkpointed log start offset that isn't believed, or 0.
	ignoredStart int64
	// gapsBelow is the lowest value of manifest.GapsBelow.
	gapsBelow int64

	// recoveryPoint is the offset up to which the log was durable. A crash can't have lost anything below intactEnd.
	recoveryPoint, intactEnd int64
	// requiredEnd is the offset up to which missing records at the log's end are damage, or 0.
	requiredEnd int64
}

func planOpen(d *dirListing, o *OpenOptions) openPlan {
	p := openPlan{segments: d.offsets(roleSegment), start: manifest.Start{Offset: o.LogStart}}
	if d.manifest.Found {
		p.start = d.manifest.Start // unlike the checkpoint, it has a checksum
	}
	if o.JournaledStart > p.start.Offset {
		p.start = manifest.Start{Offset: o.JournaledStart}
	}
	lostManifest := d.keepsManifest && o.ExpectManifest && !d.manifest.Found
	if n := len(p.segments); lostManifest && d.compacted && n > 1 {
		p.gapsBelow = p.segments[n-1] // a gap in a closed segment proves nothing any more
	}
	p.planListedSegments(d)
	p.planRemovals(d)
	p.planNestedSegments(d)
	p.planStart(d, o)
	p.planEnd(d, o)
	return p
}

// planListedSegments finds the segments that the manifest requires.
func (p *openPlan) planListedSegments(d *dirListing) {
	for _, r := range append(p.rememberedDamage(d), d.manifest.Records...) {
		if r.End > p.start.Offset {
			p.records = append(p.records, r)
			p.require(r.Start)
			p.require(r.End) // a closed segment always has a successor
		}
	}
}

// rememberedDamage returns those records of an outdated manifest that show damage, and whose segments still have the
// same offsets. A missing segment that was known has an empty file.
func (p *openPlan) rememberedDamage(d *dirListing) (records []manifest.Record) {
	for _, r := range d.manifest.Outdated {
		i, exists := slices.BinarySearch(p.segments, r.Start)
		sameOffsets := exists && i+1 < len(p.segments) && p.segments[i+1] == r.End
		damaged := len(r.Missing) > 0 || r.StaleState || d.logBytes(r.Start) < r.Bytes
		relisted := len(d.manifest.Records) > 0 && d.manifest.Records[0].Start < r.End
		if sameOffsets && damaged && !relisted {
			records = append(records, r)
		}
	}
	return records
}

func (p *openPlan) require(base int64) {
	if i, exists := slices.BinarySearch(p.segments, base); !exists {
		p.segments = slices.Insert(p.segments, i, base)
		p.missing = append(p.missing, base)
	}
}

func (p *openPlan) planRemovals(d *dirListing) {
	p.remove, p.removeIfUnused = slices.Clone(d.names[roleUnfinished]), d.names[roleLeftover]
	for _, name := range slices.Concat(d.names[roleIndex], d.names[roleTxnIndex]) {
		base, _, _ := SplitFileName(name)
		if _, hasSegment := slices.BinarySearch(p.segments, base); !hasSegment {
			p.remove = append(p.remove, name)
		}
	}
}

// planNestedSegments finds the segments that start within a complete one, as those of an older copy do that compaction
// has merged since. They would hide the rest of that segment.
func (p *openPlan) planNestedSegments(d *dirListing) {
	for _, r := range p.records {
		if d.logBytes(r.Start) == r.Bytes && len(r.Missing) == 0 {
			from, _ := slices.BinarySearch(p.segments, r.Start+1)
			to, _ := slices.BinarySearch(p.segments, r.End)
			p.nested = append(p.nested, p.segments[from:to]...)
			p.segments = slices.Delete(p.segments, from, to)
		}
	}
}

// planStart determines the log start offset, and whether a recorded deletion explains it (see log_start.go).
func (p *openPlan) planStart(d *dirListing, o *OpenOptions) {
	inJournal := o.JournaledStart > 0 && o.JournaledStart == p.start.Offset
	stored, recorded := p.start, d.manifest.Found || inJournal
	if o.future {
		stored, recorded = manifest.Start{Offset: o.LogStart}, false
	}
	// A cluster's only replica deletes no records on the word of the checkpoint alone: no other could correct it.
	if o.OnlyCopy && o.ExpectManifest && !recorded && stored.Offset > d.epochsStart {
		p.ignoredStart, stored = stored.Offset, manifest.Start{}
	}
	p.start = manifest.Start{Offset: max(stored.Offset, 0)}
	if len(p.segments) > 0 {
		p.start.Offset = max(stored.Offset, p.segments[0])
	}
	switch {
	case p.start.Offset == 0, !d.keepsManifest:
	case recorded:
		p.start.Unverified = stored.Unverified || p.start.Offset != stored.Offset
	case o.ExpectManifest:
		p.start.Unverified = true
	case o.Replica:
		p.start.Unverified = p.start.Offset > d.epochsStart
	}
}

// planEnd determines what is known about the log's end before any batch is read.
func (p *openPlan) planEnd(d *dirListing, o *OpenOptions) {
	p.recoveryPoint = o.RecoveryPoint
	if d.manifest.DurableEnd > 0 {
		p.recoveryPoint = max(p.recoveryPoint, d.manifest.DurableEnd)
	}
	p.intactEnd = p.recoveryPoint
	if n := len(p.records); n > 0 {
		p.intactEnd = max(p.intactEnd, p.records[n-1].End)
	}
	p.requiredEnd = requiredEnd(d, o)
	if start := p.start.Offset; len(p.segments) == 0 && p.hasLostEnd(OffsetRange{Start: start, End: start}) {
		p.require(max(lostSegmentBase(d, start), p.requiredEnd-MaxRelativeOffset))
	}
}

// lostSegmentBase returns the base offset for an empty file in place of the unlisted segment that had the log start
// offset. A base offset above the original one would hide that file's records if it is put back.
func lostSegmentBase(d *dirListing, start int64) int64 {
	for _, base := range slices.Backward(d.offsets(roleIndex)) {
		if base <= start {
			return base
		}
	}
	if slices.Contains(d.offsets(roleSnapshot), start) {
		return start // no batch straddles it, and the producer state is rebuilt from the first segment's snapshot
	}
	return max(start-maxStraddledOffsets, 0)
}

// requiredEnd returns the end that a log keeps if its last records are gone. Every replica keeps it, because the others
// may have lost the same records, and their offsets must not be reused.
//
// A replica's leader epochs must describe the missing offsets, or it would seem to have diverged. Its directory may be
// an older copy, so the recovery point counts only as far as a producer snapshot shows that the directory has come.
func requiredEnd(d *dirListing, o *OpenOptions) int64 {
	switch {
	case !d.keepsManifest:
		return 0
	case o.OnlyCopy:
		return o.RecoveryPoint
	case o.Replica && d.has(roleEpochs) && d.has(roleSnapshot):
		return min(o.RecoveryPoint, slices.Max(d.offsets(roleSnapshot)))
	}
	return 0
}

// hasLostEnd reports whether a last segment with the given offsets lacks durable records that must count as damage.
func (p *openPlan) hasLostEnd(last OffsetRange) bool {
	return max(last.End, p.start.Offset) < p.requiredEnd && p.requiredEnd-last.Start <= MaxRelativeOffset
}

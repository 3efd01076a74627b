package cluster

import (
	"context"
	"slices"
	"sync/atomic"

	"github.com/kbroker/kbroker/cluster/diskbudget"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/vfs"
)

// room tracks the diskbudget.Room of the budget or of a data directory. It is safe for concurrent use.
type room struct {
	// dir is the path of the data directory, and empty for the budget.
	dir string
	// measured is nil while the room is unknown.
	measured atomic.Pointer[measuredRoom]
	// lastRejection is diskBudget.rejectedWrites as of the latest write that this room was too small for.
	lastRejection atomic.Int64
	// writeFailed is the next diskbudget.Directory's field of that name.
	writeFailed atomic.Bool
	// crowded is set while the dirty bytes exceed the room, as of the cleaner's latest scan.
	crowded atomic.Bool
}

// measuredRoom is a room as it was when all logs had usedBytes.
type measuredRoom struct {
	diskbudget.Room
	usedBytes int64
}

func (r *room) isBudget() bool { return r.dir == "" }

func (r *room) holds(l *storage.Log) bool { return r.isBudget() || r.dir == l.DataDirPath() }

// at returns the room when all logs have usedBytes. What was appended since the measurement counts for every directory.
func (r *room) at(usedBytes int64) (left diskbudget.Room, known bool) {
	m := r.measured.Load()
	if m == nil {
		return diskbudget.Room{}, false
	}
	return m.After(usedBytes - m.usedBytes), true
}

// pressure says how badly a log's space is needed.
type pressure struct {
	// short means that space is freed without the usual intervals and delays.
	short bool
	// urgent means that waiting for more dirty bytes could use up a room, or has.
	urgent bool
	// mergeBytes is the size up to which compaction may merge segments, or 0 if only segment.bytes limits that.
	mergeBytes int64
}

// rejectsIn reports whether a room was too small for a write, and no check has found space since.
func (d *diskBudget) rejectsIn(r *room) bool { return r.lastRejection.Load() > d.pastRejections.Load() }

// pressureOn combines the state of the budget with that of the log's data directory.
func (d *diskBudget) pressureOn(l *storage.Log) (p pressure) {
	used := d.estimate()
	for _, r := range d.rooms {
		if !r.holds(l) {
			continue
		}
		rejects := d.rejectsIn(r)
		left, known := r.at(used)
		p.short = p.short || rejects || left.MissingBytes() > 0
		p.urgent = p.urgent || rejects || r.crowded.Load()
		if known && (p.mergeBytes == 0 || left.MergeBytes() < p.mergeBytes) {
			p.mergeBytes = left.MergeBytes()
		}
	}
	return p
}

// limitCleaning adds the limits of the log's rooms to a request.
func (d *diskBudget) limitCleaning(l *storage.Log, r storage.CleanRequest) storage.CleanRequest {
	r.MergeBytes = d.pressureOn(l).mergeBytes
	r.ShortOfSpace = func() bool { return d.pressureOn(l).short }
	r.CopiedBytes = &d.cleanerBytes
	return r
}

// recordDirtyBytes compares each room with the dirty bytes of its logs.
func (d *diskBudget) recordDirtyBytes(states map[*storage.Log]cleanState) {
	used := d.estimate()
	for _, r := range d.rooms {
		dirtyBytes := int64(0)
		for l, state := range states {
			if r.holds(l) {
				dirtyBytes += state.CleanableBytes
			}
		}
		left, known := r.at(used)
		crowded := known && dirtyBytes > left.FreeBytes
		if crowded && !r.isBudget() {
			// The estimate also grows with other directories, and with the logs that were opened after the measurement.
			_, free := d.fs.Usage(r.dir)
			crowded = dirtyBytes > free
		}
		r.crowded.Store(crowded)
	}
}

// shortDirectories returns the data directories whose room is short, and how many bytes each lacks.
func (d *diskBudget) shortDirectories() map[*room]int64 {
	short := map[*room]int64{}
	for _, r := range d.rooms {
		if left, _ := r.at(d.estimate()); !r.isBudget() && left.MissingBytes() > 0 {
			short[r] = left.MissingBytes()
		}
	}
	return short
}

// nearsCleanersRoom reports whether a data directory has little more room than clients leave to the cleaner.
func (d *diskBudget) nearsCleanersRoom() bool {
	return slices.ContainsFunc(d.rooms, func(r *room) bool {
		left, _ := r.at(d.estimate())
		kept, _, _ := left.KeptFrom()
		return kept > 0 && left.FreeBytes < kept+kept/2
	})
}

// measureRooms measures the logs and the data directories, and returns the size of all logs.
func (n *Node) measureRooms(ctx context.Context) (usedBytes int64) {
	d := n.disk
	if d.limits.InMemory {
		return d.measure()
	}
	logBytes, largestCompacted := map[string]int64{}, map[string]int64{}
	usedBytes = n.cfg.Manager.MeasureLogs(func(dir string, bytes int64) { logBytes[dir] += bytes })
	n.eachOpen(ctx, func(p *replica.Partition) {
		if l := p.OpenedLog(); l.Config().Compact {
			largestCompacted[l.DataDirPath()] = max(largestCompacted[l.DataDirPath()], l.LargestSegmentBytes())
		}
	})

	online := map[string]bool{} // a failed disk may never respond
	for _, dir := range n.cfg.Manager.Dirs() {
		online[dir.Path] = dir.Err == nil
	}
	for _, r := range d.rooms {
		if r.isBudget() {
			continue
		}
		var measured *measuredRoom
		if online[r.dir] {
			measured = d.measureDirectory(r, logBytes[r.dir], largestCompacted[r.dir])
		}
		r.measured.Store(measured)
	}
	return usedBytes
}

// measureDirectory returns nil if the directory's room is unknown.
func (d *diskBudget) measureDirectory(r *room, logBytes, compactedSegmentBytes int64) *measuredRoom {
	found := diskbudget.Directory{LogBytes: logBytes, CompactedSegmentBytes: compactedSegmentBytes,
		OutOfInodes: vfs.InodesOf(d.fs, r.dir).Exhausted(), WriteFailed: r.writeFailed.Swap(false)}
	found.TotalBytes, found.FreeBytes = d.fs.Usage(r.dir)
	left, known := found.Room()
	if !known {
		return nil
	}
	return &measuredRoom{Room: left, usedBytes: d.estimate()}
}

// rollForRoom rolls the active segments that are large beside one of their rooms, whatever their policy or tier.
func (n *Node) rollForRoom(ctx context.Context, usedBytes int64) {
	for _, r := range n.disk.rooms {
		left, known := r.at(usedBytes)
		if !known || !left.MayNeedRolls(usedBytes) {
			continue
		}
		var active []diskbudget.ActiveSegment[*replica.Partition]
		n.eachOpen(ctx, func(p *replica.Partition) {
			if l := p.OpenedLog(); l.Err() == nil && r.holds(l) {
				active = append(active, diskbudget.ActiveSegment[*replica.Partition]{Log: p, Bytes: l.ActiveBytes(),
					Uploaded: isUploaded(p, l)})
			}
		})

		now, compacted := n.cfg.Clock.NowMillis(), false
		for _, s := range diskbudget.ChooseRolls(active, left) {
			if l := s.Log.OpenedLog(); l != nil && ctx.Err() == nil {
				s.Log.RollEarly(l, now, min(s.Bytes, diskbudget.MinRollBytes))
				compacted = compacted || l.Config().Compact
			}
		}
		if compacted { // the dirty bytes may exceed the room before the cleaner's next round
			n.cleaner.wake()
		}
	}
}

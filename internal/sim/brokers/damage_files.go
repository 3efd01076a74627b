package brokers

import (
	"encoding/binary"
	"errors"
	"io/fs"
	"math"
	"path"
	"slices"
	"strings"

	"github.com/kbroker/kbroker/cluster/quorum"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/vfs"
)

// DamageKind is something that happens to a broker's storage while the broker is down.
type DamageKind string

const (
	// OlderDisk replaces the data directory with an older copy.
	OlderDisk DamageKind = "older disk"
	// OlderPartitions replaces some partitions' directories with older copies, and keeps the checkpoint files.
	OlderPartitions DamageKind = "older partitions"
	// MissingPartitions removes some partitions' directories.
	MissingPartitions DamageKind = "missing partitions"
	// LostTails removes the latest bytes of some logs.
	LostTails DamageKind = "lost tails"
	// MissingSegments removes or empties one segment of some logs.
	MissingSegments DamageKind = "missing segments"
	// RemovedLogs removes the oldest or all segments of some logs, as a clean-up script does on a nearly full disk. The
	// broker may then defer its repairs.
	RemovedLogs DamageKind = "removed logs"
	// LostManifests is like MissingSegments, and removes the manifests of those logs too.
	LostManifests DamageKind = "lost manifests"
	// CorruptSegments overwrites four bytes in some logs.
	CorruptSegments DamageKind = "corrupt segments"
	// UnreadableSectors makes reads of one sector fail in some logs. That also happens while the broker runs.
	UnreadableSectors DamageKind = "unreadable sectors"
	// LostMetadata removes the metadata log or its vote, corrupts it, or replaces it with an older copy.
	LostMetadata DamageKind = "lost metadata"
)

// AllDamage lists all kinds of damage.
func AllDamage() []DamageKind {
	return []DamageKind{OlderDisk, OlderPartitions, MissingPartitions, LostTails, MissingSegments, LostManifests,
		CorruptSegments, LostMetadata, UnreadableSectors, RemovedLogs}
}

const metadataDir = dataDir + "/" + quorum.MetadataTopic + "-0"

// diskDamage changes the files of a node that is down.
type diskDamage struct {
	w *world
	n *node
}

func (d diskDamage) check(err error) {
	if err != nil && !errors.Is(err, fs.ErrNotExist) && !vfs.Unreadable(err) {
		d.w.Broken("Recovery", "the disk of node %d can't be damaged: %v", d.n.id, err)
	}
}

func (d diskDamage) applyOne() {
	w, n := d.w, d.n
	kind := w.cfg.Damage[w.Rand.IntN(len(w.cfg.Damage))]
	old := diskCopy{fs: n.fs.Clone(), brokerEpoch: math.MaxInt64}
	if len(n.copies) > 0 {
		old = n.copies[w.Rand.IntN(len(n.copies))]
	}
	w.Note("-- node %d comes back with: %s", n.id, kind)
	switch kind {
	case OlderDisk:
		now := n.fs
		n.fs = old.fs.Clone()
		if !w.mayRollBackQuorum(n, old.brokerEpoch) {
			d.replaceDir(now, metadataDir)
		}
	case LostMetadata:
		d.damageMetadata(old)
	default:
		n.nearlyFull = n.nearlyFull || (kind == RemovedLogs && w.Chance(0.5))
		all := w.Chance(0.5)
		for _, tp := range w.partitions() {
			if all || w.Chance(0.4) {
				d.damageLog(kind, old, path.Join(dataDir, tp.String()))
			}
		}
	}
}

func (d diskDamage) damageLog(kind DamageKind, old diskCopy, dir string) {
	w, disk, segments := d.w, d.n.fs, d.segments(dir)
	if kind == MissingSegments && d.n.boots > 0 && len(segments) > 1 {
		// A power failure may have come before the latest closed segment was listed in the manifest.
		segments = slices.Delete(segments, len(segments)-2, len(segments)-1)
	}
	switch {
	case kind == OlderPartitions:
		d.replaceDir(old.fs, dir)
	case kind == MissingPartitions:
		d.check(disk.RemoveAll(dir))
	case len(segments) == 0:
	case kind == LostTails:
		d.loseTail(segments[max(len(segments)-1-w.Rand.IntN(2), 0):])
	case kind == RemovedLogs:
		d.removeSegments(segments[:1+w.Rand.IntN(len(segments))], w.Chance(0.5))
	case kind == CorruptSegments:
		d.corrupt(segments[w.Rand.IntN(len(segments))])
	case kind == UnreadableSectors:
		d.loseSector(segments[w.Rand.IntN(len(segments))])
	case w.Chance(0.5):
		d.check(disk.Remove(segments[w.Rand.IntN(len(segments))]))
	default:
		d.check(vfs.WriteFile(disk, segments[w.Rand.IntN(len(segments))], nil, false))
	}
	if kind == LostManifests || w.cfg.Faulty.NoManifests {
		d.removeManifests(dir)
	}
}

func (d diskDamage) damageMetadata(old diskCopy) {
	w, n, segments := d.w, d.n, d.segments(metadataDir)
	if len(n.quorum.Voters) < minVoters || len(n.copies) == 0 || len(segments) == 0 {
		return // the node may be the only voter
	}
	// A corrupt last entry looks like an interrupted write, and is dropped like a lost tail.
	mayShorten := d.knowsSyncedEnd() || w.mayRollBackQuorum(n, math.MaxInt64)
	switch how := w.Rand.IntN(5); {
	case how == 0:
		d.check(n.fs.RemoveAll(metadataDir))
	case how == 1:
		d.check(n.fs.Remove(path.Join(metadataDir, quorum.QuorumStateFile)))
	case how == 2 && mayShorten:
		d.corrupt(segments[w.Rand.IntN(len(segments))])
	case how == 3 && mayShorten:
		d.loseTail(segments[len(segments)-1:])
	case w.mayRollBackQuorum(n, old.brokerEpoch):
		d.replaceDir(old.fs, metadataDir)
	}
}

// knowsSyncedEnd reports whether the disk shows where the metadata log ends. A power failure may take that away.
func (d diskDamage) knowsSyncedEnd() bool {
	b, err := vfs.ReadFile(d.n.fs, path.Join(metadataDir, quorum.SyncedEndFile), math.MaxInt32)
	return err == nil && len(b) >= 8 && !d.n.lostPower && int64(binary.BigEndian.Uint64(b)) >= d.n.quorum.LogEndOffset
}

// segments returns the paths of a directory's .log files, oldest first.
func (d diskDamage) segments(dir string) (names []string) {
	entries, err := d.n.fs.ReadDir(dir)
	d.check(err)
	for _, e := range entries {
		if strings.HasSuffix(e.Name(), ".log") {
			names = append(names, path.Join(dir, e.Name()))
		}
	}
	return names
}

// removeSegments removes .log files, and optionally the indexes that belong to them.
func (d diskDamage) removeSegments(names []string, withIndexes bool) {
	extensions := []string{".log"}
	if withIndexes {
		extensions = append(extensions, ".index", ".timeindex", ".txnindex")
	}
	for _, name := range names {
		for _, extension := range extensions {
			d.check(d.n.fs.Remove(strings.TrimSuffix(name, ".log") + extension))
		}
	}
}

// removeManifests removes the files that list a log's segments, and the partition's mark, as a downgrade does. The mark
// stays if a power failure has emptied partition.metadata: nothing could then tell the log from a later topic's.
func (d diskDamage) removeManifests(dir string) {
	entries, err := d.n.fs.ReadDir(dir)
	d.check(err)
	_, err = storage.ReadTopicID(d.n.fs, dir)
	hasTopicID := err == nil
	for _, e := range entries {
		name, _ := storage.ParseFileName(e.Name())
		if storage.IsManifest(e.Name()) || (name.Kind == storage.FileManifest && hasTopicID) {
			d.check(d.n.fs.Remove(path.Join(dir, e.Name())))
		}
	}
}

// loseTail shortens the first of the segments, and removes the others.
func (d diskDamage) loseTail(segments []string) {
	d.edit(segments[0], func(b []byte) []byte { return b[:d.w.Rand.IntN(len(b))] })
	for _, name := range segments[1:] {
		d.check(d.n.fs.Remove(name))
	}
}

func (d diskDamage) corrupt(name string) {
	d.edit(name, func(b []byte) []byte {
		copy(b[d.w.Rand.IntN(len(b)):], "\xde\xad\xbe\xef")
		return b
	})
}

func (d diskDamage) loseSector(name string) {
	const sectorBytes = 512
	if info, err := d.n.fs.Stat(name); err == nil && info.Size() > 0 {
		from := d.w.Rand.Int64N(info.Size()) / sectorBytes * sectorBytes
		d.w.Note("%s on node %d is unreadable at byte %d of %d", name, d.n.id, from, info.Size())
		d.check(d.n.fs.SetUnreadable(name, from, min(sectorBytes, info.Size()-from)))
	}
}

// edit rewrites a file, unless it is empty or unreadable.
func (d diskDamage) edit(name string, change func([]byte) []byte) {
	b, err := vfs.ReadFile(d.n.fs, name, math.MaxInt32)
	d.check(err)
	if err == nil && len(b) > 0 {
		d.check(vfs.WriteFile(d.n.fs, name, change(slices.Clone(b)), false))
	}
}

// replaceDir replaces a directory of files with the one on another disk, or removes it if that disk has none.
func (d diskDamage) replaceDir(from *vfs.Mem, dir string) {
	d.check(d.n.fs.RemoveAll(dir))
	entries, err := from.ReadDir(dir)
	if err != nil {
		d.check(err)
		return
	}
	d.check(d.n.fs.MkdirAll(dir))
	for _, e := range entries {
		b, err := vfs.ReadFile(from, path.Join(dir, e.Name()), math.MaxInt32)
		d.check(errors.Join(err, vfs.WriteFile(d.n.fs, path.Join(dir, e.Name()), b, false)))
	}
}

// settledCopy returns a disk on which all changes are durable, so that a later power failure doesn't undo the damage.
func settledCopy(disk *vfs.Mem) *vfs.Mem {
	return disk.Crash(vfs.CrashOptions{Unsynced: vfs.KeepAll})
}

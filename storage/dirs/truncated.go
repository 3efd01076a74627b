package dirs

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/vfs"
)

const (
	// truncatedSuffix is the suffix of a directory with records that an unclean election has removed from a log. It ends
	// like that of a stray directory, so that older versions and Kafka ignore it.
	truncatedSuffix = "-truncated" + straySuffix
	// KeepTruncatedMillis is how long such a directory is kept: seven days.
	KeepTruncatedMillis = 7 * 24 * 3600_000
	// truncatedReadBytes is the size of one read from the log.
	truncatedReadBytes = 1 << 20
)

// errNoRoomForCopy is the reason why KeepMirrored keeps no copy.
var errNoRoomForCopy = errors.New("it would take the disk space that the records need when they are fetched again")

// KeepMirrored is KeepTruncated for a mirror's whole log, which is about to be emptied and fetched again. The logs of
// the earlier copies may be empty too, so it keeps a copy only if 1.5 times the size of all copies is free.
func (m *Manager) KeepMirrored(l *storage.Log) (dir string, err error) {
	d := m.dirOf(l)
	needed := d.copiedBytes.Load() + l.Size()
	if _, free := m.cfg.FS.Usage(d.path); free > 0 && free < needed+needed/2 {
		return "", errNoRoomForCopy
	}
	return m.KeepTruncated(l, l.LogStartOffset())
}

func (m *Manager) dirOf(l *storage.Log) *dataDir {
	return m.dirs[slices.IndexFunc(m.dirs, func(d *dataDir) bool { return d.path == l.DataDirPath() })]
}

// KeepTruncated copies a log's batches from the given offset on, before they are truncated. The copy is a directory of
// .log files beside the partition's directory, whose path it returns. Damaged ranges are skipped. After an error there
// is no copy.
func (m *Manager) KeepTruncated(l *storage.Log, from int64) (dir string, err error) {
	from = max(from, l.LogStartOffset())
	tp, end, dataDir := l.Partition(), l.LogEndOffset(), path.Dir(l.Dir())
	// The name is the same if a truncation is retried, so that it leaves only one copy.
	name := fmt.Sprintf("-%d.%d_%d_%d%s", tp.Partition, from, end, l.EpochOf(end-1), truncatedSuffix)
	const maxName = 255
	dir = path.Join(dataDir, tp.Topic[:min(len(tp.Topic), maxName-len(name))]+name)
	err = m.cfg.FS.MkdirAll(dir)
	for err == nil && from < end {
		from, err = m.copySegment(l, dir, from, end)
	}
	if err == nil {
		err = vfs.SyncDirs(m.cfg.FS, []string{dir, dataDir})
	}
	if err != nil {
		return "", errors.Join(err, m.cfg.FS.RemoveAll(dir))
	}
	bytes, _, _ := m.measureCopy(dir) // after an error, the next ExpireTruncated counts it
	m.dirOf(l).copiedBytes.Add(bytes)
	return dir, nil
}

// copySegment copies the batches from an offset up to the end of its segment, or to the next damaged range, into a new
// file in dir. It returns the offset at which to continue.
func (m *Manager) copySegment(l *storage.Log, dir string, from, end int64) (next int64, err error) {
	if damaged := l.Integrity().Damaged().EndingAbove(from); len(damaged) > 0 {
		if damaged[0].Start <= from {
			return damaged[0].End, nil
		}
		end = min(end, damaged[0].Start)
	}
	name := path.Join(dir, storage.SegmentFileName(batchBase(l, from), storage.FileLog))
	f, err := m.cfg.FS.Open(name, os.O_RDWR|os.O_CREATE|os.O_TRUNC)
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	out, segment := io.NewOffsetWriter(f, 0), l.SegmentBaseOf(from)
	for next = from; next < end && l.SegmentBaseOf(next) == segment; {
		records, err := l.Read(next, end, truncatedReadBytes, true)
		if err != nil {
			return 0, err
		}
		err = writeChunks(out, records.Chunks)
		records.Release()
		if err != nil {
			return 0, err
		}
		next = max(records.Next, next+1)
	}
	return next, f.Sync()
}

// batchBase returns the base offset of the batch that contains an offset, or the offset if no readable batch does.
func batchBase(l *storage.Log, offset int64) int64 {
	found, err := l.Fingerprints(storage.OffsetRange{Start: offset, End: offset + 1})
	if err != nil || len(found.Batches) == 0 {
		return offset
	}
	return found.Batches[0].Offsets.Start
}

func writeChunks(out io.Writer, chunks []vfs.Chunk) (err error) {
	for _, c := range chunks {
		if c.Bytes != nil {
			_, err = out.Write(c.Bytes)
		} else {
			_, err = io.CopyN(out, io.NewSectionReader(c.File, c.Off, c.N), c.N)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// ExpireTruncated removes the directories that KeepTruncated wrote more than KeepTruncatedMillis before now.
func (m *Manager) ExpireTruncated(now int64) error {
	var errs []error
	for _, d := range m.dirs {
		if m.offline(d) != nil {
			continue
		}
		entries, err := m.cfg.FS.ReadDir(d.path)
		errs = append(errs, err)
		total := int64(0)
		for _, e := range entries {
			if e.IsDir() && strings.HasSuffix(e.Name(), truncatedSuffix) {
				keptBytes, err := m.expireTruncated(d, e.Name(), now)
				total += keptBytes
				errs = append(errs, err)
			}
		}
		d.copiedBytes.Store(total)
	}
	return errors.Join(errs...)
}

func (m *Manager) expireTruncated(d *dataDir, name string, now int64) (keptBytes int64, err error) {
	dir := path.Join(d.path, name)
	bytes, modified, err := m.measureCopy(dir)
	isBeingWritten := modified.IsZero()
	if err != nil || isBeingWritten || now-modified.UnixMilli() < KeepTruncatedMillis {
		return bytes, err
	}
	m.cfg.Logger.Info("removing the expired copy of truncated records", "dir", dir)
	return 0, m.removeWhenFree(d, name)
}

// measureCopy returns the size of a directory's files, and their latest modification time, which is zero without files.
func (m *Manager) measureCopy(dir string) (bytes int64, modified time.Time, err error) {
	files, err := m.cfg.FS.ReadDir(dir)
	for _, f := range files {
		info, err := f.Info()
		if err != nil {
			return bytes, modified, err
		}
		bytes += info.Size()
		if info.ModTime().After(modified) {
			modified = info.ModTime()
		}
	}
	return bytes, modified, err
}

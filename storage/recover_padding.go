package storage

import (
	"errors"
	"io/fs"
	"slices"

	"github.com/kbroker/kbroker/storage/manifest"
	"github.com/kbroker/kbroker/storage/vfs"
)

// A roll truncates the padding without a sync, so a power loss can bring it back in a closed segment. The next sync
// includes that segment, before the manifest lists it as durable and before the recovery point passes its end. Zeros in
// any other closed segment are damage. So are zeros that may stand for lost batches: those in a segment whose successor
// doesn't start exactly where the batches end.

// mayHaveUnsyncedRoll reports whether segment i is closed, and the previous process may not have synced it since.
// records start with the manifest's record for that segment, if there is one.
func (op *opener) mayHaveUnsyncedRoll(i int, records []manifest.Record) bool {
	v := op.view
	if op.options.CleanShutdown || i == len(v.segments)-1 || v.endOf(i) < op.options.RecoveryPoint {
		return false
	}
	listedAsDurable := len(records) > 0 && records[0].Start == v.segments[i].base && !records[0].Unsynced
	return !listedAsDurable
}

// finishRoll removes the padding of closed segment i, and returns what its file is like then. It leaves everything else
// to recovery.
func (op *opener) finishRoll(i int, file fs.FileInfo) (fs.FileInfo, error) {
	s, end, size := op.view.segments[i], op.view.endOf(i), file.Size()
	// If only the process has crashed, the padding is gone from the file, but may still be on the disk.
	s.durability.dirty.Store(true)
	if size == 0 || size%op.log.padding.page != 0 {
		return file, nil
	}

	h, err := s.acquire()
	if err != nil {
		return nil, err
	}
	defer h.unref()
	pos, found, err := s.findPadding(h, end)
	if err != nil && !isBadData(err) {
		return nil, err
	}
	if !found {
		return file, nil
	}

	op.options.reportTruncation(Truncation{Segment: s.base, Position: pos, Offset: end, Bytes: size - pos,
		Cause: ErrZeroedBatch, Padding: true})
	if err := s.truncateLogFile(h, pos); err != nil {
		return nil, err
	}
	s.size.Store(pos)
	return s.stat(suffixLog)
}

// findPadding returns the position of the padding in a segment, provided that its batches end at offset end.
func (s *segment) findPadding(h *handle, end int64) (pos int64, found bool, err error) {
	size, unused := s.size.Load(), s.newIndexBuilder()
	indexes := func() ([]offsetEntry, []timeEntry, error) { return s.readIndexes(size) }
	from, _ := s.trustedStart(h, size, end, indexes, &unused)

	w := s.newWalker(h, from, size)
	defer w.close()
	next := s.base
	for w.next() {
		if err := s.log.checkCanceled(); err != nil {
			return 0, false, err
		}
		next = w.header.NextOffset()
	}
	if !errors.Is(w.err, ErrZeroedBatch) || next != end {
		return 0, false, w.err
	}
	found, err = s.log.padding.endsWithPadding(h.log, w.pos, size)
	return w.pos, found, err
}

// ListedAsDurable reports whether the manifest in a log's directory lists the segment with this base offset as durable.
func ListedAsDurable(fsys vfs.FS, dir string, base int64) (bool, error) {
	entries, err := fsys.ReadDir(dir)
	if err != nil {
		return false, err
	}
	var names []string
	for _, e := range entries {
		names = append(names, e.Name())
	}
	// Without a boot ID, only the durable segments are read.
	stored, err := manifest.New(fsys, dir, manifest.Options{}).Read(names)
	return slices.ContainsFunc(stored.Records, func(r manifest.Record) bool { return r.Start == base }), err
}

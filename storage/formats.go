package storage

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"os"
	"strconv"
	"strings"

	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/manifest"
	"github.com/kbroker/kbroker/storage/vfs"
)

// This file exports the parsers with which tools read a log's files directly, without calling OpenLog.

// FileKind is the type of a file in a partition directory. Package dirs defines the types of the files in a data
// directory.
type FileKind string

// These are the file types in a partition directory. For a segment's files, the value is the file name extension.
const (
	FileLog               FileKind = "log"
	FileIndex             FileKind = "index"
	FileTimeIndex         FileKind = "timeindex"
	FileTxnIndex          FileKind = "txnindex"
	FileSnapshot          FileKind = "snapshot"
	FileLeaderEpochs      FileKind = leaderEpochFile
	FilePartitionMetadata FileKind = partitionMetadataFile
	// FileMoveMark is an empty file that marks a future replica as complete.
	FileMoveMark FileKind = moveMark
	// FileManifest lists the closed segments.
	FileManifest FileKind = manifest.File
	// FileCut has batches that log recovery has set aside.
	FileCut FileKind = "cut"
)

// IsManifest reports whether a file in a partition directory lists segments.
func IsManifest(name string) bool { return manifest.IsFile(name) }

// FileName is a parsed file name.
type FileName struct {
	Kind FileKind
	// Base is the offset at the beginning of the name, or -1 if the name has none.
	Base int64
	// Leftover is the extension that marks a temporary or deleted file: .deleted, .cleaned, .swap or .tmp. It is empty for
	// other files.
	Leftover string
}

// ParseFileName parses the name of a file in a partition directory. For an unknown name it returns false, but the
// result's Leftover field is still valid.
func ParseFileName(name string) (FileName, bool) {
	n := FileName{Base: -1}
	if IsManifest(name) || isPartitionMark(name) {
		n.Kind = FileManifest
		return n, true
	}
	if _, ok := parseCutFile(name); ok {
		n.Kind = FileCut
		n.Base, _, _ = SplitFileName(name)
		return n, true
	}
	for _, suffix := range []string{suffixDeleted, suffixCleaned, suffixSwap, suffixTemp} {
		if rest, ok := strings.CutSuffix(name, suffix); ok {
			name, n.Leftover = rest, suffix
			break
		}
	}
	switch name {
	case leaderEpochFile, partitionMetadataFile, moveMark:
		n.Kind = FileKind(name)
		return n, true
	}
	base, suffix, ok := SplitFileName(name)
	if !ok {
		return n, false
	}
	n.Base = base
	switch suffix {
	case suffixLog, suffixIndex, suffixTimes, suffixTxns, suffixSnapshot:
		n.Kind = FileKind(suffix[1:])
		return n, true
	}
	return n, false
}

// SegmentFileName returns the name of the file of that kind in the segment that begins at base.
func SegmentFileName(base int64, kind FileKind) string { return offsetFile(base, "."+string(kind)) }

// Batches iterates over the batch headers of a .log file:
//
//	for b.Next() { b.Position(), b.Header() }
//	b.Err() // nil at the end; otherwise there is no complete batch at b.Position()
//
// Its memory use is bounded, even if the file is corrupt.
type Batches struct {
	w   walker
	buf []byte
}

// NewBatches returns an iterator over the batches between the file positions pos and end. A batch must start at pos.
func NewBatches(f vfs.File, pos, end int64) *Batches { return &Batches{w: newWalker(f, pos, end)} }

// Next advances to the next batch. It returns false at the end or after an error.
func (b *Batches) Next() bool { return b.w.next() || b.w.retry() }

// Header returns the current batch's header.
func (b *Batches) Header() batch.Header { return b.w.header }

// Position returns the position of the current batch, or, after an error, where a batch was expected.
func (b *Batches) Position() int64 { return b.w.pos }

// Err returns nil, a read error, or an error that wraps ErrTornBatch, ErrZeroedBatch or ErrInvalidBatch.
func (b *Batches) Err() error { return b.w.err }

// ValidCRC verifies the current batch's checksum without holding the whole batch in memory.
func (b *Batches) ValidCRC() (bool, error) {
	if b.buf == nil {
		b.buf = make([]byte, recoverBuffer)
	}
	ok, err := b.w.validCRC(b.buf)
	if errors.Is(err, vfs.ErrShortRead) {
		return false, nil
	}
	return ok, err
}

// Close releases the iterator's read buffer. It doesn't close the file.
func (b *Batches) Close() { b.w.close() }

// These constants are the entry sizes of the index files, in bytes.
const (
	OffsetIndexEntrySize = offsetEntrySize
	TimeIndexEntrySize   = timeEntrySize
	TxnIndexEntrySize    = txnEntrySize
)

// OffsetIndexEntry is one entry of an .index file.
type OffsetIndexEntry struct{ RelativeOffset, Position int32 }

// DecodeOffsetIndexEntry decodes OffsetIndexEntrySize bytes.
func DecodeOffsetIndexEntry(b []byte) OffsetIndexEntry {
	e := decodeOffsetEntry(b)
	return OffsetIndexEntry{RelativeOffset: e.rel, Position: e.pos}
}

// TimeIndexEntry is one entry of a .timeindex file.
type TimeIndexEntry struct {
	TimestampMillis int64
	RelativeOffset  int32
}

// IndexedTime returns the timestamp under which a batch is entered in the time index. It returns -1 for a batch that
// compaction has emptied, because a lookup by time would find no record in it.
func IndexedTime(h *batch.Header) int64 {
	if h.NumRecords == 0 {
		return noTimestamp
	}
	return h.MaxTimestamp
}

// DecodeTimeIndexEntry decodes TimeIndexEntrySize bytes.
func DecodeTimeIndexEntry(b []byte) TimeIndexEntry {
	e := decodeTimeEntry(b)
	return TimeIndexEntry{TimestampMillis: e.timestamp, RelativeOffset: e.rel}
}

// DecodeTxnIndexEntry decodes TxnIndexEntrySize bytes. A valid entry has version 0.
func DecodeTxnIndexEntry(b []byte) (t AbortedTxn, version int16) {
	be := binary.BigEndian
	return AbortedTxn{
		ProducerID:       int64(be.Uint64(b[2:])),
		FirstOffset:      int64(be.Uint64(b[10:])),
		LastOffset:       int64(be.Uint64(b[18:])),
		LastStableOffset: int64(be.Uint64(b[26:])),
	}, int16(be.Uint16(b))
}

// ProducerSnapshotEntry is one entry of a producer snapshot. A producer has one entry for each of its cached batches,
// oldest first. The fields that describe the producer rather than a batch, such as TxnFirstOffset, are valid only in
// the producer's last entry.
type ProducerSnapshotEntry struct {
	ProducerID       int64
	ProducerEpoch    int16
	LastSequence     int32
	LastOffset       int64 // -1 if there is no batch
	OffsetDelta      int32
	TimestampMillis  int64
	CoordinatorEpoch int32
	TxnFirstOffset   int64 // -1 if there is no open transaction
}

func decodeSnapshotEntry(b []byte) ProducerSnapshotEntry {
	be := binary.BigEndian
	return ProducerSnapshotEntry{
		ProducerID:       int64(be.Uint64(b)),
		ProducerEpoch:    int16(be.Uint16(b[8:])),
		LastSequence:     int32(be.Uint32(b[10:])),
		LastOffset:       int64(be.Uint64(b[14:])),
		OffsetDelta:      int32(be.Uint32(b[22:])),
		TimestampMillis:  int64(be.Uint64(b[26:])),
		CoordinatorEpoch: int32(be.Uint32(b[34:])),
		TxnFirstOffset:   int64(be.Uint64(b[38:])),
	}
}

// snapshotBlock is how many snapshot entries are read at a time.
const snapshotBlock = 1024

// checkSnapshot verifies a snapshot's header, size and checksum. It reads the file in blocks, so its memory use doesn't
// depend on the file's size.
func checkSnapshot(f vfs.File) (entries int64, err error) {
	size, err := f.Size()
	if err != nil {
		return 0, err
	}
	if size < snapshotHeaderSize || size > maxSnapshotFile {
		return 0, fmt.Errorf("%w: %d bytes is not a valid size for a snapshot", errBadSnapshot, size)
	}
	var header [snapshotHeaderSize]byte
	if err := vfs.ReadFull(f, header[:], 0); err != nil {
		return 0, err
	}
	be := binary.BigEndian
	if v := be.Uint16(header[:]); v != snapshotVersion {
		return 0, fmt.Errorf("%w: unsupported version %d", errBadSnapshot, v)
	}
	n := int64(int32(be.Uint32(header[6:])))
	if n < 0 || n*snapshotEntrySize != size-snapshotHeaderSize {
		return 0, fmt.Errorf("%w: the header declares %d entries, but %d bytes follow", errBadSnapshot, n,
			size-snapshotHeaderSize)
	}
	crc := crc32.Checksum(header[6:], castagnoli)
	buf := make([]byte, min(snapshotBlock*snapshotEntrySize, n*snapshotEntrySize))
	for pos := int64(snapshotHeaderSize); pos < size; {
		b := buf[:min(int64(len(buf)), size-pos)]
		if err := vfs.ReadFull(f, b, pos); err != nil {
			return 0, err
		}
		crc = crc32.Update(crc, castagnoli, b)
		pos += int64(len(b))
	}
	if crc != be.Uint32(header[2:]) {
		return n, fmt.Errorf("%w: wrong checksum", errBadSnapshot)
	}
	return n, nil
}

// ReadProducerSnapshot verifies a snapshot and then calls fn for each entry, in order. Its memory use is bounded.
func ReadProducerSnapshot(f vfs.File, fn func(e ProducerSnapshotEntry) error) error {
	n, err := checkSnapshot(f)
	if err != nil {
		return err
	}
	buf := make([]byte, min(snapshotBlock, n)*snapshotEntrySize)
	for i := int64(0); i < n; {
		b := buf[:min(snapshotBlock, n-i)*snapshotEntrySize]
		if err := vfs.ReadFull(f, b, snapshotHeaderSize+i*snapshotEntrySize); err != nil {
			return err
		}
		for ; len(b) > 0; b = b[snapshotEntrySize:] {
			if err := fn(decodeSnapshotEntry(b)); err != nil {
				return err
			}
			i++
		}
	}
	return nil
}

// readSnapshotFile verifies a snapshot and then returns its whole contents.
func readSnapshotFile(fsys vfs.FS, path string) ([]byte, error) {
	f, err := fsys.Open(path, os.O_RDONLY)
	if err != nil {
		return nil, err
	}
	defer func() { _ = f.Close() }()
	n, err := checkSnapshot(f)
	if err != nil {
		return nil, err
	}
	b := make([]byte, snapshotHeaderSize+n*snapshotEntrySize)
	return b, vfs.ReadFull(f, b, 0)
}

// ErrBadCheckpoint means that a checkpoint file or another small text file in a data directory can't be parsed.
var ErrBadCheckpoint = errors.New("malformed checkpoint file")

// CheckpointLines returns the entries of a checkpoint file. The file's first line is the version (0), and the second is
// the number of entries. One line per entry follows.
func CheckpointLines(b []byte, limit int) ([][]byte, error) {
	if len(b) == 0 || b[len(b)-1] != '\n' {
		return nil, fmt.Errorf("%w: the file doesn't end with a newline", ErrBadCheckpoint)
	}
	lines := bytes.Split(b[:len(b)-1], []byte("\n"))
	if len(lines) < 2 || string(lines[0]) != "0" {
		return nil, fmt.Errorf("%w: unknown version: the first line must be 0", ErrBadCheckpoint)
	}
	n, err := strconv.Atoi(string(lines[1]))
	if err != nil || n != len(lines)-2 || n > limit {
		return nil, fmt.Errorf("%w: found %d entries, but the header declares %q", ErrBadCheckpoint, len(lines)-2, lines[1])
	}
	return lines[2:], nil
}

// EpochStart is one entry of a leader epoch checkpoint. The epoch covers the offsets from StartOffset up to the next
// entry's StartOffset.
type EpochStart struct {
	Epoch       int32
	StartOffset int64
}

// ParseLeaderEpochs parses a leader-epoch-checkpoint file.
func ParseLeaderEpochs(b []byte) ([]EpochStart, error) {
	lines, err := CheckpointLines(b, maxEpochs)
	if err != nil {
		return nil, err
	}
	entries := make([]EpochStart, 0, len(lines))
	for _, line := range lines {
		e, s, ok := bytes.Cut(line, []byte(" "))
		epoch, err1 := strconv.ParseInt(string(e), 10, 32)
		start, err2 := strconv.ParseInt(string(s), 10, 64)
		if !ok || err1 != nil || err2 != nil || epoch < 0 || start < 0 {
			return nil, fmt.Errorf("%w: line %q is not a leader epoch and a start offset", ErrBadCheckpoint, line)
		}
		if n := len(entries); n > 0 && (entries[n-1].Epoch >= int32(epoch) || entries[n-1].StartOffset > start) {
			return nil, fmt.Errorf("%w: the leader epoch or offset in line %q is out of order", ErrBadCheckpoint, line)
		}
		entries = append(entries, EpochStart{Epoch: int32(epoch), StartOffset: start})
	}
	return entries, nil
}

// Truncation describes data that log recovery removed: either the tail of one segment, or all segments that follow it.
type Truncation struct {
	// Segment is the base offset of the last remaining segment, Position is the size of its .log file in bytes, and Offset
	// is the log end offset after the truncation.
	Segment, Position, Offset int64
	// Bytes is the number of bytes that were truncated from that segment. Segments is the number of later segments that
	// were removed.
	Bytes    int64
	Segments int
	// Cause is the reason for the truncation of that segment. It is nil if whole segments were removed.
	Cause error
	// Padding is true if only the zero padding after a segment's last batch was truncated. The log may continue there.
	Padding bool
}

// Opened is the result of TryOpen.
type Opened struct {
	LogStartOffset, LogEndOffset int64
	Segments                     int
	Damaged                      OffsetSet
}

// TryOpen opens and recovers a log like OpenLog, and then closes it without further writes. On a vfs.Overlay, it
// simulates startup without changing any file.
func TryOpen(fsys vfs.FS, dir string, tp TopicPartition, id TopicID, cfg LogConfig, o OpenOptions) (Opened, error) {
	if _, err := fsys.Stat(dir); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return Opened{}, err
	}
	l, err := OpenLog(fsys, dir, tp, id, cfg, o)
	if err != nil {
		return Opened{}, err
	}
	defer l.Discard()
	v := l.segments.current()
	return Opened{LogStartOffset: v.start, LogEndOffset: v.leo, Segments: len(v.segments),
		Damaged: l.integrity.Damaged()}, nil
}

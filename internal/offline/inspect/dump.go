package inspect

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"path"
	"slices"
	"strings"

	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/dirs"
	"github.com/kbroker/kbroker/storage/vfs"
)

// DumpOptions select what Dump shows.
type DumpOptions struct {
	Limits
	// JSON writes one JSON object per line instead of text.
	JSON bool
	// Records also shows the records in each batch.
	Records bool
	// FromOffset and ToOffset are the first and the last offset to show. A ToOffset of -1 means no limit.
	FromOffset, ToOffset int64
	// Limit is the maximum total number of batches to show, or of records if Records is set. In files that don't contain
	// batches, it limits the number of entries shown per file. 0 means no limit.
	Limit int64
	// If Key is not nil, Dump shows only the records with that key, and omits the batch headers. In internal topics, it
	// shows the records whose group, topic or transactional ID contains Key.
	Key *string
	// MaxValueBytes is the maximum number of bytes shown of each key, value and header.
	MaxValueBytes int
	// Indexes also shows the index files when dumping a directory. An index file that is passed directly is always shown.
	Indexes bool
}

// DefaultMaxValueBytes is the default of MaxValueBytes.
const DefaultMaxValueBytes = 1024

// errLimit ends a dump when Limit is reached.
var errLimit = errors.New("the maximum number of batches or records has been shown")

// Dump prints the contents of a file, a partition directory or a data directory, even if they are corrupt. It marks
// corruption in the output with its position and the reason. It returns an error only if reading or writing fails.
func Dump(ctx context.Context, fsys vfs.FS, name string, w io.Writer, o DumpOptions) error {
	o.Limits = o.withDefaults()
	if o.ToOffset < 0 {
		o.ToOffset = math.MaxInt64
	}
	d := &dumper{ctx: ctx, fs: fsys, o: o, out: printer{w: w, json: o.JSON}}
	name = vfs.Path(name)
	info, err := fsys.Stat(name)
	if err != nil {
		return err
	}
	if info.IsDir() {
		err = d.dumpDir(name, 0)
	} else {
		err = d.file(name, parseDirName(path.Dir(name)), true)
	}
	if errors.Is(err, errLimit) {
		return nil
	}
	return errors.Join(err, errors.Join(d.readErrors...))
}

type dumper struct {
	ctx        context.Context
	fs         vfs.FS
	o          DumpOptions
	out        printer
	shown      int64
	readErrors []error // errors of files that couldn't be read
}

// count counts a batch or record that is about to be shown. It returns errLimit if Limit is reached.
func (d *dumper) count() error {
	if d.o.Limit > 0 && d.shown == d.o.Limit {
		return errLimit
	}
	d.shown++
	return nil
}

// onlyRecords reports whether only records are shown, without batches and other files.
func (d *dumper) onlyRecords() bool { return d.o.Key != nil }

// dumpDir dumps the files in a directory, and in its subdirectories down to the partition level.
func (d *dumper) dumpDir(dir string, depth int) error {
	entries, err := d.fs.ReadDir(dir)
	if err != nil {
		return err
	}
	parsed := parseDirName(dir)
	ends := segmentEnds(entries)
	var subdirs []string
	for _, e := range orderFiles(entries) {
		if err := d.ctx.Err(); err != nil {
			return err
		}
		if dirs.IsDir(e) {
			if f := parseDirName(e.Name()); f.isPartition {
				subdirs = append(subdirs, e.Name())
			}
			continue
		}
		name, known := dirs.ParseFileName(e.Name())
		if !known && !strings.HasSuffix(e.Name(), metadataCheckpointSuffix) {
			continue
		}
		if known && d.skips(name, ends) {
			continue
		}
		switch err := d.file(path.Join(dir, e.Name()), parsed, false); {
		case errors.Is(err, fs.ErrNotExist): // the file was deleted after the directory was listed
		case errors.Is(err, errFile):
			d.readErrors = append(d.readErrors, err)
		case err != nil:
			return err
		}
	}
	if depth+1 >= maxDepth || parsed.isPartition {
		return nil
	}
	for _, name := range subdirs {
		if err := vfs.CheckDirLink(d.fs, path.Join(dir, name)); err != nil {
			d.readErrors = append(d.readErrors, err)
			continue
		}
		if err := d.dumpDir(path.Join(dir, name), depth+1); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}

// skips reports whether a file is omitted when its directory is dumped.
func (d *dumper) skips(name storage.FileName, ends map[int64]int64) bool {
	switch name.Kind {
	case storage.FileLog:
		end, hasEnd := ends[name.Base]
		beforeRange := hasEnd && end <= d.o.FromOffset
		return beforeRange || name.Base > d.o.ToOffset
	case dirs.FileLock, dirs.FileCleanShutdown, storage.FileManifest, storage.FileCut:
		return true
	case storage.FileIndex, storage.FileTimeIndex, storage.FileTxnIndex:
		return !d.o.Indexes || d.onlyRecords()
	}
	return d.onlyRecords()
}

// segmentEnds returns, for the base offset of each segment except the last, the base offset of the next one.
func segmentEnds(entries []fs.DirEntry) map[int64]int64 {
	var bases []int64
	for _, e := range entries {
		if n, ok := storage.ParseFileName(e.Name()); ok && n.Kind == storage.FileLog && n.Leftover == "" {
			bases = append(bases, n.Base)
		}
	}
	slices.Sort(bases)
	ends := make(map[int64]int64, len(bases))
	for i := 1; i < len(bases); i++ {
		ends[bases[i-1]] = bases[i]
	}
	return ends
}

// orderFiles sorts a directory's files: first those that don't belong to a segment, then the segments' files by base
// offset. Each segment's .log comes before its other files.
func orderFiles(entries []fs.DirEntry) []fs.DirEntry {
	entries = slices.Clone(entries)
	rank := func(e fs.DirEntry) (int64, int) {
		n, ok := dirs.ParseFileName(e.Name())
		if !ok || n.Base < 0 {
			return -1, 0
		}
		return n.Base, slices.Index([]storage.FileKind{storage.FileLog, storage.FileIndex, storage.FileTimeIndex,
			storage.FileTxnIndex}, n.Kind) + 1
	}
	slices.SortStableFunc(entries, func(a, b fs.DirEntry) int {
		baseA, kindA := rank(a)
		baseB, kindB := rank(b)
		switch {
		case baseA != baseB && baseA < baseB:
			return -1
		case baseA != baseB:
			return 1
		}
		return kindA - kindB
	})
	return entries
}

// errFile means that a file couldn't be read.
var errFile = errors.New("the file can't be read")

// file dumps one file. The parameter named is true if the user specified this file rather than its directory.
func (d *dumper) file(name string, in directory, named bool) error {
	if strings.HasSuffix(name, ObjectSuffix) {
		return d.object(name)
	}
	n, known := dirs.ParseFileName(path.Base(name))
	f, size, err := openFile(d.fs, name)
	if err != nil {
		return fmt.Errorf("%w: %w", errFile, err)
	}
	defer f.Close()
	kind := string(n.Kind)
	index, checkpoint := parseMetadataCheckpoint(path.Base(name))
	if checkpoint {
		kind = "metadata-checkpoint"
	}
	if !known && !checkpoint {
		if !named {
			return nil
		}
		return fmt.Errorf("%s: unknown file type: the name is not that of a segment, index, snapshot or checkpoint file", name)
	}
	head := newItem("file").add("file", name, 0).add("type", kind, 0).add("bytes", size, 0).with("leftover", n.Leftover)
	if in.suffix != "" {
		head.add("folder", strings.TrimPrefix(in.suffix, "-"), 0)
	}
	fd := fileDump{dumper: d, f: f, size: size, name: n, path: name, topic: in.partition.Topic, head: head}
	if !d.onlyRecords() {
		if err := fd.begin(); err != nil {
			return err
		}
	}
	switch {
	case checkpoint:
		err = fd.metadataCheckpoint(index)
	case n.Kind == storage.FileLog, n.Kind == storage.FileCut:
		err = fd.log()
	case n.Kind == storage.FileManifest: // kbroker log verify reports what disagrees with it
	case n.Kind == storage.FileIndex:
		err = fd.offsetIndex()
	case n.Kind == storage.FileTimeIndex:
		err = fd.timeIndex()
	case n.Kind == storage.FileTxnIndex:
		err = fd.txnIndex()
	case n.Kind == storage.FileSnapshot:
		err = fd.snapshot()
	default:
		err = fd.dumpSmallFile()
	}
	if errors.Is(err, errPastEnd) {
		return nil
	}
	return err
}

// fileDump is the dump of one file.
type fileDump struct {
	*dumper
	f            vfs.File
	size         int64
	name         storage.FileName
	path         string
	topic        string
	shownEntries int64
	head         *item // the file's header line; nil once it has been printed
}

// begin prints the file's header line, unless it has already been printed.
func (d *fileDump) begin() error {
	head := d.head
	d.head = nil
	if head == nil {
		return nil
	}
	return d.out.print(head)
}

// countEntry counts an entry in a file without batches. Limit applies to each such file separately.
func (d *fileDump) countEntry() error {
	if d.o.Limit > 0 && d.shownEntries == d.o.Limit {
		return errPastEnd
	}
	d.shownEntries++
	return nil
}

// bad prints a problem with the file.
func (d *fileDump) bad(pos int64, reason string) error {
	if err := d.begin(); err != nil {
		return err
	}
	it := newItem("BAD").add("file", jsonOnly{d.path}, 0)
	if pos >= 0 {
		it.add("pos", pos, 0)
	}
	return d.out.print(it.add("reason", reason, 0))
}

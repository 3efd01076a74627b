package inspect

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/quorum"
	"github.com/kbroker/kbroker/internal/objectstore"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/dirs"
	"github.com/kbroker/kbroker/storage/vfs"
)

// VerifyOptions configure Verify.
type VerifyOptions struct {
	// BootID is the broker's boot ID (see storage.OpenOptions).
	BootID string
	// Checked is called with the size of each valid batch, to report progress. It may be nil.
	Checked func(bytes int64)
	Limits
	// Found is called with each finding. If it returns an error, the verification ends.
	Found func(Finding) error
	// Now is the current time. Verify needs it when it simulates a broker's startup on a log that starts empty.
	Now time.Time
	// Records makes Verify read the records in each batch, instead of only checking the batch's checksum.
	Records bool
	// Store is the broker's tiered storage. If it is nil, remote segments aren't checked.
	Store objectstore.Store
}

// Verify checks a data directory or a single partition directory. It runs the checks of log recovery as well as
// additional ones, and reports what a broker would do at startup. It changes nothing. It returns an error only if the
// check itself fails; problems in the files are reported as findings and counted in the report.
func Verify(ctx context.Context, fsys vfs.FS, dir string, o VerifyOptions) (Report, error) {
	o.Limits = o.withDefaults()
	if o.Found == nil {
		o.Found = func(Finding) error { return nil }
	}
	v := &verifier{ctx: ctx, fs: fsys, o: o, counts: map[string]int{}}
	dir = vfs.Path(dir)
	info, err := fsys.Stat(dir)
	if err != nil {
		return v.report, err
	}
	if !info.IsDir() {
		return v.report, fmt.Errorf("%s is not a directory", dir)
	}
	entries, err := fsys.ReadDir(dir)
	if err != nil {
		return v.report, err
	}
	if parsed := parseDirName(dir); parsed.isPartition && isPartition(entries) {
		err = v.onePartition(parsed)
	} else {
		err = v.dataDir(dir, entries)
	}
	return v.report, err
}

// isPartition reports whether a directory contains the files of a partition.
func isPartition(entries []fs.DirEntry) bool {
	for _, e := range entries {
		n, ok := dirs.ParseFileName(e.Name())
		if ok && (n.Base >= 0 || n.Kind == storage.FileLeaderEpochs || n.Kind == storage.FilePartitionMetadata) {
			return true
		}
	}
	return false
}

type verifier struct {
	ctx    context.Context
	fs     vfs.FS
	o      VerifyOptions
	report Report
	dir    dirState
	counts map[string]int // number of findings, by file and code
	// undescribed has, by store ID, the topics whose bad description in tiered storage hasn't been reported yet.
	undescribed map[string][]string
}

// dirState is what the files of a data directory record about its partitions.
type dirState struct {
	path                                      string
	recoveryPoints, logStarts, highWatermarks map[storage.TopicPartition]int64
	cleaned                                   map[storage.TopicPartition]int64
	clean, running                            bool
	meta                                      dirs.Identity
	image                                     *metadata.Image // nil if unknown
}

// found reports a finding, or only counts it if the file already has more than maxFindingsPerCode findings with the
// same code.
func (v *verifier) found(f Finding) error {
	key := f.File + "\x00" + f.Code
	switch v.counts[key]++; {
	case v.counts[key] == maxFindingsPerCode+1:
		f.Message = "further findings of this kind in this file are counted but not shown"
		f.Position, f.Offset = -1, -1
	case v.counts[key] > maxFindingsPerCode:
		v.count(f.Severity)
		return nil
	}
	v.count(f.Severity)
	if err := v.o.Found(f); err != nil {
		return &foundError{err}
	}
	return nil
}

func (v *verifier) count(s Severity) {
	switch s {
	case Corruption:
		v.report.Corrupt++
	case Repairable:
		v.report.Repairable++
	case Note:
		v.report.Note++
	}
}

func (v *verifier) foundIn(file string, severity Severity, code, format string, args ...any) error {
	return v.found(Finding{Severity: severity, Code: code, File: file, Position: -1, Offset: -1,
		Message: fmt.Sprintf(format, args...)})
}

// onePartition verifies a single partition directory, using the checkpoints and metadata in the enclosing data
// directory.
func (v *verifier) onePartition(f directory) error {
	parent := path.Dir(f.path)
	entries, err := v.fs.ReadDir(parent)
	if err != nil {
		entries = nil // the partition directory may have been copied out of its data directory
	}
	if err := v.readDir(parent, entries, func(Finding) error { return nil }); err != nil {
		return err
	}
	return v.partition(f)
}

// dataDir verifies a data directory.
func (v *verifier) dataDir(dir string, entries []fs.DirEntry) error {
	if err := v.readDir(dir, entries, v.found); err != nil {
		return err
	}
	seen := map[storage.TopicPartition]bool{}
	for _, e := range entries {
		if err := v.ctx.Err(); err != nil {
			return err
		}
		p := path.Join(dir, e.Name())
		if !dirs.IsDir(e) {
			if err := v.dirFile(p, e.Name()); err != nil {
				return err
			}
			continue
		}
		f := parseDirName(p)
		switch {
		case f.suffix == "-future":
			if err := v.foundIn(p, Note, "future-folder",
				"a future replica from an unfinished move between data directories; startup resumes the move or removes "+
					"this directory"); err != nil {
				return err
			}
			continue
		case f.suffix == "-delete":
			if err := v.foundIn(p, Note, "deleted-folder",
				"a deleted partition that awaits removal; startup removes it"); err != nil {
				return err
			}
			continue
		case f.suffix != "":
			if err := v.foundIn(p, Note, "stray-folder", "a stray partition directory; startup ignores it"); err != nil {
				return err
			}
			continue
		case !f.isPartition:
			if err := v.foundIn(p, Note, "foreign-folder",
				"not a partition directory; startup ignores it"); err != nil {
				return err
			}
			continue
		}
		seen[f.partition] = true
		if dangling := vfs.CheckDirLink(v.fs, p); dangling != nil {
			if err := v.foundIn(p, Corruption, "dangling-link", "startup takes the partition offline: %v",
				dangling); err != nil {
				return err
			}
			continue
		}
		if err := v.partition(f); err != nil {
			return err
		}
	}
	isMeta := func(e fs.DirEntry) bool { return e.Name() == string(dirs.FileMeta) }
	err := v.checkMissingDirs(dir, seen)
	if err != nil || len(seen) > 0 || v.report.Wrong() || slices.ContainsFunc(entries, isMeta) {
		return err
	}
	return fmt.Errorf("%s is not a data directory: it has no partitions and no %s. To check a backup, run kbroker "+
		"backup verify", dir, dirs.FileMeta)
}

// brokerFiles matches the files that other broker components keep in a data directory.
var brokerFiles = regexp.MustCompile(
	`^((former-)?tls-[a-z-]+\.pem|kbroker-(manifests|restored|shutdown)|cluster-(peers|meeting)|quorum-format\.json)$`)

// dirFile reports files that don't belong in a data directory.
func (v *verifier) dirFile(p, name string) error {
	n, ok := dirs.ParseFileName(name)
	switch {
	case ok && n.Leftover == "" && n.Base < 0, name == "bootstrap.checkpoint", name == dirs.FormationFile,
		name == dirs.UnsyncedFile, name == dirs.StartsFile, name == dirs.StartJournalFile, brokerFiles.MatchString(name):
		return nil
	case ok && n.Leftover != "":
		return v.foundIn(p, Note, "leftover", "a partial file left by a crash")
	}
	return v.foundIn(p, Note, "foreign-file", "unexpected file in a data directory")
}

// checkMissingDirs reports partitions that are in the metadata or the checkpoints but have no directory.
func (v *verifier) checkMissingDirs(dir string, seen map[storage.TopicPartition]bool) error {
	if v.report.Running {
		return nil // a running broker may be creating or deleting partitions, so the check would be unreliable
	}
	for tp, point := range v.dir.recoveryPoints {
		if seen[tp] || point == 0 {
			continue
		}
		if v.dir.image != nil && v.dir.image.Partition(tp.Topic, tp.Partition) == nil {
			continue // the partition was deleted
		}
		f := Finding{Severity: Corruption, Code: "folder-missing", Partition: tp.String(), File: path.Join(dir, tp.String()),
			Position: -1, Offset: point,
			Message: fmt.Sprintf(
				"the directory is missing, but the partition was flushed up to offset %d; startup re-creates it empty", point)}
		if v.dir.image == nil {
			f.Severity, f.Message = Note, fmt.Sprintf(
				"the partition's directory is missing, but %s says that it was flushed up to offset %d",
				dirs.RecoveryPointCheckpoint, point)
		}
		if err := v.found(f); err != nil {
			return err
		}
	}
	return nil
}

// readDir reads the files of a data directory that describe its partitions, and reports problems in them.
func (v *verifier) readDir(dir string, entries []fs.DirEntry, found func(Finding) error) error {
	d := dirState{path: dir, meta: dirs.Identity{NodeID: -1}}
	present := map[string]bool{}
	for _, e := range entries {
		present[e.Name()] = true
	}
	report := func(name string, s Severity, code, format string, args ...any) error {
		return found(Finding{Severity: s, Code: code, File: path.Join(dir, name), Position: -1, Offset: -1,
			Message: fmt.Sprintf(format, args...)})
	}
	var err error
	if present[string(dirs.FileLock)] {
		if d.running, err = vfs.Locked(v.fs, path.Join(dir, string(dirs.FileLock))); err != nil {
			if err := report(string(dirs.FileLock), Note, "lock", "can't determine whether a broker is running: %v",
				err); err != nil {
				return err
			}
		}
	}
	d.clean = present[string(dirs.FileCleanShutdown)]
	v.report.Running, v.report.Clean = d.running, d.clean
	if d.running {
		if err := report(string(dirs.FileLock), Note, "running",
			"a broker is using the directory; data that it is writing isn't checked"); err != nil {
			return err
		}
	}
	if present[string(dirs.FileMeta)] {
		b, err := readSmall(v.fs, path.Join(dir, string(dirs.FileMeta)), maxSmallFile)
		if err == nil {
			d.meta, err = dirs.ParseIdentity(b)
		}
		if err != nil {
			if err := report(string(dirs.FileMeta), Corruption, "meta", "%v; startup rejects the directory", err); err != nil {
				return err
			}
		}
	}
	for _, c := range []struct {
		name    string
		to      *map[storage.TopicPartition]int64
		missing string
	}{
		{dirs.RecoveryPointCheckpoint, &d.recoveryPoints, "startup after a crash recovers every log from its beginning"},
		{dirs.LogStartCheckpoint, &d.logStarts,
			"records removed by DeleteRecords become readable again if their segments still exist"},
		{dirs.HighWatermarkCheckpoint, &d.highWatermarks, "startup uses each log's end offset as its high watermark"},
		{dirs.CleanerCheckpoint, &d.cleaned, "compaction restarts from the beginning"},
	} {
		if !present[c.name] {
			continue
		}
		b, err := readSmall(v.fs, path.Join(dir, c.name), maxSmallFile)
		if err == nil {
			*c.to, err = dirs.ParseOffsetCheckpoint(b)
		}
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			if err := report(c.name, Repairable, "checkpoint", "%v; the broker re-creates this checkpoint file, and %s", err,
				c.missing); err != nil {
				return err
			}
		}
	}
	if present[dirs.StartJournalFile] {
		if inventory, err := dirs.ReadInventory(v.fs, dir); err == nil { // a corrupt checkpoint is reported above
			d.logStarts = inventory.LogStarts
		}
	}
	if metadata := quorum.MetadataTopic + "-0"; present[metadata] {
		img, err := readMetadata(v.fs, path.Join(dir, metadata), v.o.Limits)
		switch {
		case err == nil && img.Index > 0:
			d.image = img
		case errors.Is(err, fs.ErrPermission): // without topics' configs and remote segments, no verdict is reliable
			return fmt.Errorf("%w. The metadata log is private, so run this command as the broker's user", err)
		case err != nil && !d.running:
			if err := report(metadata, Corruption, "metadata", "the metadata log is unreadable after entry %d: %v",
				imageIndex(img), err); err != nil {
				return err
			}
		}
		if d.image != nil && d.meta.ClusterID != "" && d.image.ClusterID != "" && d.image.ClusterID != d.meta.ClusterID {
			if err := report(string(dirs.FileMeta), Corruption, "cluster-id",
				"the directory belongs to cluster %s, but the metadata belongs to cluster %s; startup rejects the directory",
				d.meta.ClusterID, d.image.ClusterID); err != nil {
				return err
			}
		}
	}
	v.dir = d
	return nil
}

func imageIndex(img *metadata.Image) uint64 {
	if img == nil {
		return 0
	}
	return img.Index
}

// compacted reports whether a partition's topic is known to be compacted.
func (v *verifier) compacted(tp storage.TopicPartition) bool {
	if tp.Topic == offsetsTopic || tp.Topic == txnTopic {
		return true
	}
	if v.dir.image == nil {
		return false
	}
	configs := v.dir.image.Configs(metadata.ConfigResource{Type: metadata.ResourceTopic, Name: tp.Topic})
	return strings.Contains(configs["cleanup.policy"], "compact")
}

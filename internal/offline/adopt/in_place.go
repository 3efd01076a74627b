package adopt

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path"
	"slices"

	"github.com/kbroker/kbroker/cluster"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/dirs"
	"github.com/kbroker/kbroker/storage/vfs"
)

// KeptDir is the subdirectory of each data directory that holds Kafka's original files after an in-place import. The
// files are unchanged, so the user can go back to Kafka.
const KeptDir = "kafka-data"

// These are the temporary names of KeptDir during the import. As long as movingDir exists, all other files in the data
// directory still belong to Kafka.
const (
	movingDir   = KeptDir + ".moving"
	adoptingDir = KeptDir + ".adopting"
)

// InPlace converts Kafka's data directories (DataDirs and MetadataDir) into kbroker data directories. It ignores From
// and Link. If the directories aren't Kafka's, it does nothing and returns false. After an error or a crash, it can be
// run again and resumes. The steps are:
//
//  1. It makes a plan, as Run does, and stops without changing anything if there is a problem.
//  2. In each directory, it moves Kafka's files into kafka-data.moving, and renames that directory to
//     kafka-data.adopting.
//  3. Run imports the files from there, with hard links if possible, so that only the latest segments are duplicated.
//  4. It renames kafka-data.adopting to kafka-data.
func InPlace(ctx context.Context, o Options) (done bool, err error) {
	o.DataDirs, o.MetadataDir = slices.Clone(o.DataDirs), path.Clean(o.MetadataDir)
	for i, dir := range o.DataDirs {
		o.DataDirs[i] = path.Clean(dir)
	}
	paths := slices.Clone(o.DataDirs)
	if !slices.Contains(paths, o.MetadataDir) {
		paths = append(paths, o.MetadataDir)
	}
	started, err := Unfinished(o.FS, paths)
	if err != nil {
		return false, err
	}
	if !started {
		kafkaDirs, err := cluster.FindKafkaDirs(o.FS, o.DataDirs, o.MetadataDir, o.NodeID)
		if err != nil || len(kafkaDirs) == 0 {
			return false, err
		}
		if err := checkInPlace(ctx, o, paths, kafkaDirs); err != nil {
			return false, err
		}
	}
	for _, dir := range paths {
		if err := moveKafkaFiles(o, dir); err != nil {
			return false, fmt.Errorf("%s: moving Kafka's files into %s: %w", dir, KeptDir, err)
		}
	}
	if o.From, err = keptDirs(o.FS, paths); err != nil {
		return false, err
	}
	// No lock is needed: Kafka can't be using the subdirectories, because they aren't in its log.dirs.
	o.LockSource = nil
	o.Link, o.CopyWithoutLinks = true, true
	for _, dir := range o.From {
		// Reuse Kafka's node ID; otherwise the cluster would assign a new one.
		if id, err := dirs.ReadIdentity(o.FS, dir); o.NodeID < 0 && err == nil {
			o.NodeID = id.NodeID
		}
	}
	if _, err := Run(ctx, o); err != nil && !errors.Is(err, errNoTopics) {
		return false, err
	}
	for _, dir := range paths {
		if err := renameIfExists(o.FS, dir, adoptingDir, KeptDir); err != nil {
			return false, err
		}
	}
	return true, nil
}

// Unfinished reports whether InPlace has started in one of these directories and hasn't finished.
func Unfinished(fsys vfs.FS, paths []string) (bool, error) {
	for _, dir := range paths {
		for _, name := range []string{movingDir, adoptingDir} {
			if found, err := exists(fsys, dir+"/"+name); err != nil || found {
				return found, err
			}
		}
	}
	return false, nil
}

// checkInPlace checks whether the import would succeed. It changes nothing.
func checkInPlace(ctx context.Context, o Options, paths []string, kafkaDirs []cluster.KafkaDir) error {
	o.From, o.DryRun, o.Link, o.DataDirs = nil, true, true, slices.Clone(o.DataDirs)
	for _, k := range kafkaDirs {
		if err := checkMovableSymlinks(o.FS, k.Dir, paths); err != nil {
			return err
		}
		o.From = append(o.From, k.Dir)
	}
	for _, dir := range paths {
		if found, err := exists(o.FS, dir+"/"+KeptDir); err != nil || found {
			return errors.Join(err, fmt.Errorf(
				"data-dir: %s/%s already exists from an earlier import. Rename or remove it, and try again", dir, KeptDir))
		}
		if slices.Contains(o.From, dir) {
			continue
		}
		entries, err := o.FS.ReadDir(dir)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		if slices.ContainsFunc(entries,
			func(e fs.DirEntry) bool { _, ok := storage.ParsePartitionDir(e.Name()); return ok }) {
			return fmt.Errorf(
				"data-dir: %s is a Kafka directory and %s is not. An in-place import cannot mix Kafka and kbroker "+
					"directories. To import Kafka's data into the other data directories, run 'kbroker adopt --from %s'",
				o.From[0], dir, o.From[0])
		}
	}
	for i, dir := range o.DataDirs {
		o.DataDirs[i] = plannedDir(dir)
	}
	o.MetadataDir = plannedDir(o.MetadataDir)
	o.Out = io.Discard
	if _, err := Run(ctx, o); err != nil && !errors.Is(err, errNoTopics) {
		return err
	}
	return nil
}

// plannedDir returns the target that checkInPlace uses for its dry run in place of dir. The path doesn't exist, so it
// appears empty, as dir will be once Kafka's files have been moved away.
func plannedDir(dir string) string { return dir + "/" + adoptingDir + "/planned" }

// moveKafkaFiles moves dir's files into its subdirectory kafka-data.adopting, unless that is already done.
func moveKafkaFiles(o Options, dir string) error {
	for _, name := range []string{adoptingDir, KeptDir} {
		if found, err := exists(o.FS, dir+"/"+name); err != nil || found {
			return err
		}
	}
	if o.LockSource != nil {
		lock, err := o.LockSource(dir)
		if err != nil {
			return err
		}
		if lock != nil {
			defer lock.Close()
		}
	}
	if err := vfs.MakeDurableDir(o.FS, dir+"/"+movingDir); err != nil {
		return err
	}
	entries, err := o.FS.ReadDir(dir)
	if err != nil {
		return err
	}
	for _, e := range entries {
		switch e.Name() {
		case movingDir, ".lock", "lost+found": // .lock is in use, and lost+found belongs to the file system
			continue
		}
		if err := vfs.RenameWhenFree(o.FS, dir+"/"+e.Name(), dir+"/"+movingDir+"/"+e.Name()); err != nil {
			return err
		}
	}
	if err := errors.Join(o.FS.SyncDir(dir+"/"+movingDir), o.FS.SyncDir(dir)); err != nil {
		return err
	}
	return renameIfExists(o.FS, dir, movingDir, adoptingDir)
}

func renameIfExists(fsys vfs.FS, dir, from, to string) error {
	if found, err := exists(fsys, dir+"/"+from); err != nil || !found {
		return err
	}
	if err := vfs.RenameWhenFree(fsys, dir+"/"+from, dir+"/"+to); err != nil {
		return err
	}
	return fsys.SyncDir(dir)
}

// keptDirs returns the directories that currently contain Kafka's files.
func keptDirs(fsys vfs.FS, paths []string) (kept []string, err error) {
	for _, dir := range paths {
		for _, name := range []string{adoptingDir, KeptDir} {
			found, err := exists(fsys, dir+"/"+name)
			if err != nil {
				return nil, err
			}
			if found {
				kept = append(kept, dir+"/"+name)
			}
		}
	}
	return kept, nil
}

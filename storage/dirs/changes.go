package dirs

import (
	"errors"
	"fmt"
	"path"
	"slices"

	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/vfs"
)

// This file decides what happens at startup if the directories have changed since the previous startup. In the table, A
// is the directory with the metadata log, and B is another data directory. docs/running/storage.md has the same table
// for operators.
//
//	change                                        startup                                         rule
//	--------------------------------------------  ----------------------------------------------  ------------------
//	a directory has another path                  continues
//	the order changes, A keeps the metadata       continues
//	an empty directory is added after A           continues
//	partitions were moved by hand                 continues
//	a partition's directory was removed           continues, with a warning                       findMissingLogs
//	B is omitted, and had no partitions           continues
//	B,A or NEW,A,B, or metadata.log.dir is new    is rejected                                     metadataElsewhere
//	A is omitted or not mounted                   is rejected                                     metadata(Dir)Missing
//	A has lost its log                            is rejected; a cluster node rejoins             metadataMissing
//	the same, and no partition has records        continues, with a warning                       nothingLeft
//	A's metadata is older than B's partitions     is rejected; a cluster node catches up          metadataOlder
//	B is another cluster's or another node's      is rejected                                     OpenManager
//	B is another broker's, with the same IDs      is rejected                                     checkForeignDir
//	B can't be read                               B's partitions are offline                      Findings.Unreadable
//	B is omitted, not mounted, or replaced        B's replicas are offline, not re-created        Findings.Missing
//	B is back                                     its replicas come back online                   Findings.Returned
//	B is back, and its replacement is missing     replicas only in B are stale and stay offline   Findings.Missing
//
// A rejected startup changes no partition and no metadata.

// ErrMismatch means that the data directories are inconsistent with the metadata. The message explains what to do.
var ErrMismatch = errors.New("the data directories don't match the metadata")

// Role says whether a node is standalone or in a cluster, and therefore whether it can get the metadata from other
// nodes.
type Role int8

const (
	// Standalone is a standalone broker, whose metadata log is the only copy.
	Standalone Role = iota
	// InCluster is a node that can replicate the metadata from other nodes.
	InCluster
)

// Check returns ErrMismatch if the metadata log is missing, outdated or in another directory than configured. Startup
// would then wrongly treat the existing partitions as strays. It changes nothing and takes no lock. It skips the check
// if one of the directories has a metadata log that Apache Kafka wrote.
func Check(l Layout, role Role) error {
	own, err := readMetadataLog(l.FS, l.Metadata)
	if err != nil {
		return nil //nolint:nilerr // it is reported later, when the metadata log is opened
	}
	if own.entries && l.Single() {
		return nil
	}

	all := l.scan()
	if slices.ContainsFunc(all, func(c contents) bool { return c.log.writtenByKafka }) {
		return nil
	}
	if err := metadataElsewhere(all); err != nil {
		return err
	}
	if role == InCluster {
		return metadataDirMissing(all)
	}
	if err := metadataMissing(l.FS, all); err != nil {
		return err
	}
	return metadataOlder(all)
}

// metadataElsewhere rejects a startup that would ignore an existing metadata log. If there are two metadata logs, the
// more recently written one is authoritative. The other log is a copy, or was created when an earlier kbroker version
// was started with the wrong directory.
func metadataElsewhere(all []contents) error {
	own := all[0]
	for _, c := range all[1:] {
		switch {
		case !c.log.exists():
		case !own.log.exists():
			return fmt.Errorf("%w: the metadata log is in %s, but is configured to be in %s; nothing was changed. Make %[2]s "+
				"the first data directory or set it as metadata.log.dir, or move %[4]s to %[3]s",
				ErrMismatch, c.path, own.path, path.Join(c.path, metadataDirName))
		case c.log.written.After(own.log.written):
			return fmt.Errorf("%w: %s has a newer metadata log than %s, the configured location; nothing was changed. Make "+
				"%[2]s the first data directory or set it as metadata.log.dir, or remove %[4]s if you don't need it",
				ErrMismatch, c.path, own.path, path.Join(c.path, metadataDirName))
		}
	}
	return nil
}

// metadataMissing rejects a startup that would bootstrap a new cluster on directories that a broker has already used.
func metadataMissing(fsys vfs.FS, all []contents) error {
	own := all[0]
	// A power loss during the very first run may leave partition directories next to an empty metadata log, if nothing was
	// synced.
	firstRun := len(all) == 1 && own.log.dirExists && !own.log.state && !own.cleanShutdown && own.starts == 0
	used := slices.IndexFunc(all, contents.used)
	if own.log.entries || used < 0 || firstRun || nothingLeft(fsys, all) {
		return nil
	}
	from := ""
	for _, c := range all {
		if c.partitions > 0 {
			from += " --from " + c.path
		}
	}
	ifLost := "empty all data directories to start a new cluster"
	if from != "" {
		ifLost = "run kbroker adopt" + from + " --data-dir NEW_DIR to recover the records"
	}
	return fmt.Errorf("%w: a broker has used %s before, but there is no metadata log in %s; nothing was changed. "+
		"Check whether a disk is unmounted or a data directory is missing from the configuration. The directory that "+
		"contains %s must be listed first, or set as metadata.log.dir. If the metadata is permanently lost, %s",
		ErrMismatch, all[used].path, own.path, metadataDirName,
		ifLost)
}

// nothingLeft reports whether a broker without a metadata log has no records to protect either, as after a clean-up
// script, or in a git checkout that ignores *.log.
func nothingLeft(fsys vfs.FS, all []contents) bool {
	own := all[0]
	onlyDir := len(all) == 1 && own.starts == 0
	mayBeUnmounted := !own.log.dirExists && !onlyDir
	return !mayBeUnmounted && !own.wasClusterNode &&
		!slices.ContainsFunc(all, func(c contents) bool { return MayHaveRecords(fsys, c.path) })
}

// Emptied reports whether the directories have remains of an earlier broker, but neither its metadata log nor records.
func (l Layout) Emptied() bool {
	own, err := readMetadataLog(l.FS, l.Metadata)
	if err != nil || own.entries {
		return false
	}
	hasRemains := own.state || slices.ContainsFunc(l.Data, func(dir string) bool {
		names, _ := partitionDirs(l.FS, dir)
		return len(names) > 0
	})
	return hasRemains && nothingLeft(l.FS, l.scan())
}

// metadataDirMissing rejects the startup of a cluster node whose metadata directory is missing. If the node rejoined
// with a new directory, the cluster would reject the original directory from then on. A node that still has the
// directory, and has only lost the log in it, rejoins automatically.
func metadataDirMissing(all []contents) error {
	own := all[0]
	used := slices.IndexFunc(all, contents.used)
	if own.log.dirExists || own.wasClusterNode || used < 0 {
		return nil
	}
	return fmt.Errorf("%w: a broker has used %s before, but there is no metadata log in %s; nothing was changed. "+
		"Check whether a disk is unmounted or a data directory is missing from the configuration. The directory that "+
		"contains %s must be listed first, or set as metadata.log.dir. If the metadata is permanently lost, run "+
		"mkdir -p %s to let this node rejoin its cluster",
		ErrMismatch, all[used].path, own.path, metadataDirName, path.Join(own.path, metadataDirName))
}

// metadataOlder rejects metadata that is older than the topics in the other directories.
func metadataOlder(all []contents) error {
	own := all[0]
	for _, c := range all[1:] {
		if own.starts > 0 && c.starts > own.starts {
			return fmt.Errorf("%w: the metadata in %s is older than the data in %s (startup counts %d and %d); nothing was "+
				"changed. Restore all directories from the same backup, or remove %s to continue with the older metadata; the "+
				"partition directories of newer topics then get the suffix -stray", ErrMismatch, own.path, c.path, own.starts,
				c.starts, path.Join(own.path, StartsFile))
		}
	}
	return nil
}

// Expected describes the data directories and replicas that a broker should have, according to the cluster metadata.
type Expected struct {
	// MetadataDir is the directory that the metadata was read from.
	MetadataDir string
	// Dirs are the IDs of the data directories in the broker's last registration, or empty if they are unknown.
	Dirs []storage.DirectoryID
	// Partitions are the broker's replicas, with their topic IDs.
	Partitions map[storage.TopicPartition]storage.TopicID
	// HasTopic reports whether the cluster has a topic with that ID.
	HasTopic func(storage.TopicID) bool
}

// Findings describes how a broker's directories and replicas have changed since its last registration.
type Findings struct {
	// Dirs are the IDs of the directories that can be read.
	Dirs []storage.DirectoryID
	// Changed is set if Dirs differs from the expected directories. Gone is set if an expected directory is missing.
	Changed, Gone bool
	// Unreadable lists the replicas that weren't found, but may be in a directory that can't be read, and those
	// behind a dangling link.
	Unreadable []storage.TopicPartition
	// Missing lists the replicas that have no up-to-date log in any directory. If Gone is set, their records were lost
	// with the missing directory. Otherwise these replicas never contained records.
	Missing []storage.TopicPartition
	// Returned lists the replicas found in directories that were absent at the previous startup.
	Returned []storage.TopicPartition
}

// Compare compares the data directories and their logs with the metadata. Its only error is ErrMismatch.
func Compare(dirs []DirState, logs []StoredLog, want Expected) (Findings, error) {
	var f Findings
	unexpected, unreadable, explained := map[string]DirState{}, false, 0
	for _, d := range dirs {
		unreadable = unreadable || d.Err != nil
		if d.ID == (storage.DirectoryID{}) {
			continue
		}
		f.Dirs = append(f.Dirs, d.ID)
		if !slices.Contains(want.Dirs, d.ID) {
			unexpected[d.Path] = d
		}
		if d.New && d.Path == want.MetadataDir {
			// The metadata directory has a new ID, but it still has the metadata, so only its meta.properties was lost or never
			// written. Its previous ID therefore doesn't count as a missing directory.
			explained = 1
		}
	}
	gone := len(want.Dirs) - (len(f.Dirs) - len(unexpected))
	f.Changed, f.Gone = gone > 0 || len(unexpected) > 0, gone > explained
	if len(want.Dirs) == 0 {
		clear(unexpected)
	}
	if err := checkForeignDir(dirs, unexpected, logs, want); err != nil {
		return f, err
	}
	current := make(map[storage.TopicPartition]bool, len(logs))
	for _, l := range logs {
		id, hosted := want.Partitions[l.TP]
		ofOtherTopic := l.TopicID != id && l.TopicID != (storage.TopicID{})
		if !hosted || ofOtherTopic {
			continue
		}
		// While any replica is unreadable, the controller counts no directory as gone. A link must not hide that loss.
		if l.Dangling && (unreadable || !f.Gone) {
			f.Unreadable = append(f.Unreadable, l.TP)
		}
		d, returned := unexpected[l.Dir]
		if returned {
			f.Returned = append(f.Returned, l.TP)
		}
		// A directory that has returned while another one is missing may hold an outdated log: in the meantime, the replica
		// may have received more records in the directory that is now missing. A directory that got its ID at this startup is
		// an exception: the operator is assumed to have copied its data from the missing directory.
		if outdated := returned && f.Gone && !d.New; !outdated {
			current[l.TP] = true
		}
	}
	for tp := range want.Partitions {
		if !current[tp] {
			f.Missing = append(f.Missing, tp)
		}
	}
	slices.SortFunc(f.Missing, storage.TopicPartition.Compare)
	if unreadable {
		f.Unreadable, f.Missing = append(f.Unreadable, f.Missing...), nil
	}
	return f, nil
}

// checkForeignDir rejects a directory that wasn't present at the previous startup and contains only topics that aren't
// in the metadata. This is the only way to detect the directory of another broker with the same cluster ID and node ID.
func checkForeignDir(dirs []DirState, unexpected map[string]DirState, logs []StoredLog,
	want Expected) error {
	for _, d := range dirs {
		if _, ok := unexpected[d.Path]; !ok || d.New {
			continue
		}
		if example, known := findKnownTopics(d.Path, logs, want); example != "" && !known {
			return fmt.Errorf("%w: %s wasn't a data directory at the previous startup, and it contains only "+
				"partitions that the metadata in %s doesn't list, such as %s. Either %[2]s belongs to another broker, "+
				"or its topics were deleted. Remove %[2]s from the list of data directories, or empty it",
				ErrMismatch, d.Path, want.MetadataDir, example)
		}
	}
	return nil
}

// findKnownTopics reports whether a directory contains any topic that is in the metadata. It also returns the name of
// one partition in the directory that isn't in the metadata. A partition directory that has lost its topic ID in a
// power failure counts as unknown if the broker has no replica of that partition.
func findKnownTopics(dir string, logs []StoredLog, want Expected) (unknown string, known bool) {
	elsewhere := map[storage.TopicPartition]bool{}
	for _, l := range logs {
		elsewhere[l.TP] = elsewhere[l.TP] || l.Dir != dir
	}
	for _, l := range logs {
		_, hosted := want.Partitions[l.TP]
		switch {
		case l.Dir != dir || l.TP.String() == metadataDirName:
		case l.TopicID == storage.TopicID{} && hosted && !elsewhere[l.TP], want.HasTopic(l.TopicID):
			known = true
		default:
			unknown = l.TP.String()
		}
	}
	return unknown, known
}

package cluster

import (
	"errors"
	"fmt"
	"io/fs"
	"path"
	"strings"

	"github.com/kbroker/kbroker/cluster/quorum"
	"github.com/kbroker/kbroker/storage/dirs"
	"github.com/kbroker/kbroker/storage/vfs"
)

// unsyncedFile is a file in the metadata directory. Its single line records which acknowledged records may not be on
// disk yet:
//
//   - "synced": no records, since records are fsynced before they are acknowledged.
//   - A boot ID: some records may only be in the page cache of that boot. They survive a process exit, but not a
//     reboot.
//   - Empty: some records may be unsynced, and the boot ID is unknown.
//
// If the file is missing, the state is unknown.
const unsyncedFile = dirs.UnsyncedFile

const (
	allSynced = "synced"
	// maxUnsyncedBytes is the maximum length of the line.
	maxUnsyncedBytes = 128
)

// afterStart decides whether acknowledged records may have been lost before this startup, and what unsyncedFile must
// contain from now on. Its parameters are:
//
//   - before: the file's content
//   - known: the file existed
//   - clean: the previous process closed all logs, which makes them durable
//   - fsync: this process fsyncs records before it acknowledges them
//   - boot: the current boot ID
func afterStart(before string, known, clean, fsync bool, boot string) (unclean bool, next string) {
	synced := clean || known && before == allSynced
	still := known && !synced && before != "" && before == boot // no reboot, so the page cache still has the records
	unclean = !synced && !still
	// Records that an earlier process left in the page cache stay at risk, even if this process fsyncs its own. So write
	// "synced" only if no such records were left, or the machine has rebooted since.
	rebooted := known && !synced && before != "" && boot != "" && before != boot
	if fsync && (synced || rebooted) {
		return unclean, allSynced
	}
	return unclean, boot
}

// detectUncleanStart determines whether acknowledged records may have been lost before this startup. It must run before
// anything is written.
//
// A standalone node needs no unsyncedFile: it assumes that records were lost after every unclean shutdown, and bumps
// its leader epochs. That costs nothing, since no other node could take over its partitions. A standalone node also
// removes any old unsyncedFile, which its own writes would make out of date.
func (n *Node) detectUncleanStart() (err error) {
	if n.cfg.Transport != nil {
		n.unclean, err = updateUnsyncedFile(n.cfg.FS, n.cfg.MetadataDir, n.cfg.Manager.CleanStart(), n.host.Fsync,
			n.cfg.BootID)
		return err
	}
	switch err := n.cfg.FS.Remove(path.Join(n.cfg.MetadataDir, unsyncedFile)); {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil:
		return err
	}
	return n.cfg.FS.SyncDir(n.cfg.MetadataDir)
}

// updateUnsyncedFile reports whether acknowledged records may have been lost since the last process, and durably stores
// what the next startup needs for the same check.
func updateUnsyncedFile(files vfs.FS, dir string, clean, fsync bool, boot string) (unclean bool, err error) {
	name := path.Join(dir, unsyncedFile)
	contents, err := vfs.ReadFile(files, name, quorum.MaxStoredFileBytes)
	known := err == nil && len(contents) <= maxUnsyncedBytes
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return false, fmt.Errorf("reading %s: %w", name, err)
	}
	boot = strings.TrimSpace(boot)
	if boot == allSynced || len(boot) > maxUnsyncedBytes {
		boot = ""
	}
	before := strings.TrimSpace(string(contents))
	unclean, next := afterStart(before, known, clean, fsync, boot)
	if known && next == before {
		return unclean, nil
	}
	if err := vfs.ReplaceFile(files, dir, unsyncedFile, []byte(next+"\n")); err != nil {
		return false, fmt.Errorf("writing %s: %w", name, err)
	}
	return unclean, nil
}

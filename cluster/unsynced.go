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

// startupFacts is what a starting node knows about the records that its previous process has acknowledged.
type startupFacts struct {
	// stored is the content of unsyncedFile, or "" if the file is missing or invalid.
	stored string
	// cleanShutdown is set if the previous process closed all logs, which makes them durable.
	cleanShutdown bool
	// fsync is set if this process fsyncs records before it acknowledges them.
	fsync bool
	// bootID identifies the current boot, or is "" if it is unknown.
	bootID string
}

// decide reports whether acknowledged records may have been lost before this startup, and returns what unsyncedFile
// must contain from now on.
func (s startupFacts) decide() (unclean bool, next string) {
	synced := s.cleanShutdown || s.stored == allSynced
	bootsKnown := !synced && s.stored != "" && s.bootID != ""
	inPageCache := bootsKnown && s.stored == s.bootID
	rebooted := bootsKnown && s.stored != s.bootID
	unclean = !synced && !inPageCache

	// Records that an earlier process left in the page cache stay at risk, even if this process fsyncs its own. So write
	// "synced" only if no such records were left, or the machine has rebooted since.
	if s.fsync && (synced || rebooted) {
		return unclean, allSynced
	}
	return unclean, s.bootID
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

	err = n.cfg.FS.Remove(path.Join(n.cfg.MetadataDir, unsyncedFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	return n.cfg.FS.SyncDir(n.cfg.MetadataDir)
}

// updateUnsyncedFile reports whether acknowledged records may have been lost since the last process, and durably stores
// what the next startup needs for the same check.
func updateUnsyncedFile(files vfs.FS, dir string, clean, fsync bool, boot string) (unclean bool, err error) {
	name := path.Join(dir, unsyncedFile)
	contents, err := vfs.ReadFile(files, name, quorum.MaxStoredFileBytes)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return false, fmt.Errorf("reading %s: %w", name, err)
	}
	valid := err == nil && len(contents) <= maxUnsyncedBytes

	facts := startupFacts{cleanShutdown: clean, fsync: fsync}
	if valid {
		facts.stored = strings.TrimSpace(string(contents))
	}
	boot = strings.TrimSpace(boot)
	if boot != allSynced && len(boot) <= maxUnsyncedBytes { // otherwise the file couldn't hold it
		facts.bootID = boot
	}

	unclean, next := facts.decide()
	if valid && next == facts.stored {
		return unclean, nil
	}
	if err := vfs.ReplaceFile(files, dir, unsyncedFile, []byte(next+"\n")); err != nil {
		return false, fmt.Errorf("writing %s: %w", name, err)
	}
	return unclean, nil
}

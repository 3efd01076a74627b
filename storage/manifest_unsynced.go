package storage

import (
	"bytes"
	"errors"
	"io/fs"
	"slices"

	"github.com/kbroker/kbroker/storage/vfs"
)

// A closed segment can stay unsynced for a minute, and the manifest can't list it until then. But only a restart of the
// machine loses unsynced bytes. Such segments are therefore listed in a second file, which is never synced and counts
// only during the boot that wrote it. It has the boot ID, followed by the format of the manifest.

const (
	unsyncedManifestFile = "unsynced-segments" + suffixTemp
	// maxUnsyncedEntries limits the work of a roll. Further segments are listed only once they are synced.
	maxUnsyncedEntries = 1024
)

// listUnsynced lists a segment that was just closed, and ends at offset end. A failure only means that the segment
// isn't listed until it is synced. The caller holds mu.
func (l *Log) listUnsynced(s *segment, end int64) {
	m := &l.manifest
	if m.disabled || m.bootID == "" {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if e, err := s.newManifestEntry(end); err == nil && s.entry.Load() == nil {
		e.unsynced = true
		s.entry.Store(e)
		_ = l.writeUnsyncedManifest()
	}
}

// writeUnsyncedManifest replaces the file. If it can't, or if there is nothing to list, it removes the file. The caller
// holds manifest.mu.
func (l *Log) writeUnsyncedManifest() error {
	m, name := &l.manifest, l.dir+"/"+unsyncedManifestFile
	entries := l.manifestEntries(func(e *manifestEntry) bool { return e.unsynced })
	if len(entries) > 0 {
		m.hasUnsyncedFile = true
		entries = entries[:min(len(entries), maxUnsyncedEntries)]
		b := append([]byte(m.bootID), encodeManifest(manifestHeader{owner: l.asOwner()}, entries)...)
		if vfs.WriteFile(l.fs, name, b, false) == nil {
			return nil
		}
	}
	if !m.hasUnsyncedFile {
		return nil
	}
	if err := l.fs.Remove(name); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	m.hasUnsyncedFile = false
	return nil
}

// readUnsyncedManifest returns the entries that start at or after the given offset. It removes a file from another
// boot.
func (l *Log) readUnsyncedManifest(from int64) ([]manifestEntry, error) {
	m, name := &l.manifest, l.dir+"/"+unsyncedManifestFile
	b, err := vfs.ReadFile(l.fs, name, maxManifestBytes)
	if err != nil && !errors.Is(err, vfs.ErrTooLarge) && !vfs.Unreadable(err) {
		return nil, err
	}
	b, sameBoot := bytes.CutPrefix(b, []byte(m.bootID))
	header, entries, err := decodeManifest(b)
	if !sameBoot || m.bootID == "" || err != nil || !l.owns(header) {
		return nil, l.fs.Remove(name)
	}
	m.hasUnsyncedFile = true
	for i := range entries {
		entries[i].unsynced = true
	}
	return slices.DeleteFunc(entries, func(e manifestEntry) bool { return e.Start < from }), nil
}

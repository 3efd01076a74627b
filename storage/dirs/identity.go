package dirs

import (
	"bytes"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"strconv"
	"strings"

	"github.com/kbroker/kbroker/internal/base/held"
	"github.com/kbroker/kbroker/internal/base/text"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/vfs"
)

var errBadMeta = errors.New("malformed meta.properties")

// Identity is the contents of a data directory's meta.properties (Kafka's version 1), which says which cluster and node
// the directory belongs to.
type Identity struct {
	ClusterID   string              // empty if not set yet
	NodeID      int32               // -1 if not set
	DirectoryID storage.DirectoryID // zero if not set
}

// ReadIdentity reads a directory's meta.properties. If the file doesn't exist, NodeID is -1 and the other fields are
// empty.
func ReadIdentity(fsys vfs.FS, dir string) (Identity, error) {
	b, err := vfs.ReadFile(fsys, dir+"/"+metaFile, maxMetaFile)
	if errors.Is(err, fs.ErrNotExist) {
		return Identity{NodeID: -1}, nil
	}
	if err != nil {
		return Identity{NodeID: -1}, err
	}
	return ParseIdentity(b)
}

// maxMetaFile is the maximum size of meta.properties in bytes.
const maxMetaFile = 1 << 16

// ParseIdentity parses a meta.properties file.
func ParseIdentity(b []byte) (Identity, error) {
	meta := Identity{NodeID: -1}
	decoded, err := text.Decode(b)
	if err != nil {
		return meta, fmt.Errorf("%w: %w", errBadMeta, err)
	}
	properties, err := text.ParseProperties(decoded)
	if err != nil {
		return meta, fmt.Errorf("%w: %w", errBadMeta, err)
	}
	version := ""
	for _, p := range properties {
		value := strings.TrimSpace(p.Value)
		switch p.Key {
		case "version":
			version = value
		case "cluster.id":
			meta.ClusterID = value
		case "node.id", "broker.id":
			id, err := strconv.ParseInt(value, 10, 32)
			if err != nil || id < 0 {
				return meta, fmt.Errorf("%w: node.id %q is not a valid node ID", errBadMeta, value)
			}
			meta.NodeID = int32(id)
		case "directory.id":
			id, err := storage.ParseID(value)
			if err != nil {
				return meta, fmt.Errorf("%w: %w", errBadMeta, err)
			}
			meta.DirectoryID = id
		}
	}
	if version != "1" && version != "0" {
		return meta, fmt.Errorf("%w: version is %q, but must be 0 or 1", errBadMeta, version)
	}
	return meta, nil
}

// metaHeader is the start of a meta.properties file that kbroker wrote: two empty comment lines. Kafka writes the date
// in the second line, so the header shows which program wrote the file.
const metaHeader = "#\n#\n"

// HasOwnIdentity reports whether the directory has a meta.properties file that was written by kbroker rather than
// Kafka.
func HasOwnIdentity(fsys vfs.FS, dir string) (bool, error) {
	b, err := vfs.ReadFile(fsys, dir+"/"+metaFile, maxMetaFile)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	b = bytes.ReplaceAll(b, []byte("\r\n"), []byte("\n")) // git may have changed the line endings
	return bytes.HasPrefix(b, []byte(metaHeader)), err
}

// WriteIdentity writes a directory's meta.properties durably, creating the directory if necessary.
func WriteIdentity(fsys vfs.FS, dir string, id Identity) error {
	if err := vfs.MakeDurableDir(fsys, dir); err != nil {
		return err
	}
	return writeMeta(fsys, dir, id)
}

// writeMeta replaces a directory's meta.properties, durably.
func writeMeta(fsys vfs.FS, dir string, meta Identity) error {
	clusterID := strings.NewReplacer(`\`, `\\`, "\n", `\n`, "\r", `\r`).Replace(meta.ClusterID)
	b := fmt.Appendf(nil, metaHeader+"cluster.id=%s\ndirectory.id=%s\nnode.id=%d\nversion=1\n", clusterID,
		storage.FormatID(meta.DirectoryID), meta.NodeID)
	if err := vfs.WriteFile(fsys, dir+"/"+metaFile, b, true); err != nil {
		return err
	}
	return fsys.SyncDir(dir)
}

// writeIdentities writes meta.properties in each directory where the file is missing or has no cluster ID yet. The
// caller holds mu.
func (m *Manager) writeIdentities() (failed []failedDir, err error) {
	held.Check(&m.mu)
	ids := map[storage.DirectoryID]string{}
	for _, d := range m.dirs {
		if d.err != nil {
			continue
		}
		if d.meta.ClusterID == "" && m.clusterID == "" {
			if d.meta.DirectoryID == (storage.DirectoryID{}) {
				d.meta.DirectoryID = NewDirectoryID()
			}
			continue // the file is written once the cluster ID is known
		}
		if err := m.writeIdentity(d); err != nil {
			err = fmt.Errorf("data directory %s: %w", d.path, err)
			if !storage.DiskFailed(err) || len(m.dirs) == 1 {
				return nil, err
			}
			failed = append(failed, failedDir{d, err})
			continue
		}
		if other, twice := ids[d.meta.DirectoryID]; twice {
			return nil, fmt.Errorf("data directories %s and %s both have the directory.id %s, so one is a copy "+
				"of the other. Remove the copy from the list of data directories",
				other, d.path, storage.FormatID(d.meta.DirectoryID))
		}
		ids[d.meta.DirectoryID] = d.path
	}
	return failed, nil
}

// writeIdentity writes meta.properties if it is missing or outdated. The caller holds mu or has exclusive access to the
// Manager.
func (m *Manager) writeIdentity(d *dataDir) error {
	want := Identity{ClusterID: m.clusterID, NodeID: m.cfg.NodeID, DirectoryID: d.meta.DirectoryID}
	if want.DirectoryID == (storage.DirectoryID{}) {
		want.DirectoryID = NewDirectoryID()
	}
	if want == d.meta {
		return nil
	}
	if err := m.runInBackground(d, func() error { return writeMeta(m.cfg.FS, d.path, want) }); err != nil {
		return err
	}
	d.meta = want
	return nil
}

// NewDirectoryID returns a random version 4 UUID. As with Kafka's Uuid.randomUuid, its base64 form never starts with a
// dash.
func NewDirectoryID() (id storage.DirectoryID) {
	for {
		_, _ = rand.Read(id[:]) // rand.Read never fails
		id[6] = id[6]&0x0f | 0x40
		id[8] = id[8]&0x3f | 0x80
		if storage.FormatID(id)[0] != '-' {
			return id
		}
	}
}

// Package restored defines the marker files that a restore leaves in a broker's metadata directory, and the checks that
// a broker runs on them before it opens its data.
//
//	kbroker-restoring   the restore has not finished
//	kbroker-restored    JSON: the Identity of the restore, for a broker of a cluster
package restored

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/storage/vfs"
)

const (
	// InProgressFile marks a directory that a restore has started to fill, and that holds no other broker data. The
	// restore removes the file as its last step.
	InProgressFile = "kbroker-restoring"
	// IdentityFile stores the Identity.
	IdentityFile = "kbroker-restored"
	// MetadataLog is the directory that a restore writes after all partitions.
	MetadataLog = metadata.ClusterMetadataTopic + "-0"

	maxIdentityBytes = 1 << 20
)

// Unfinished reports whether a restore has started to fill a broker's directories but has not written the metadata yet.
func Unfinished(fsys vfs.FS, metadataDir string) bool {
	_, markerErr := fsys.Stat(metadataDir + "/" + InProgressFile)
	_, logErr := fsys.Stat(metadataDir + "/" + MetadataLog)
	return markerErr == nil && errors.Is(logErr, fs.ErrNotExist)
}

// Identity identifies the restore that a broker's data comes from.
type Identity struct {
	// ID is equal on two brokers if they were restored from the same backup with the same options. It is also stored in
	// the restored metadata, in the record that identifies how the cluster was bootstrapped.
	ID string `json:"id"`
	// Brokers are all brokers of the restored cluster.
	Brokers []int32 `json:"brokers"`
	// Confirmed is set if a majority of Brokers had the same ID when this broker first started.
	Confirmed bool `json:"confirmed,omitempty"`
}

// ReadIdentity returns a broker's Identity, or the zero value if it was not restored as part of a cluster.
func ReadIdentity(fsys vfs.FS, metadataDir string) (id Identity, err error) {
	name := metadataDir + "/" + IdentityFile
	contents, err := vfs.ReadFile(fsys, name, maxIdentityBytes)
	if errors.Is(err, fs.ErrNotExist) {
		return id, nil
	}
	if err == nil {
		err = json.Unmarshal(contents, &id)
	}
	if err != nil {
		return id, fmt.Errorf("reading %s: %w", name, err)
	}
	return id, nil
}

// Write stores the Identity durably.
func (id Identity) Write(fsys vfs.FS, metadataDir string) error {
	contents, _ := json.Marshal(id) // cannot fail for numbers and strings
	return vfs.ReplaceFile(fsys, metadataDir, IdentityFile, append(contents, '\n'))
}

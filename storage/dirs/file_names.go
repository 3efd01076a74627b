package dirs

import (
	"strings"

	"github.com/kbroker/kbroker/storage"
)

const (
	metaFile          = "meta.properties"
	cleanShutdownFile = ".kafka_cleanshutdown"
	lockFile          = ".lock"
)

// The offset checkpoint files have Kafka's names.
const (
	RecoveryPointCheckpoint = "recovery-point-offset-checkpoint"
	LogStartCheckpoint      = "log-start-offset-checkpoint"
	HighWatermarkCheckpoint = "replication-offset-checkpoint"
	CleanerCheckpoint       = "cleaner-offset-checkpoint"
)

// FormationFile is the file in the metadata directory that records how the node joined its cluster (see package
// cluster/formation).
const FormationFile = "cluster-formation"

// UnsyncedFile is the file in the metadata directory that records whether a cluster node may have acknowledged records
// without syncing them, so that a power failure could have lost them (see package cluster). The node writes the file
// once it has a metadata log.
const UnsyncedFile = "unsynced"

// These constants identify the types of the files at the top level of a data directory.
const (
	FileMeta          storage.FileKind = metaFile
	FileCleanShutdown storage.FileKind = cleanShutdownFile
	FileLock          storage.FileKind = lockFile
	// FileOffsetCheckpoint is any of the offset checkpoint files.
	FileOffsetCheckpoint storage.FileKind = "offset-checkpoint"
)

// ParseFileName is like storage.ParseFileName, but also recognizes the files at the top level of a data directory.
func ParseFileName(name string) (storage.FileName, bool) {
	n, ok := storage.ParseFileName(name)
	switch name = strings.TrimSuffix(name, n.Leftover); name {
	case metaFile, cleanShutdownFile, lockFile:
		n.Kind, ok = storage.FileKind(name), true
	case RecoveryPointCheckpoint, LogStartCheckpoint, HighWatermarkCheckpoint, CleanerCheckpoint:
		n.Kind, ok = FileOffsetCheckpoint, true
	}
	return n, ok
}

package config

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/pflag"

	"github.com/kbroker/kbroker/internal/base/text"
)

const (
	// quorumFormatFile is the file in the metadata directory that stores a QuorumFormat.
	quorumFormatFile = "quorum-format.json"
	maxQuorumFormat  = 1 << 16
	// metaFile is in every directory that a node has used.
	metaFile = "meta.properties"
	// initialControllersVariable is how Bitnami's image passes --initial-controllers to kafka-storage.
	initialControllersVariable = "KAFKA_INITIAL_CONTROLLERS"
)

// QuorumFormat holds the quorum options that were passed to kafka-storage format (KIP-853). Kafka's configs alone do
// not say which nodes bootstrap a dynamic quorum. At most one of the last three fields is set.
type QuorumFormat struct {
	ClusterID string `json:"clusterId,omitempty"`
	// NewClusterID is stored in place of all other fields for a node that runs standalone. Unlike ClusterID, it needn't
	// match existing data, and no cluster key is derived from it.
	NewClusterID string `json:"newClusterId,omitempty"`
	// Standalone makes this node bootstrap the cluster as its only voter.
	Standalone bool `json:"standalone,omitempty"`
	// InitialControllers lists the nodes that bootstrap the cluster, as ID@HOST:PORT:DIRECTORY-ID,...
	InitialControllers string `json:"initialControllers,omitempty"`
	// NoInitialControllers makes this node wait until it can join an existing cluster.
	NoInitialControllers bool `json:"noInitialControllers,omitempty"`
}

// loadedFormat is a QuorumFormat together with the file or environment variable that it was read from.
type loadedFormat struct {
	QuorumFormat
	origin Origin
}

// ErrClusterIDNotSaved means that a node will have another cluster ID than the given one. It can start nevertheless.
var ErrClusterIDNotSaved = errors.New("the cluster ID is not saved")

// SaveQuorumFormat stores f in the metadata directory of the node that is configured by flags and the environment. It
// stores nothing if the node has run before, and only the cluster ID if it would run standalone anyway.
func SaveQuorumFormat(v Merger, flags *pflag.FlagSet, f QuorumFormat) error {
	b, err := readSources(v, flags, os.Environ())
	if err != nil {
		return err
	}
	dir, err := b.metadataDir()
	if dir == "" || err != nil {
		return err
	}
	if _, err := os.Stat(filepath.Join(dir, metaFile)); err == nil {
		return compareWithStoredID(dir, f.ClusterID)
	}
	q, err := b.quorumOf(loadedFormat{f, Origin{Kind: FromFlag, Name: "kafka-storage format"}})
	switch {
	case err != nil:
		return err
	case q != nil:
		return f.write(dir)
	}
	if err := saveNewClusterID(dir, f.ClusterID); err != nil {
		return fmt.Errorf("%w, so the broker will generate one unless CLUSTER_ID is set: %w", ErrClusterIDNotSaved, err)
	}
	return nil
}

// compareWithStoredID returns an error if a directory that a node has used belongs to another cluster. If the file is
// unreadable, the node's startup says so.
func compareWithStoredID(dir, id string) error {
	content, _ := os.ReadFile(filepath.Join(dir, metaFile))
	stored, _ := text.ParseProperties(string(content))
	id = strings.TrimSpace(unquote(id))
	for _, p := range stored {
		if p.Key == "cluster.id" && id != "" && p.Value != id {
			return fmt.Errorf("%w, because %s has data of the cluster %s, and keeps that ID", ErrClusterIDNotSaved, dir,
				p.Value)
		}
	}
	return nil
}

func saveNewClusterID(dir, id string) error {
	if id = strings.TrimSpace(unquote(id)); id == "" {
		return nil
	}
	if err := checkClusterID(id); err != nil {
		return err
	}
	return QuorumFormat{NewClusterID: id}.write(dir)
}

// write replaces the file in dir.
func (f QuorumFormat) write(dir string) error {
	content, err := json.Marshal(f)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	name := filepath.Join(dir, quorumFormatFile)
	// Sync it, because a file that a power loss has truncated would stop the next startup.
	file, err := os.OpenFile(name+".new", os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o644)
	if err != nil {
		return err
	}
	_, err = file.Write(append(content, '\n'))
	if err := errors.Join(err, file.Sync(), file.Close()); err != nil {
		return err
	}
	return os.Rename(name+".new", name)
}

// readFormat returns the QuorumFormat that is stored in the metadata directory, or else the one from Bitnami's
// environment variable.
func (b *builder) readFormat() (loadedFormat, error) {
	f := loadedFormat{QuorumFormat{InitialControllers: unquote(b.environ[initialControllersVariable])},
		Origin{Kind: FromEnvironment, Name: initialControllersVariable}}
	if b.environ == nil {
		return f, nil
	}
	dir, err := b.metadataDir()
	if dir == "" || err != nil {
		return f, err
	}
	name := filepath.Join(dir, quorumFormatFile)
	info, err := os.Stat(name)
	if err != nil {
		return f, nil //nolint:nilerr // opening the data directory reports why it is inaccessible
	}
	var content []byte
	if !info.Mode().IsRegular() || info.Size() > maxQuorumFormat {
		err = fs.ErrInvalid
	} else if content, err = os.ReadFile(name); err == nil {
		err = json.Unmarshal(content, &f.QuorumFormat)
	}
	if err != nil {
		return f, fmt.Errorf("cannot read %s: %w. Repair the file, or run kafka-storage format again", name, err)
	}
	f.origin = Origin{Kind: FromFile, Name: name}
	return f, nil
}

// useClusterID uses the cluster ID from kafka-storage format, unless the environment specifies one.
func (b *builder) useClusterID(f loadedFormat) {
	switch given := b.clusterID.joined(); {
	case f.ClusterID == "" || f.ClusterID == given:
	case given == "":
		b.clusterID = ownValue{values: []string{f.ClusterID}, origin: f.origin}
	default:
		b.warn(b.clusterID.origin, "this value overrides the cluster ID %s that was passed to kafka-storage format",
			f.ClusterID)
	}
}

// formattedClusterID returns the ID for a new cluster that was passed to kafka-storage format, or "". A node with
// --join or --bootstrap-expect needs nothing else from the file, so it starts even if the file is unreadable.
func (b *builder) formattedClusterID() string {
	f, err := b.readFormat()
	id := cmp.Or(f.NewClusterID, f.ClusterID)
	if err != nil || checkClusterID(id) != nil {
		return ""
	}
	return id
}

// initialControllers parses ID@HOST:PORT:DIRECTORY-ID,... Directory IDs are dropped: each node generates its own.
func initialControllers(list string) ([]voter, error) {
	entries := SplitList(list)
	for i, entry := range entries {
		at := strings.LastIndexByte(entry, ':')
		if at < 0 || !strings.Contains(entry, "@") {
			return nil, fmt.Errorf("%q is not ID@HOST:PORT:DIRECTORY-ID", entry)
		}
		if _, err := votersOf([]string{entry[:at]}); err == nil {
			entries[i] = entry[:at]
		}
	}
	if len(entries) == 0 {
		return nil, errors.New("the list of initial controllers is empty")
	}
	return votersOf(entries)
}

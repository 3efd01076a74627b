package config

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/pflag"
)

const (
	// quorumFormatFile is the file in the metadata directory that stores a QuorumFormat.
	quorumFormatFile = "quorum-format.json"
	maxQuorumFormat  = 1 << 16
	// initialControllersVariable is how Bitnami's image passes --initial-controllers to kafka-storage.
	initialControllersVariable = "KAFKA_INITIAL_CONTROLLERS"
)

// QuorumFormat holds the quorum options that were passed to kafka-storage format (KIP-853). Kafka's configs alone do
// not say which nodes bootstrap a dynamic quorum. At most one of the last three fields is set.
type QuorumFormat struct {
	ClusterID string `json:"clusterId,omitempty"`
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

// SaveQuorumFormat stores f in the metadata directory of the node that is configured by flags and the environment. It
// stores nothing if the node has run before, or if it would run standalone anyway.
func SaveQuorumFormat(v Merger, flags *pflag.FlagSet, f QuorumFormat) error {
	b, err := readSources(v, flags, os.Environ())
	if err != nil {
		return err
	}
	dir, err := b.metadataDir()
	if dir == "" || err != nil {
		return err
	}
	if _, err := os.Stat(filepath.Join(dir, "meta.properties")); err == nil {
		return nil
	}
	q, err := b.quorumOf(loadedFormat{f, Origin{Kind: FromFlag, Name: "kafka-storage format"}})
	if q == nil || err != nil {
		return err
	}
	content, err := json.Marshal(f)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	name := filepath.Join(dir, quorumFormatFile)
	if err := os.WriteFile(name+".new", append(content, '\n'), 0o644); err != nil {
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

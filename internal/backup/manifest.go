package backup

import (
	"bytes"
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"iter"
	"slices"
	"strings"
	"time"

	"github.com/kbroker/kbroker/internal/backup/service"
	"github.com/kbroker/kbroker/internal/objectstore"
)

const (
	// The manifest format versions. latestVersion is written only if a manifest has incomplete partitions or chunks with a
	// suffix. Other manifests use baseVersion, which all releases can read.
	baseVersion, latestVersion = 1, 2

	manifestDir    = "backups"
	manifestSuffix = ".json.gz"
	// nameLayout formats a backup's name. Names sort by time, and have no colon, which Windows rejects.
	nameLayout = "2006-01-02T15-04-05.000Z"

	// maxManifestBytes limits the uncompressed size of a manifest. It is enough to list 50 TB of records.
	maxManifestBytes = 1 << 30
)

// ErrNoBackups means that a store has no backups.
var ErrNoBackups = errors.New("there are no backups in this location")

// Manifest describes one backup.
type Manifest struct {
	// Name is the backup's name in its store: normally its Time, adjusted if necessary so that the name sorts after those
	// of earlier backups.
	Name    string `json:"-"`
	Version int    `json:"version"`
	// Time is the time of the backup's consistent point.
	Time    time.Time `json:"time"`
	Cluster string    `json:"cluster"`
	// Brokers are the node IDs of the cluster's brokers.
	Brokers []int32 `json:"brokers"`
	// Metadata is an encoded metadata.Image.
	Metadata   []byte       `json:"metadata"`
	Partitions []*partition `json:"partitions"`
	// CompactionChecked is false in backups taken by older versions, which didn't detect that compaction had removed
	// tombstones or abort markers during the copy.
	CompactionChecked bool `json:"compaction_checked,omitempty"`
	// Losses are the lost records that earlier backups have. Older versions ignore them.
	Losses []loss `json:"losses,omitempty"`
	// TopicDefaults is service.Response.TopicDefaults. Older versions ignore it.
	TopicDefaults map[string]string `json:"topic_defaults,omitempty"`
}

// partition is the backed-up data of one partition. Its first chunk may start before Start.
type partition struct {
	service.Extent
	Chunks []chunk `json:"pieces,omitempty"`
	// Holes are sorted by offset. Older versions ignore them.
	Holes []service.Hole `json:"holes,omitempty"`
	// Missing describes the records at or after End that could not be copied. It is empty if the partition is complete.
	Missing string `json:"missing,omitempty"`
	// Uncopied is set if records below Start were deleted while the backup ran. Older versions ignore it.
	Uncopied *uncopied `json:"uncopied,omitempty"`

	// previousLast is the partition's last chunk in the previous backup. Only a running backup sets it.
	previousLast chunk
}

// uncopied describes records that existed at the consistent point, but were deleted before they could be copied.
type uncopied struct {
	// Start is the log start offset at the consistent point.
	Start int64 `json:"start"`
	// WithinMillis is how long after the consistent point the records may still have existed.
	WithinMillis int64 `json:"within_millis"`
}

// nextOffset returns the first offset that the chunks don't cover.
func (p *partition) nextOffset() int64 {
	if len(p.Chunks) == 0 {
		return p.Start
	}
	return max(p.Start, p.Chunks[len(p.Chunks)-1].End)
}

// mayBeCompacted reports whether the partition may belong to a compacted topic. Older brokers don't report the cleanup
// policy, so a partition also counts as compacted if the log cleaner has processed it (Cleaned).
func (p *partition) mayBeCompacted() bool { return p.Compact || p.Cleaned > 0 }

func totalBytes(chunks []chunk) (n int64) {
	for _, c := range chunks {
		n += c.Bytes
	}
	return n
}

// Bytes returns the size of the backup's records.
func (m *Manifest) Bytes() (n int64) {
	for _, p := range m.Partitions {
		n += totalBytes(p.Chunks)
	}
	return n
}

// Missing describes each partition that is incomplete.
func (m *Manifest) Missing() (lines []string) {
	for _, p := range m.Partitions {
		if p.Missing != "" {
			lines = append(lines, fmt.Sprintf("%v: %s", p, p.Missing))
		}
	}
	return lines
}

// chunks iterates over the chunks of all partitions.
func (m *Manifest) chunks() iter.Seq[chunk] {
	return func(yield func(chunk) bool) {
		for _, p := range m.Partitions {
			for _, c := range p.Chunks {
				if !yield(c) {
					return
				}
			}
		}
	}
}

func (m *Manifest) byPartition() map[service.PartitionID]*partition {
	partitions := make(map[service.PartitionID]*partition, len(m.Partitions))
	for _, p := range m.Partitions {
		partitions[p.PartitionID] = p
	}
	return partitions
}

// encode sets Version and returns the contents of the manifest file.
func (m *Manifest) encode() []byte {
	m.Version = baseVersion
	for _, p := range m.Partitions {
		if p.Missing != "" || slices.ContainsFunc(p.Chunks, func(c chunk) bool { return c.Suffix != "" }) {
			m.Version = latestVersion
		}
	}
	var b bytes.Buffer
	w := gzip.NewWriter(&b)
	_ = json.NewEncoder(w).Encode(m) // cannot fail: it encodes only numbers and strings, into a buffer
	_ = w.Close()
	return b.Bytes()
}

func decodeManifest(path string, b []byte) (*Manifest, error) {
	m := &Manifest{}
	r, err := gzip.NewReader(bytes.NewReader(b))
	if err == nil {
		b, err = io.ReadAll(io.LimitReader(r, maxManifestBytes))
	}
	if err == nil {
		err = json.Unmarshal(b, m)
	}
	switch {
	case m.Version > latestVersion:
		return nil, fmt.Errorf("%s has unsupported format version %d. Use a newer kbroker", path, m.Version)
	case err != nil:
		return nil, fmt.Errorf("%s is %w: %w", path, errCorrupt, err)
	case m.Version < baseVersion || len(m.Brokers) == 0 || slices.Contains(m.Partitions, nil):
		return nil, fmt.Errorf("%s is %w: it is not a manifest", path, errCorrupt)
	}
	for c := range m.chunks() {
		if !isChunkName(c.name()) || c.Bytes <= 0 {
			return nil, fmt.Errorf("%s is %w: it lists an invalid chunk %q", path, errCorrupt, c.name())
		}
	}
	return m, nil
}

func manifestPath(name string) string { return manifestDir + "/" + name + manifestSuffix }

func loadManifest(ctx context.Context, s objectstore.Store, path string) (*Manifest, error) {
	b, err := s.Get(ctx, path, maxManifestBytes)
	if err != nil {
		return nil, err
	}
	return decodeManifest(path, b)
}

// Load reads the manifest of a backup.
func Load(ctx context.Context, s objectstore.Store, name string) (*Manifest, error) {
	m, err := loadManifest(ctx, s, manifestPath(name))
	if err == nil {
		m.Name = name
	}
	return m, err
}

// Names lists the backups in a store, oldest first.
func Names(ctx context.Context, s objectstore.Store) (names []string, err error) {
	objects, err := s.List(ctx, manifestDir)
	for _, o := range objects {
		if name, ok := backupName(o.Name); ok {
			names = append(names, name)
		}
	}
	return names, err
}

// backupName returns the backup that a file in manifestDir belongs to.
func backupName(file string) (name string, ok bool) {
	name, ok = strings.CutSuffix(file, manifestSuffix)
	_, err := time.Parse(nameLayout, name)
	return name, ok && err == nil
}

// nameAfter returns the name for a backup taken at t. The name sorts after previous, even if a clock was set back.
func nameAfter(previous string, t time.Time) string {
	if last, err := time.Parse(nameLayout, previous); err == nil && !t.After(last) {
		t = last.Add(time.Millisecond)
	}
	return t.UTC().Format(nameLayout)
}

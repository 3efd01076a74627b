package backup

import (
	"bytes"
	"compress/gzip"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"
)

const (
	// formatVersion is the Version of the manifests that are written, and the newest that is read.
	formatVersion = 1

	manifestFolder = "backups"
	pieceFolder    = "records"
	manifestSuffix = ".json.gz"
	// nameLayout makes a backup's name of its time. Names sort by time, and have no colon, which Windows refuses.
	nameLayout = "2006-01-02T15-04-05.000Z"

	// maxManifestBytes bounds a manifest, uncompressed. That is enough for 50 TB of records.
	maxManifestBytes = 1 << 30
	// maxPieceBytes bounds a piece, which has at least one whole batch.
	maxPieceBytes = 1<<31 - 1
)

// Manifest is one backup.
type Manifest struct {
	Version int       `json:"version"`
	Time    time.Time `json:"time"`
	Cluster string    `json:"cluster"`
	// Brokers are the node ids.
	Brokers []int32 `json:"brokers"`
	// Metadata is an encoded metadata.Image.
	Metadata   []byte       `json:"metadata"`
	Partitions []*partition `json:"partitions"`
}

// partition is what a backup has of a partition. Its first piece may begin before Start.
type partition struct {
	extent
	Pieces []piece `json:"pieces,omitempty"`
}

// piece is a file of batches.
type piece struct {
	SHA256 string `json:"sha256"`
	Bytes  int64  `json:"bytes"`
	// First is the offset of its first batch, and End the offset behind its last.
	First int64 `json:"first"`
	End   int64 `json:"end"`
	// LastCRC and LastEpoch are those of its last batch. They tell whether the log is still the same.
	LastCRC   uint32 `json:"last_crc"`
	LastEpoch int32  `json:"last_epoch"`
	// MaxMillis is the largest timestamp. MarkerMillis is that of the first transaction marker; 0: there is none.
	MaxMillis    int64 `json:"max_millis"`
	MarkerMillis int64 `json:"marker_millis,omitempty"`
}

func (p piece) file() string { return pieceFolder + "/" + p.SHA256 }

func checksum(b []byte) string {
	sum := sha256.Sum256(b)
	return hex.EncodeToString(sum[:])
}

func isChecksum(s string) bool {
	return len(s) == 2*sha256.Size && strings.Trim(s, "0123456789abcdef") == ""
}

// load returns the piece's batches, checked.
func (p piece) load(ctx context.Context, s Store) ([]byte, error) {
	b, err := s.Get(ctx, p.file(), p.Bytes)
	if err == nil && checksum(b) != p.SHA256 {
		err = fmt.Errorf("%s has another checksum than its name", p.file())
	}
	if err != nil {
		return nil, fmt.Errorf("the backup is damaged or can't be read: %w", err)
	}
	return b, nil
}

// Name is what the backup is called in its store.
func (m *Manifest) Name() string { return m.Time.UTC().Format(nameLayout) }

// Bytes is the size of its records.
func (m *Manifest) Bytes() (n int64) {
	for _, p := range m.Partitions {
		for _, piece := range p.Pieces {
			n += piece.Bytes
		}
	}
	return n
}

func manifestFile(name string) string { return manifestFolder + "/" + name + manifestSuffix }

func (m *Manifest) save(ctx context.Context, s Store) error {
	var b bytes.Buffer
	w := gzip.NewWriter(&b)
	if err := json.NewEncoder(w).Encode(m); err != nil {
		return err
	}
	if err := w.Close(); err != nil {
		return err
	}
	return s.Put(ctx, manifestFile(m.Name()), b.Bytes())
}

// Load reads the manifest of a backup.
func Load(ctx context.Context, s Store, name string) (*Manifest, error) {
	b, err := s.Get(ctx, manifestFile(name), maxManifestBytes)
	if err != nil {
		return nil, err
	}
	m := &Manifest{}
	r, err := gzip.NewReader(bytes.NewReader(b))
	if err == nil {
		b, err = io.ReadAll(io.LimitReader(r, maxManifestBytes))
	}
	if err == nil {
		err = json.Unmarshal(b, m)
	}
	if err != nil {
		return nil, fmt.Errorf("%s is damaged: %w", manifestFile(name), err)
	}
	if m.Version != formatVersion {
		return nil, fmt.Errorf("the backup %s has format %d, and needs a newer kbroker", name, m.Version)
	}
	for _, p := range m.Partitions {
		if p == nil || slices.ContainsFunc(p.Pieces, func(p piece) bool { return !isChecksum(p.SHA256) }) {
			return nil, fmt.Errorf("%s is damaged: it names files that are no pieces", manifestFile(name))
		}
	}
	return m, nil
}

// Names lists the backups of a store, the oldest first.
func Names(ctx context.Context, s Store) (names []string, err error) {
	files, err := s.List(ctx, manifestFolder)
	for file := range files {
		name, ok := strings.CutSuffix(file, manifestSuffix)
		if _, wrong := time.Parse(nameLayout, name); ok && wrong == nil {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names, err
}

// missing returns an error if one of the pieces isn't among the files of a store, with its size.
func missing(partitions []*partition, files map[string]File) error {
	for _, p := range partitions {
		for _, piece := range p.Pieces {
			if files[piece.SHA256].Bytes != piece.Bytes {
				return fmt.Errorf("%s, with offsets %d to %d of %v, is missing or has another size", piece.file(),
					piece.First, piece.End-1, p.place)
			}
		}
	}
	return nil
}

package backup

import (
	"archive/tar"
	"context"
	"errors"
	"fmt"
	"io"
	"path"
	"sync"
	"time"

	"github.com/kbroker/kbroker/internal/objectstore"
)

// Stream writes one backup as a tar archive. Unpacking the archive yields an ordinary backup directory. Only Take can
// use a Stream.
type Stream struct {
	objectstore.Store // always nil: Take calls only Put, which Stream implements itself
	mu                sync.Mutex
	archive           *tar.Writer
}

// NewStream returns a Stream that writes to w.
func NewStream(w io.Writer) *Stream { return &Stream{archive: tar.NewWriter(w)} }

// Put appends a file to the archive.
func (s *Stream) Put(_ context.Context, name string, data []byte) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	header := &tar.Header{Name: name, Size: int64(len(data)), Mode: 0o600, ModTime: time.Now().Truncate(time.Second)}
	if err := s.archive.WriteHeader(header); err != nil {
		return err
	}
	_, err := s.archive.Write(data)
	return err
}

// commit completes the archive with a manifest. It sets m.Name.
func (s *Stream) commit(ctx context.Context, m *Manifest) error {
	m.Name = nameAfter("", m.Time)
	if err := s.Put(ctx, manifestPath(m.Name), m.encode()); err != nil {
		return err
	}
	return s.archive.Close()
}

// readStream calls the found callback for each chunk and manifest in an archive, and ignores other files.
func readStream(ctx context.Context, r io.Reader, found func(dir, name string, data []byte) error) error {
	archive, hasManifest := tar.NewReader(r), false
	for ctx.Err() == nil {
		h, err := archive.Next()
		switch {
		case errors.Is(err, io.EOF) && hasManifest:
			return nil
		case errors.Is(err, io.EOF):
			return errors.New("the stream is empty or truncated: it has no manifest")
		case err != nil:
			return fmt.Errorf("the stream is not a complete tar archive (decompress it first if it is compressed): %w", err)
		}

		dir, name := path.Base(path.Dir(h.Name)), path.Base(h.Name)
		_, hasManifestName := backupName(name)
		isManifest := dir == manifestDir && hasManifestName
		isChunk := dir == chunkDir && isChunkName(name)
		if h.Typeflag != tar.TypeReg || !(isManifest || isChunk) {
			continue
		}

		data, err := io.ReadAll(io.LimitReader(archive, maxChunkBytes))
		if err != nil {
			return fmt.Errorf("the stream is truncated: %w", err)
		}
		if err := found(dir, name, data); err != nil {
			return err
		}
		hasManifest = hasManifest || isManifest
	}
	return ctx.Err()
}

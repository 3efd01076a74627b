package backup

import (
	"archive/tar"
	"context"
	"errors"
	"fmt"
	"io"
	"path"
	"strings"
	"sync"
	"time"

	"github.com/kbroker/kbroker/internal/base/progress"
)

// Stream is a Store that writes a tar archive, for one backup. Unpacked, that is a Folder.
type Stream struct {
	mu      sync.Mutex
	archive *tar.Writer
	written map[string]File
}

// NewStream returns a Stream that writes to w. Close completes the archive.
func NewStream(w io.Writer) *Stream {
	return &Stream{archive: tar.NewWriter(w), written: map[string]File{}}
}

// Put is part of Store.
func (s *Stream) Put(_ context.Context, name string, b []byte) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	f := File{int64(len(b)), time.Now().Truncate(time.Second)}
	if err := s.archive.WriteHeader(&tar.Header{Name: name, Size: f.Bytes, Mode: 0o600, ModTime: f.Written}); err != nil {
		return err
	}
	s.written[name] = f
	_, err := s.archive.Write(b)
	return err
}

// List is part of Store.
func (s *Stream) List(_ context.Context, folder string) (map[string]File, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	files := map[string]File{}
	for name, f := range s.written {
		if path.Dir(name) == folder {
			files[path.Base(name)] = f
		}
	}
	return files, nil
}

// Get always fails.
func (s *Stream) Get(context.Context, string, int64) ([]byte, error) {
	return nil, errors.ErrUnsupported
}

// Remove always fails.
func (s *Stream) Remove(context.Context, string) error { return errors.ErrUnsupported }

// Close writes the archive's end.
func (s *Stream) Close() error { return s.archive.Close() }

// unpack puts the files of backups that an archive has into a store. It leaves all others out.
func unpack(ctx context.Context, r io.Reader, to Store, meter *progress.Meter) error {
	archive, whole := tar.NewReader(r), false
	for ctx.Err() == nil {
		h, err := archive.Next()
		switch {
		case errors.Is(err, io.EOF) && whole:
			return nil
		case errors.Is(err, io.EOF):
			return errors.New("the stream is empty, or ends before the backup does")
		case err != nil:
			return fmt.Errorf("the stream is no whole backup (a compressed one has to be decompressed first): %w", err)
		}
		folder, file := path.Base(path.Dir(h.Name)), path.Base(h.Name)
		_, noTime := time.Parse(nameLayout, strings.TrimSuffix(file, manifestSuffix))
		isManifest := folder == manifestFolder && noTime == nil
		if h.Typeflag != tar.TypeReg || !isManifest && (folder != pieceFolder || !isChecksum(file)) {
			continue
		}
		b, err := io.ReadAll(io.LimitReader(archive, maxPieceBytes))
		if err != nil {
			return fmt.Errorf("the stream ends before the backup does: %w", err)
		}
		if err := to.Put(ctx, folder+"/"+file, b); err != nil {
			return err
		}
		meter.Add(int64(len(b)))
		whole = whole || isManifest
	}
	return ctx.Err()
}

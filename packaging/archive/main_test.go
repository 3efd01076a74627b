package main

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"errors"
	"io"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// pack archives a directory that has an executable and a text file.
func pack(t *testing.T, name string, written time.Time) []byte {
	t.Helper()
	dir, out := t.TempDir(), filepath.Join(t.TempDir(), name)
	for file, mode := range map[string]os.FileMode{"program": 0o700, "docs/text": 0o600} {
		path := filepath.Join(dir, file)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(file), mode),
			os.Chtimes(path, written, written)); err != nil {
			t.Fatal(err)
		}
	}
	testkit.Check(t, run([]string{out, dir}))
	archive, err := os.ReadFile(out)
	testkit.Check(t, err)
	return archive
}

func TestArchive_depends_on_nothing_but_the_files(t *testing.T) {
	t.Setenv("SOURCE_DATE_EPOCH", "1700000000")
	for _, name := range []string{"a.tar.gz", "a.zip"} {
		if !bytes.Equal(pack(t, name, time.Unix(1, 0)), pack(t, name, time.Unix(1e9, 0))) {
			t.Errorf("%s differs", name)
		}
	}
	compressed, err := gzip.NewReader(bytes.NewReader(pack(t, "a.tar.gz", time.Unix(1, 0))))
	testkit.Check(t, err)
	archive := tar.NewReader(compressed)
	for _, want := range []tar.Header{{Name: "docs/text", Mode: 0o644}, {Name: "program", Mode: 0o755}} {
		h, err := archive.Next()
		if err != nil || h.Name != want.Name || h.Mode != want.Mode || h.ModTime.Unix() != 1700000000 {
			t.Errorf("%+v, %v, want %s with mode %o", h, err, want.Name, want.Mode)
		}
	}
	if _, err := archive.Next(); !errors.Is(err, io.EOF) {
		t.Errorf("the archive has more entries: %v", err)
	}
}

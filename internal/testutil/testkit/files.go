package testkit

import (
	"os"
	"path/filepath"
	"testing"
)

// WriteFile writes a file that only its owner may read.
func WriteFile[Content string | []byte](t testing.TB, path string, content Content) {
	t.Helper()
	Check(t, os.WriteFile(path, []byte(content), 0o600))
}

// TempFile writes a file into a new temporary directory, and returns its path.
func TempFile[Content string | []byte](t testing.TB, name string, content Content) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), name)
	WriteFile(t, path, content)
	return path
}

// ReadFile returns a file's text.
func ReadFile(t testing.TB, path string) string {
	t.Helper()
	b, err := os.ReadFile(path)
	Check(t, err)
	return string(b)
}

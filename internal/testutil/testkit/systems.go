package testkit

import (
	"io/fs"
	"os/exec"
	"runtime"
	"testing"
)

// NoSuchFile returns the words by which a message shows that a file is missing. Windows has different words for each
// cause and language, so the result is empty there.
func NoSuchFile() string {
	if runtime.GOOS == "windows" {
		return ""
	}
	return "no such file"
}

// Private reports whether only its owner has access to a file. It is true on Windows, where the mode has no meaning.
func Private(info fs.FileInfo) bool { return runtime.GOOS == "windows" || info.Mode()&0o077 == 0 }

// SetHome sets the user's home directory until the test ends.
func SetHome(t testing.TB, dir string) {
	t.Setenv("HOME", dir)
	t.Setenv("USERPROFILE", dir)
}

// SetTempDir sets the directory for temporary files until the test ends.
func SetTempDir(t testing.TB, dir string) {
	t.Setenv("TMPDIR", dir)
	t.Setenv("TMP", dir)
}

// NeedGo skips the test if there is no go command, as under Wine.
func NeedGo(t testing.TB) {
	t.Helper()
	if _, err := exec.LookPath("go"); err != nil {
		t.Skip(err)
	}
}

//go:build unix

package packaging

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// stubGo describes a Go that Homebrew has installed, and a program that links two modules.
const stubGo = `#!/bin/sh
case $1 in
env) echo "$FILES/go/libexec" ;;
list) printf '%s\n' "example.com/sdk|v1.0.0|$FILES/sdk|$FILES/sdk/copied/inner" \
  "example.com/sdk|v1.0.0|$FILES/sdk|$FILES/sdk/copied" "example.com/mpl|v2.0.0|$FILES/mpl|$FILES/mpl" ;;
esac
`

func TestLicenses_has_the_notices_of_all_linked_code(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "with a space")
	for name, text := range map[string]string{
		"bin/go": stubGo, "go/libexec/VERSION": "", "go/LICENSE": "Go's license",
		"sdk/LICENSE.txt": "the SDK's license", "sdk/NOTICE.txt": "the SDK's notice",
		"sdk/copied/LICENSE": "the license of copied code", "sdk/unused/LICENSE": "the license of unused code",
		"mpl/LICENSE": "Mozilla Public License, version 2.0",
	} {
		testkit.Check(t, os.MkdirAll(filepath.Dir(filepath.Join(dir, name)), 0o700))
		testkit.Check(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o700))
	}
	licenses := func() (string, error) {
		cmd := exec.CommandContext(t.Context(), "./licenses.sh")
		cmd.Env = append(os.Environ(), "FILES="+dir, "PATH="+dir+"/bin:"+os.Getenv("PATH"))
		out, err := cmd.CombinedOutput()
		return string(out), err
	}

	out, err := licenses()
	if err != nil {
		t.Fatalf("running licenses.sh: %v\n%s", err, out)
	}
	for text, want := range map[string]int{"Go's license": 1, "the SDK's license": 1, "the SDK's notice": 1,
		"copied code": 1, "unused code": 0, "go mod download": 1, "go mod download example.com/mpl@v2.0.0": 1} {
		if got := strings.Count(out, text); got != want {
			t.Errorf("%q occurs %d times, want %d:\n%s", text, got, want, out)
		}
	}

	testkit.Check(t, os.Remove(filepath.Join(dir, "sdk/LICENSE.txt")))
	if out, err := licenses(); err == nil || !strings.Contains(out, "example.com/sdk has no license") {
		t.Errorf("with a module without a license: got %v, want a failure that names it:\n%s", err, out)
	}
}

// Package registry runs real clients of schema registries against the one in the built broker.
package registry

import (
	"crypto/sha256"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/sr"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

const (
	clientTime = 3 * time.Minute
)

func urlOf(b *proc.Broker) string { return "http://" + b.HTTP + "/registry" }

func clientOf(t testing.TB, b *proc.Broker, opts ...sr.ClientOpt) *sr.Client {
	t.Helper()
	cl, err := sr.NewClient(append([]sr.ClientOpt{sr.URLs(urlOf(b))}, opts...)...)
	if err != nil {
		t.Fatal(err)
	}
	return cl
}

// installed is proc.Installed for commands that run beside copies of files.
func installed(t *testing.T, files []string, commands ...[]string) string {
	contents := map[string][]byte{}
	for _, file := range files {
		contents[filepath.Base(file)] = testkit.Must(os.ReadFile(file))
	}
	sum := sha256.Sum256(fmt.Append(nil, contents, commands))
	return proc.Installed(t, fmt.Sprintf("registry-%s-%x", commands[0][0], sum[:6]), func(home string) [][]string {
		for name, content := range contents {
			testkit.Check(t, os.WriteFile(filepath.Join(home, name), content, 0o644))
		}
		return commands
	})
}

// run runs a client program, which fails on any unexpected result.
func run(t *testing.T, b *proc.Broker, env []string, command ...string) {
	t.Helper()
	ctx := testkit.Within(t, clientTime)
	cmd := exec.CommandContext(ctx, command[0], command[1:]...)
	cmd.Env = append(append(os.Environ(), env...), "BOOTSTRAP="+b.Addr, "REGISTRY="+urlOf(b))
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s\nthe broker:\n%s", err, out, b.Output())
	}
}

func must[T any](value T, err error) func(testing.TB) T {
	return func(t testing.TB) T {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return value
	}
}

//go:build linux || darwin

package testcontainers

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// Each curl is a test process of its own, which has exited before the next one starts.
func TestLeftover_container_gives_way_only_if_Ryuk_would_remove_it(t *testing.T) {
	need(t, "curl")
	const session = `"org.testcontainers.sessionId": "1"`
	// It follows the log, and so uses the container until the run ends.
	const user = `curl -sN --unix-socket "${DOCKER_HOST#unix://}" -D $HOME/header \
		'http://docker/containers/a/logs?follow=1&stdout=1' >/dev/null 2>&1 &
		until [ -s $HOME/header ]; do sleep 0.01; done`

	for _, c := range []struct{ name, labels, between, second, want string }{
		{"its name", session, "", "a", "served 2 containers"},
		{"its port", `"org.testcontainers.session-id": "1"`, "", "b", "served 2 containers"},
		{"not while a process uses it", session, user, "a", "already in use by container"},
		{"not if it is for reuse", `"org.testcontainers.hash": "1"`, "", "a", "already in use by container"},
		{"not if .NET keeps it", session + `, "org.testcontainers.resource-reaper-session": "00000000-0000"`, "", "a",
			"already in use by container"},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			_, port, _ := strings.Cut(testkit.FreeAddr(t), ":")
			script := fmt.Sprintf(`fixed() {
				api POST /containers/create?name=$1 '{"Image": "apache/kafka", "Labels": {%s},
					"HostConfig": {"PortBindings": {"9092/tcp": [{"HostPort": "%s"}]}}}'
				api POST /containers/$1/start
			}
			fixed a
			%s
			fixed %s`, c.labels, port, c.between, c.second)
			_, output := run(t, []string{"HOME=" + t.TempDir(), "DOCKER_HOST=none"}, "--", "sh", "-c", prelude+script)
			if !strings.Contains(output, c.want) {
				t.Errorf("the output doesn't contain %q:\n%s", c.want, output)
			}
		})
	}
}

func TestLeftover_socket_is_removed_only_if_its_run_was_killed(t *testing.T) {
	temporary := testkit.Must(os.MkdirTemp("", "")) // the path of t.TempDir is too long for a socket
	defer os.RemoveAll(temporary)
	variables := []string{"K=" + proc.Binary(t), "TMPDIR=" + temporary, "HOME=" + t.TempDir(), "DOCKER_HOST=none"}
	killedRun := func() (directory string) {
		_, output := run(t, variables, "--", "sh", "-c", `dirname "${DOCKER_HOST#unix://}"; kill -9 $PPID`)
		return strings.TrimSpace(output)
	}

	kept := []string{killedRun()}
	testkit.WriteFile(t, filepath.Join(kept[0], "notes.txt"), "not kbroker's")
	if os.Geteuid() == 0 {
		kept = append(kept, killedRun())
		testkit.Check(t, os.Chown(kept[1], 1, 1))
	}
	testkit.Must(os.Stat(killedRun()))

	code, output := run(t, variables, "--", "sh", "-c",
		`DOCKER_HOST=none $K exec --testcontainers -- true && test -S "${DOCKER_HOST#unix://}"`)
	expect.Equal(t, "the exit code of a run that needs its socket after another has started: "+output, code, 0)
	slices.Sort(kept)
	expect.Equal(t, "the directories", testkit.Must(filepath.Glob(temporary+"/*")), kept)
}

package readme

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// readersShell replaces the commands that would build something, and runs the first broker in the background.
const readersShell = `
ip link set lo up
export PATH=$PWD/bin:$PATH KBROKER_BIN=$PWD/bin/kbroker KBROKER_CLUSTER_DIR=$PWD/kbroker-cluster
make() {
	case $1 in
	run) kbroker & first=$!; until kbroker healthcheck; do kill -0 $first; sleep 0.1; done ;;
	cluster) "$0" up ;;
	cluster-down) "$0" down ;;
	esac
}
curl() { command curl --silent --show-error --fail-with-body "$@"; }
set -x
`

// The README's ports are fixed, so the reader gets a network of its own.
func TestREADME_can_be_followed_from_the_top_on_one_machine(t *testing.T) {
	t.Parallel()
	testkit.NeedPrograms(t, "unshare", "ip", "ps", "curl", "kcat")
	proc.SkipWithoutRoom(t)
	isolated := []string{"--map-root-user", "--net", "--pid", "--mount-proc", "--kill-child"}
	if out, err := exec.CommandContext(t.Context(), "unshare", append(isolated, "true")...).CombinedOutput(); err != nil {
		testkit.MissingPrivilege(t, "cannot create namespaces: %v: %s", err, out)
	}

	m := newMachine(t, files{"bin/mvn": "#!/bin/sh\nexec kbroker topic describe orders\n"})
	testkit.Check(t, os.Chmod(filepath.Join(m.root, "bin/mvn"), 0o755))
	testkit.Check(t, os.Symlink(proc.Binary(t), filepath.Join(m.root, "bin/kbroker")))
	page, _, _ := strings.Cut(testkit.ReadFile(t, "../../README.md"), "\nOn three machines")
	page = pythonBlock.ReplaceAllString(page, "")
	script := readersShell
	for line := range strings.Lines(page) {
		if strings.HasPrefix(line, "    ") {
			script += line
		}
		if strings.HasPrefix(line, "Stop the first broker") {
			script += "kill $first; wait $first\n"
		}
	}

	cluster := testkit.Must(filepath.Abs("../../packaging/cluster.sh"))
	prints(t, run(t, m.root, "unshare", append(isolated, "bash", "-ec", script, cluster)...), "broker 3 has stopped")
}

func TestREADME_starts_three_machines_as_the_cluster_setup_does(t *testing.T) {
	const page = "cluster-setup.md"
	want := blockWith(t, page, "openssl rand") + blockWith(t, page, "--bootstrap-expect 3")
	expect.Equal(t, "the README's commands", blockWith(t, "../../README.md", "--bootstrap-expect 3"), want)
}

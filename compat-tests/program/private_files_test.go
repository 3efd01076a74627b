//go:build linux

package program

import (
	"archive/tar"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

const metadataLog = "__cluster_metadata-0"

// withUsualUmask is a command line whose new files are readable by everyone, unless the program prevents that.
func withUsualUmask(args ...string) invocation {
	return invocation{args: args, env: []string{"DOCKER_HOST=none"},
		wrapper: []string{"sh", "-c", `umask 022 && exec "$@"`, "sh"}}
}

func brokerIn(data string, args ...string) invocation {
	own := []string{"--listen", "127.0.0.1:0", "--http", "127.0.0.1:0", "--data-dir", data}
	return withUsualUmask(append(own, args...)...)
}

// runWithUsualUmask runs a command that must succeed, and returns its standard output.
func runWithUsualUmask(t *testing.T, args ...string) string {
	t.Helper()
	code, out, errOut := withUsualUmask(args...).finish(t)
	expect.RequireEqual(t, fmt.Sprintf("the exit code of %q, which printed %q", args, errOut), code, 0)
	return out
}

func wantMode(t *testing.T, name string, want fs.FileMode) {
	t.Helper()
	expect.Equal(t, "the permissions of "+name, testkit.Must(os.Stat(name)).Mode().Perm().String(), want.String())
}

// filesIn lists the files below a directory, which must have some.
func filesIn(t *testing.T, dir string) (files []string) {
	t.Helper()
	testkit.Check(t, filepath.WalkDir(dir, func(name string, entry fs.DirEntry, err error) error {
		if err == nil && !entry.IsDir() {
			files = append(files, name)
		}
		return err
	}))
	expect.RequireEqual(t, "whether there are files in "+dir, len(files) > 0, true)
	return files
}

func wantModes(t *testing.T, dir string, ofDir, ofFiles fs.FileMode) {
	t.Helper()
	wantMode(t, dir, ofDir)
	for _, name := range filesIn(t, dir) {
		wantMode(t, name, ofFiles)
	}
}

func setModes(t *testing.T, dir string, ofDir, ofFiles fs.FileMode) {
	t.Helper()
	testkit.Check(t, os.Chmod(dir, ofDir))
	for _, name := range filesIn(t, dir) {
		testkit.Check(t, os.Chmod(name, ofFiles))
	}
}

func TestPrivateFiles_a_new_metadata_log_is_private(t *testing.T) {
	t.Parallel()
	data := t.TempDir()
	dir := filepath.Join(data, metadataLog)
	p := brokerIn(data).start(t)
	wantModes(t, dir, 0o700, 0o600)

	status, body := get(t, "POST", "http://"+p.http+"/v1/reset", "")
	expect.RequireEqual(t, "the status of a reset, with the body "+body, status, http.StatusOK)
	p.stop(t)
	wantModes(t, dir, 0o700, 0o600)
}

func TestPrivateFiles_the_metadata_log_of_a_cluster_node_is_private(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	brokerIn(t.TempDir(), "--set", "metadata.log.dir="+dir, "--bootstrap-expect", "1",
		"--gossip", "127.0.0.1:0", "--internal", "127.0.0.1:0").start(t).stop(t)
	wantModes(t, filepath.Join(dir, metadataLog), 0o700, 0o600)
}

func TestPrivateFiles_a_start_corrects_an_existing_metadata_log(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ dir, files, wantDir, wantFiles fs.FileMode }{
		"readable by everyone":  {0o755, 0o644, 0o700, 0o600},
		"writable by the group": {0o775, 0o664, 0o770, 0o660},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			data := t.TempDir()
			dir := filepath.Join(data, metadataLog)
			brokerIn(data).start(t).stop(t)
			setModes(t, dir, c.dir, c.files)

			brokerIn(data).start(t)
			wantMode(t, dir, c.wantDir)
			wantMode(t, filepath.Join(dir, fmt.Sprintf("%020d.log", 0)), c.wantFiles)
		})
	}
}

func TestPrivateFiles_a_start_only_warns_if_it_cannot_change_the_permissions(t *testing.T) {
	t.Parallel()
	testkit.NeedPrograms(t, "setpriv")
	data := t.TempDir()
	dir := filepath.Join(data, metadataLog)
	brokerIn(data).start(t).stop(t)
	setModes(t, dir, 0o755, 0o644)

	// Without this capability, root can use another user's directory, but can't change its permissions.
	const nobody, withoutCapability = 65534, "--bounding-set=-fowner"
	dropErr := exec.CommandContext(t.Context(), "setpriv", withoutCapability, "true").Run()
	if err := errors.Join(os.Chown(dir, nobody, nobody), dropErr); err != nil {
		testkit.MissingPrivilege(t, "cannot run the broker on another user's directory: %v", err)
	}
	broker := brokerIn(data)
	broker.wrapper = []string{"setpriv", withoutCapability, "--inh-caps=-fowner"}
	p := broker.start(t)
	expect.Equal(t, "warnings", len(p.log.with("cannot restrict the permissions of the metadata directory")), 1)
	testkit.CreateTopic(t, client(t, p.addrs[0]), "t", 1, 1)
	p.stop(t)
}

func TestPrivateFiles_backups_and_the_restored_metadata_log_are_private(t *testing.T) {
	t.Parallel()
	b := proc.Start(t, "--topic", "t")
	runWithUsualUmask(t, "produce", "t", "a", "--bootstrap-server", b.Addr)

	backup, restored := filepath.Join(t.TempDir(), "backup"), t.TempDir()
	runWithUsualUmask(t, "backup", backup, "--http", b.HTTP)
	for _, name := range filesIn(t, backup) {
		wantMode(t, name, 0o600)
	}
	runWithUsualUmask(t, "restore", backup, "--data-dir", restored)
	wantModes(t, filepath.Join(restored, metadataLog), 0o700, 0o600)

	archive := tar.NewReader(strings.NewReader(runWithUsualUmask(t, "backup", "-", "--http", b.HTTP)))
	header, err := archive.Next()
	testkit.Check(t, err)
	for ; err == nil; header, err = archive.Next() {
		expect.Equal(t, "the permissions of the archive's "+header.Name, header.FileInfo().Mode().String(), "-rw-------")
	}
	expect.ErrorIs(t, "the end of the archive", err, io.EOF)
}

func TestPrivateFiles_keys_and_first_users_are_private(t *testing.T) {
	t.Parallel()
	data := t.TempDir()
	settings := testkit.TempFile(t, "server.properties", "log.dirs="+data+"\n")
	runWithUsualUmask(t, "kafka-storage", "format", "-t", "any", "-c", settings,
		"--add-scram", "SCRAM-SHA-512=[name=alice,password=secret]")
	wantMode(t, filepath.Join(data, "first-users.json"), 0o600)

	brokerIn(data, "--tls").start(t)
	keys := testkit.Must(filepath.Glob(filepath.Join(data, "*key.pem")))
	expect.Equal(t, "the number of private keys", len(keys), 2)
	for _, name := range keys {
		wantMode(t, name, 0o600)
	}
}

func TestPrivateFiles_the_socket_for_Testcontainers_is_private(t *testing.T) {
	t.Parallel()
	out := runWithUsualUmask(t, "exec", "--testcontainers", "--",
		"sh", "-c", `stat -c %a "$(dirname "${DOCKER_HOST#unix://}")"`)
	expect.Equal(t, "the permissions of the socket's directory", out, "700\n")
}

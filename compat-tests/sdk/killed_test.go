package sdk

import (
	"bufio"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"time"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// endTime is how long the brokers of a killed program may take to stop.
const endTime = time.Minute

// killed starts a program that gets a broker and a cluster, prints the broker's URL, and waits. It kills the program
// with SIGKILL, and checks that its broker has exited, or that its cluster in the broker at KBROKER_URL has stopped.
func killed(sh shell, name string, args ...string) {
	t := sh.t
	t.Helper()
	home := t.TempDir()
	kill(sh.with("HOME="+home, "TMPDIR="+home, "XDG_CACHE_HOME="+home, "JAVA_TOOL_OPTIONS=-Djava.io.tmpdir="+home),
		name, args)
	if left, err := os.ReadDir(home); err != nil || len(left) > 0 {
		t.Errorf("files are left: %v, %v", left, err)
	}

	named := "http://" + proc.Start(t).HTTP
	kill(sh.with("KBROKER_URL="+named), name, args)
	testkit.Eventually(t, endTime, func() error {
		if left := clusters(sh, named); left != "[]" {
			return fmt.Errorf("clusters are left: %s", left)
		}
		return nil
	})
}

// kill returns when the program and its children have ended: they share its standard error.
func kill(sh shell, name string, args []string) {
	t := sh.t
	t.Helper()
	errOut, shared, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer errOut.Close()
	cmd := sh.command(name, args...)
	cmd.Stderr = shared
	in, _ := cmd.StdinPipe()
	defer in.Close()
	out, _ := cmd.StdoutPipe()
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	shared.Close()
	url, err := bufio.NewReader(out).ReadString('\n')
	if err == nil {
		contains(t, clusters(sh, strings.TrimSpace(url)), `"brokers":3`)
	}
	cmd.Process.Kill()
	cmd.Wait()
	errOut.SetReadDeadline(time.Now().Add(endTime))
	said, stays := io.ReadAll(errOut)
	if err != nil || stays != nil {
		t.Fatalf("%s: its start: %v; its children's end: %v\n%s", name, err, stays, said)
	}
}

func clusters(sh shell, url string) string {
	sh.t.Helper()
	response, err := http.Get(url + "/v1/clusters")
	if err != nil {
		sh.t.Fatal(err)
	}
	defer response.Body.Close()
	list, _ := io.ReadAll(response.Body)
	return strings.TrimSpace(string(list))
}

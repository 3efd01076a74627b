// Package systems tests what differs between operating systems, with the built program. windows.sh and arm64.sh run it
// against other builds: $KBROKER_BIN is then a script that starts an emulator, and $KBROKER_SYSTEM names the build.
package systems

import (
	"bufio"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestMain(m *testing.M) { proc.Main(m) }

func onWindows() bool { return strings.HasPrefix(os.Getenv("KBROKER_SYSTEM"), "windows/") }

func needWindows(t *testing.T) {
	t.Helper()
	if !onWindows() {
		t.Skip("make test-windows runs this test")
	}
}

// run runs one of the program's client commands, and returns the words that it printed.
func run(t *testing.T, b *proc.Broker, args ...string) string {
	t.Helper()
	out := proc.Run(t, slices.Concat([]string{proc.Binary(t)}, args, []string{"-b", b.Addr})...)
	return strings.Join(strings.Fields(out), " ")
}

func TestClients_find_their_records_and_offsets_after_a_kill(t *testing.T) {
	t.Parallel()
	b := proc.Start(t, "--topic", "orders")
	producer := testkit.ClientOf(t, b.Addr, kgo.DefaultProduceTopic("orders"), kgo.TransactionalID("billing"))
	large := strings.Repeat("x", 300_000) // sent from the file, not from memory
	testkit.Transact(t, producer, kgo.TryCommit, kgo.StringRecord("one"))
	testkit.Transact(t, producer, kgo.TryAbort, kgo.StringRecord("aborted"))
	testkit.Transact(t, producer, kgo.TryCommit, kgo.StringRecord(rand.Text()+large), kgo.StringRecord("two"))
	if got := run(t, b, "consume", "orders", "--group", "g", "-n", "1"); got != "one" {
		t.Errorf("the group read %.50q", got)
	}
	b.Kill()
	b.Restart(t)
	got := strings.Fields(proc.Run(t, "kcat", "-b", b.Addr, "-q", "-e", "-G", "g", "orders"))
	if len(got) != 2 || !strings.HasSuffix(got[0], large) || got[1] != "two" {
		t.Errorf("kcat continued the group with %.50q", got)
	}
}

func TestTopics_whose_names_differ_only_in_case_lose_no_record(t *testing.T) {
	t.Parallel()
	b := proc.Start(t)
	run(t, b, "produce", "Orders", "a1", "a2", "a3")
	_, statErr := os.Stat(filepath.Join(b.Dir, "ORDERS-0"))
	folds := onWindows() || statErr == nil
	out, err := b.Command(t, "produce", "orders", "b1", "-b", b.Addr)
	if folds != (err != nil) || folds && !strings.Contains(out, "differ only in case") {
		t.Errorf("the file system ignores case: %v; producing to the second topic: %v, %s", folds, err, out)
	}
	b.Kill()
	b.Restart(t)
	if got := run(t, b, "consume", "Orders"); got != "a1 a2 a3" {
		t.Errorf("the first topic has %q", got)
	}
}

func TestForTests_ignores_Ctrl_C_until_its_input_closes(t *testing.T) {
	t.Parallel()
	cmd := exec.CommandContext(testkit.Within(t, 2*time.Minute), proc.Binary(t), "for-tests", "--topic", "t")
	in, out := testkit.Must(cmd.StdinPipe()), testkit.Must(cmd.StdoutPipe())
	testkit.Check(t, cmd.Start())
	var info struct{ Bootstrap string }
	testkit.Check(t, json.Unmarshal(testkit.Must(bufio.NewReader(out).ReadBytes('\n')), &info))
	client := testkit.ClientOf(t, info.Bootstrap, kgo.DefaultProduceTopic("t"), kgo.RecordDeliveryTimeout(20*time.Second))
	for range 20 { // a signal takes effect some time after it is sent
		testkit.Check(t, cmd.Process.Signal(os.Interrupt))
		testkit.Produce(t, client, kgo.StringRecord("still there"))
	}
	testkit.Check(t, in.Close())
	testkit.Check(t, cmd.Wait())
}

func TestCtrl_C_shuts_the_broker_down_cleanly(t *testing.T) {
	t.Parallel()
	b := proc.Start(t)
	run(t, b, "produce", "orders", "a")
	testkit.Check(t, testkit.Must(os.FindProcess(b.Pid())).Signal(os.Interrupt))
	testkit.Await(t, time.Minute, "the exit", func() bool { return !b.Running() })
	testkit.Must(os.Stat(filepath.Join(b.Dir, ".kafka_cleanshutdown")))
}

func TestWindows_keeps_the_data_on_a_network_share(t *testing.T) {
	t.Parallel()
	needWindows(t)
	// Wine looks for \\SERVER\SHARE in this directory.
	server, share := strings.ToLower(rand.Text()), t.TempDir()
	serverDir := filepath.Join("../../.cache/wine/prefix/dosdevices/unc", server)
	testkit.Check(t, os.MkdirAll(serverDir, 0o755))
	t.Cleanup(func() { testkit.Check(t, os.RemoveAll(serverDir)) })
	testkit.Check(t, os.Symlink(share, filepath.Join(serverDir, "share")))

	b := proc.New(t)
	b.Dir = fmt.Sprintf(`\\%s\share\data`, server)
	b.Restart(t)
	run(t, b, "produce", "orders", "a")
	b.Kill()
	for _, name := range []string{"orders-0", "__cluster_metadata-0", "meta.properties"} {
		if _, err := os.Stat(filepath.Join(share, "data", name)); err != nil {
			t.Error(err)
		}
	}
	proc.Run(t, proc.Binary(t), "log", "verify", b.Dir)
	dump := proc.Run(t, proc.Binary(t), "log", "dump", b.Dir+`\orders-0\00000000000000000000.log`)
	if !strings.Contains(dump, "batch") {
		t.Errorf("the dump has no batch:\n%s", dump)
	}
}

func TestWindows_reads_a_file_URL_with_a_drive(t *testing.T) {
	t.Parallel()
	needWindows(t)
	keys := testkit.TempFile(t, "jwks.json",
		`{"keys":[{"kty":"OKP","crv":"Ed25519","kid":"a","x":"11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo"}]}`)
	b := proc.New(t, "--set", "listener.security.protocol.map=PLAINTEXT:SASL_PLAINTEXT",
		"--set", "sasl.enabled.mechanisms=OAUTHBEARER", "--set", "sasl.oauthbearer.expected.audience=kafka",
		"--set", "sasl.oauthbearer.expected.issuer=tests",
		"--set", "sasl.oauthbearer.jwks.endpoint.url=file:///Z:"+keys)
	b.Restart(t)
	b.Kill()
	testkit.Check(t, os.Remove(keys))
	if b.Up() == nil {
		t.Error("the broker doesn't read the file")
	}
}

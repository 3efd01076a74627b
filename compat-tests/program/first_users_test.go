package program

import (
	"path/filepath"
	"testing"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"
)

// A user of kafka-storage format can log in from the broker's first moment, and after a restart.
func TestFirstUsers(t *testing.T) {
	t.Parallel()
	data := filepath.Join(t.TempDir(), "data")
	settings := testkit.TempFile(t, "server.properties",
		"log.dirs="+filepath.ToSlash(data)+"\nsasl.enabled.mechanisms=SCRAM-SHA-512\n")
	for range 2 {
		proc.Run(t, proc.Binary(t), "kafka-storage", "format", "-g", "-t", "any", "-c", settings,
			"--add-scram", "SCRAM-SHA-512=[name=alice,password=secret]")
		p := start(t, "--config", settings, "--data-dir", data, "--listen", "SASL_PLAINTEXT://127.0.0.1:0")
		for password, want := range map[string]bool{"secret": true, "wrong": false} {
			cl := client(t, p.addrs[0], kgo.SASL(scram.Auth{User: "alice", Pass: password}.AsSha512Mechanism()))
			if err := cl.Ping(t.Context()); (err == nil) != want {
				t.Errorf("with password %s: %v", password, err)
			}
			cl.Close()
		}
		p.stop(t)
	}
}

package broker

import (
	"context"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/internal/testutil/configtest"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func nopLog() *slog.Logger { return slog.New(slog.DiscardHandler) }

func TestStart_that_fails_leaves_nothing_behind(t *testing.T) {
	taken := testkit.HeldAddr(t)
	dir := t.TempDir()
	other := filepath.Join(dir, "other")
	b, _ := started(t, map[string]string{"data-dir": other})
	testkit.Check(t, b.Stop())
	testkit.Check(t, os.WriteFile(filepath.Join(dir, "file"), nil, 0o600))
	tests := []struct {
		name     string
		settings map[string]string
		want     string // in the error
	}{
		{"Kafka's port", map[string]string{"listen": taken}, "flag --listen: the address " + taken + " is in use"},
		{"the second of Kafka's ports", map[string]string{"listen": "127.0.0.1:0 " + taken},
			"flag --listen: the address " + taken + " is in use"},
		{"the HTTP port", map[string]string{"http": taken}, "http: the address " + taken + " is in use"},
		{"an address that isn't ours", map[string]string{"listen": "192.0.2.1:9092"},
			"flag --listen: can't listen on 192.0.2.1:9092"},
		{"a directory that can't be made", map[string]string{"data-dir": filepath.Join(dir, "file")}, "data-dir: "},
		{"another node's directory", map[string]string{"data-dir": other, "node-id": "9"}, "data-dir: "},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			fresh := filepath.Join(dir, "fresh")
			if tt.settings["data-dir"] == "" {
				tt.settings["data-dir"] = fresh
			}
			_, err := Start(t.Context(), configtest.New(t, tt.settings), nopLog())
			if err == nil || !strings.Contains(err.Error(), tt.want) || !strings.Contains(err.Error(), "; ") &&
				tt.settings["data-dir"] != filepath.Join(dir, "file") {
				t.Errorf("%v, want %q and a remedy", err, tt.want)
			}
			if _, err := os.Stat(fresh); err == nil {
				t.Error("the data directory was made")
			}
		})
	}
	// The rejected directory is unchanged: unlocked and marked as cleanly closed.
	if _, err := os.Stat(filepath.Join(other, ".kafka_cleanshutdown")); err != nil {
		t.Error(err)
	}
	started(t, map[string]string{"data-dir": other})
}

func TestStart_a_metadata_directory_is_locked_too(t *testing.T) {
	dir := t.TempDir()
	meta := filepath.Join(dir, "meta")
	started(t, map[string]string{"data-dir": filepath.Join(dir, "a"), "kafka:metadata.log.dir": meta})
	_, err := Start(t.Context(),
		configtest.New(t, map[string]string{"data-dir": filepath.Join(dir, "b"), "kafka:metadata.log.dir": meta}), nopLog())
	if err == nil || !strings.Contains(err.Error(), "metadata.log.dir: ") ||
		!strings.Contains(err.Error(), "use another directory") {
		t.Errorf("startup with a locked metadata.log.dir: got error %v, want the setting and the advice to use another "+
			"directory", err)
	}
}

func TestStart_reports_once_why_the_node_failed(t *testing.T) {
	dir := t.TempDir()
	b, _ := started(t, map[string]string{"data-dir": dir})
	testkit.Check(t, b.Stop())
	state := filepath.Join(dir, "__cluster_metadata-0", "quorum-state")
	testkit.Check(t, os.WriteFile(state, []byte(`{"version":1,"term":9,"vote":0,"voters":[2,3,4]}`), 0o600))
	_, err := Start(t.Context(), configtest.New(t, map[string]string{"data-dir": dir}), nopLog())
	if err == nil || strings.Count(err.Error(), "this node cannot start as a standalone broker") != 1 {
		t.Errorf("startup: got error %v, want it to say once that the node cannot start as a standalone broker", err)
	}
}

func TestRun_returns_nil_when_it_is_canceled(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if err := Run(ctx, configtest.New(t, nil), nopLog(), Options{}); err != nil {
		t.Errorf("before the start: %v", err)
	}
}

func TestStop_parked_fetches_are_completed(t *testing.T) {
	b, log := started(t, map[string]string{"topic": "t:1"})
	cl := testkit.ClientOf(t, b.Addrs()[0], kgo.ConsumeTopics("t"), kgo.FetchMaxWait(5*time.Minute))
	polled := make(chan struct{})
	go func() {
		defer close(polled)
		cl.PollFetches(testkit.Within(t, 30*time.Second))
	}()
	testkit.Await(t, 30*time.Second, "a parked fetch", func() bool { return b.server.Stats().Parked > 0 })
	testkit.Check(t, b.Stop())
	if strings.Contains(log.String(), "shutdown timeout expired") {
		t.Errorf("the fetch wasn't completed:\n%s", log)
	}
	cl.Close()
	<-polled
}

// A reset that fails kills the brokers that it has started, before their turn to serve has come.
func TestStart_a_broker_that_is_not_serving_yet_can_be_stopped(t *testing.T) {
	for name, end := range map[string]func(*Broker) error{"Stop": (*Broker).Stop, "Kill": (*Broker).Kill} {
		t.Run(name, func(t *testing.T) {
			cfg := configtest.New(t, map[string]string{"data-dir": "memory:"})
			b := testkit.Must(StartWith(t.Context(), cfg, nopLog(), Options{Deps: Deps{ServeAfter: make(chan struct{})}}))
			address := b.Addrs()[0]
			testkit.Check(t, end(b))

			l, err := net.Listen("tcp", address)
			if err != nil {
				t.Fatalf("the broker still has its port: %v", err)
			}
			l.Close()
		})
	}
}

package kbrokertest_test

import (
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/kbrokertest"
)

func TestSecurityProtocol_has_ready_client_settings_and_leaves_no_file(t *testing.T) {
	temp := t.TempDir()
	testkit.SetTempDir(t, temp)
	check := func(t *testing.T, c *kbrokertest.Control, addr string) {
		s := c.Security()
		files, _ := filepath.Glob(temp + "/*/*")
		if len(files) != 1 || files[0] != s.CAFile {
			t.Errorf("the files are %v, want only %s", files, s.CAFile)
		}
		c.Reset(t)
		send(t, testkit.ClientOf(t, addr, kgo.DialTLSConfig(c.TLSConfig()),
			kgo.SASL(plain.Auth{User: s.Username, Pass: s.Password}.AsMechanism())), "orders", "one")
		client := http.Client{Transport: &http.Transport{TLSClientConfig: c.TLSConfig(), DisableKeepAlives: true}}
		resp, err := client.Get(c.RegistryURL() + "/subjects")
		testkit.Check(t, err)
		resp.Body.Close()
		if resp.StatusCode != http.StatusOK || resp.TLS == nil {
			t.Errorf("the registry at %s: got %s, want 200 over TLS", c.RegistryURL(), resp.Status)
		}
	}
	opts := []kbrokertest.Option{kbrokertest.SecurityProtocol("SASL_SSL"), kbrokertest.Topic("orders", 1)}
	t.Run("broker", func(t *testing.T) {
		b := kbrokertest.Start(t, opts...)
		check(t, b.Control, b.Addr())
	})
	t.Run("cluster", func(t *testing.T) {
		c := kbrokertest.StartCluster(t, 3, opts...)
		check(t, c.Control, c.Addr(2))
	})
	if left, _ := os.ReadDir(temp); len(left) > 0 {
		t.Errorf("temporary files after the tests: got %v, want none", left)
	}
}

func TestReport_lists_topics_and_closed_connections(t *testing.T) {
	b := kbrokertest.Start(t, kbrokertest.Topic("orders", 2), kbrokertest.SecurityProtocol("SASL_PLAINTEXT"))
	cl := testkit.ClientOf(t, b.Addr(), kgo.ClientID("no-password"), kgo.RequestRetries(0))
	if _, err := kmsg.NewPtrMetadataRequest().RequestWith(t.Context(), cl); err == nil {
		t.Fatal("a client without credentials got metadata")
	}
	cl.Close()
	for _, part := range []string{"orders: 2 partitions, offsets 0-0 0-0", " no-password: "} {
		_, closures, _ := strings.Cut(b.Report(), "connections closed by the broker:")
		if !strings.Contains(closures, part) {
			t.Errorf("%q is missing in\n%s", part, b.Report())
		}
	}
	b.Reset(t)
	if report := b.Report(); strings.Contains(report, "connections closed by the broker") {
		t.Errorf("the report after a reset: want no closed connections, got:\n%s", report)
	}
}

package broker

import (
	"crypto/tls"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/internal/auth/tlskeys"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// wantTrusted checks that a client accepts the certificates of some brokers.
func (c *testCluster) wantTrusted(client *tls.Config, which ...int) {
	c.t.Helper()
	for _, i := range which {
		if shown(c.t, c.brokers[i].Addrs()[0], client) == nil {
			c.t.Errorf("the client doesn't trust broker %d", i)
		}
	}
}

func TestClusterCA_a_client_of_one_broker_continues_when_it_becomes_three(t *testing.T) {
	c := newTestCluster(t, 3, testKey)
	alone, _ := started(t, map[string]string{"tls": "true", "data-dir": c.dirs[0]})
	first := trusting(t, tlskeys.CAFileIn(c.dirs[0]))
	testkit.Check(t, alone.Stop())
	c.mustStart(map[string]string{"tls": "true"}, 0, 1, 2)
	c.wantTrusted(first, 0, 1, 2)
	cl := testkit.ClientOf(t, c.brokers[2].Addrs()[0], kgo.DialTLSConfig(first), kgo.AllowAutoTopicCreation())
	if err := cl.ProduceSync(testkit.Within(t, time.Minute), &kgo.Record{Topic: "t"}).FirstErr(); err != nil {
		t.Error(err)
	}
	if former, _ := filepath.Glob(filepath.Join(c.dirs[1], "former-*")); len(former) > 0 {
		t.Errorf("an authority that no client has seen is kept: %v", former)
	}
}

func TestClusterCA_brokers_that_had_one_each_agree_also_after_the_key_has_changed(t *testing.T) {
	c := newTestCluster(t, 3, testKey)
	for _, dir := range c.dirs[:2] {
		if _, err := tlskeys.Generate(dir, []string{"localhost"}, time.Now()); err != nil {
			t.Fatal(err)
		}
	}
	settings := map[string]string{"tls": "true", "bootstrap-expect": "2"}
	c.mustStart(settings, 0, 1)
	trust := trusting(t, tlskeys.CAFileIn(c.dirs[1]))
	c.wantTrusted(trust, 0, 1)
	former, _ := filepath.Glob(filepath.Join(c.dirs[0], "former-*"))
	other, _ := filepath.Glob(filepath.Join(c.dirs[1], "former-*"))
	if len(former)+len(other) != 2 {
		t.Errorf("of the replaced authority, %v and %v are kept", former, other)
	}
	key, err := os.ReadFile(filepath.Join(c.dirs[0], "tls-authority-key.pem"))
	if _, sealed := c.brokers[0].current.Load().node.Image().Authority(); err != nil ||
		strings.Contains(sealed, strings.Split(string(key), "\n")[2]) {
		t.Errorf("the metadata show the key, or %v", err)
	}

	c.brokers[0].Kill()
	c.brokers[1].Kill()
	c.key = "another-key-that-is-long-enough"
	c.mustStart(settings, 0, 1)
	c.mustStart(map[string]string{"tls": "true"}, 2)
	c.wantTrusted(trust, 0, 1, 2)
}

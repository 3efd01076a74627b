package broker

import (
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/kbroker/kbroker/internal/auth/sasl"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestStaticUsers_a_change_of_their_password_is_rejected(t *testing.T) {
	b, _ := started(t, map[string]string{"user": "alice:secret"})
	login := kgo.SASL(scram.Auth{User: "alice", Pass: "secret"}.AsSha256Mechanism())
	admin := kadm.NewClient(testkit.ClientOf(t, b.Addrs()[0], login))
	rows, err := admin.AlterUserSCRAMs(t.Context(), nil, []kadm.UpsertSCRAM{
		{User: "alice", Mechanism: kadm.ScramSha256, Iterations: 4096, Password: "new"},
		{User: "bob", Mechanism: kadm.ScramSha256, Iterations: 4096, Password: "new"}})
	if err != nil || !errors.Is(rows["alice"].Err, kerr.UnacceptableCredential) ||
		!strings.Contains(rows["alice"].ErrMessage, "--user") || rows["bob"].Err != nil {
		t.Errorf("changing passwords: got %+v, %v, want UNACCEPTABLE_CREDENTIAL that names --user for alice, and "+
			"success for bob", rows, err)
	}
	img := b.current.Load().node.Image()
	if len(img.ScramMechanisms("alice")) != 0 || len(img.ScramMechanisms("bob")) != 1 {
		t.Error("what is stored isn't what was answered")
	}
	rows, err = admin.AlterUserSCRAMs(t.Context(), []kadm.DeleteSCRAM{{User: "alice", Mechanism: kadm.ScramSha256}}, nil)
	if err != nil || len(rows) != 1 || !errors.Is(rows["alice"].Err, kerr.UnacceptableCredential) {
		t.Errorf("a deletion: %+v, %v", rows, err)
	}
}

func TestSASL_SASL_10_the_provider_is_trusted_according_to_the_JAAS_entry(t *testing.T) {
	asked := make(chan struct{}, 1)
	provider := httptest.NewUnstartedServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
		select {
		case asked <- struct{}{}:
		default:
		}
	}))
	provider.Config.ErrorLog = log.New(io.Discard, "", 0)
	provider.StartTLS()
	t.Cleanup(provider.Close)
	store := filepath.Join(t.TempDir(), "provider.pem")
	trusted := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: provider.Certificate().Raw})
	testkit.Check(t, os.WriteFile(store, trusted, 0o600))
	started(t, map[string]string{"listen": "SASL_PLAINTEXT://127.0.0.1:0",
		"kafka:sasl.oauthbearer.jwks.endpoint.url": provider.URL,
		"kafka:sasl.oauthbearer.expected.audience": "kafka",
		"kafka:sasl.oauthbearer.expected.issuer":   "provider",
		"kafka:listener.name.sasl_plaintext.oauthbearer.sasl.jaas.config": fmt.Sprintf(
			`%s required ssl.truststore.type="PEM" ssl.truststore.location=%q;`, sasl.OAuthModule, store)})
	select {
	case <-asked:
	case <-time.After(time.Minute):
		t.Error("no request has reached the provider")
	}
}

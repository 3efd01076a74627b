package kafkaclient

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func readClientConfig(t *testing.T, lines ...string) (ClientConfig, error) {
	return ReadClientConfig(testkit.TempFile(t, "client.conf", strings.Join(lines, "\r\n")))
}

func TestReadClientConfig_reads_backslashes_as_the_files_own_client_does(t *testing.T) {
	const kcat, java = "sasl.username=alice", "ssl.truststore.type=PEM"
	for _, c := range []struct{ other, name, written, want string }{
		{kcat, "sasl.password", `a\b\\c\`, `a\b\\c\`},
		{java, "sasl.password", `a\b`, `a\b`},
		{kcat, "ssl.ca.location", `C:\users\new\ca.pem`, `C:\users\new\ca.pem`},
		{kcat, "ssl.keystore.location", `C:\users\new\key.p12`, `C:\users\new\key.p12`},
		{kcat, "ssl.key.password", `a\b`, `a\b`},
		{kcat, "ssl.ca.pem", `a\nb`, "a\nb"},
		{java, "ssl.keystore.location", `C:\\users\\key.p12`, `C:\users\key.p12`},
		{java + "\n" + kcat, "ssl.key.password", `a\\b`, `a\b`},
	} {
		config, err := readClientConfig(t, c.name+" = "+c.written, c.other)
		if got := config.Properties[c.name]; err != nil || got != c.want {
			t.Errorf("%s=%s beside %q: got %q and error %v, want %q", c.name, c.written, c.other, got, err, c.want)
		}
	}
}

func TestReadClientConfig_sends_the_OAuth_extensions_of_librdkafka(t *testing.T) {
	provider := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, `{"access_token": "token"}`)
	}))
	defer provider.Close()
	config := testkit.Must(readClientConfig(t, "sasl.mechanisms=OAUTHBEARER", "sasl.oauthbearer.method=oidc",
		"sasl.oauthbearer.client.id=app", "sasl.oauthbearer.client.secret=secret", tokenURLProperty+"="+provider.URL,
		"sasl.oauthbearer.extensions=logicalCluster=lkc-1, identityPoolId=pool=2"))

	mechanisms := testkit.Must(Settings{Properties: config.Properties}.mechanisms())
	_, first, err := mechanisms[0].Authenticate(t.Context(), "broker")
	const want = "auth=Bearer token\x01identityPoolId=pool=2\x01logicalCluster=lkc-1\x01"
	if err != nil || !strings.Contains(string(first), want) || len(config.Unsupported) > 0 {
		t.Errorf("sent %q with error %v, and ignored %q; want %q", first, err, config.Unsupported, want)
	}
}

func TestReadClientConfig_names_the_security_settings_that_it_ignores(t *testing.T) {
	config := testkit.Must(readClientConfig(t, "group.id=a", "ssl.crl.location=crl.pem", "ssl.curves.list=",
		"SASL.Username=a", "sasl.login.callback.handler.class=com.example.Login", "ssl.truststore.password=a",
		"sasl.client.callback.handler.class="+iamPackage+"IAMClientCallbackHandler"))
	want := []string{"SASL.Username", "sasl.login.callback.handler.class", "ssl.crl.location"}
	if !slices.Equal(config.Unsupported, want) {
		t.Errorf("got %q, want %q", config.Unsupported, want)
	}
}

func TestReadClientConfig_rejects_invalid_security_settings(t *testing.T) {
	for line, want := range map[string]string{
		"enable.ssl.certificate.verification=never": "must be true or false",
		"sasl.oauthbearer.extensions=a":             "name=value",
		"ssl.ca.location=" + t.TempDir():            "has no PEM certificate",
	} {
		_, err := readClientConfig(t, "security.protocol=sasl_ssl", "sasl.mechanism=OAUTHBEARER", line)
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got the error %v, want %q", line, err, want)
		}
	}
}

package backup

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/objectstore/storetest"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// Names that end in .invalid are never looked up, so all traffic stays on loopback.
func TestEveryHTTPClientFollowsTheProxyRule(t *testing.T) {
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		http.Error(w, "Blocked by policy", http.StatusForbidden)
	}))
	defer proxy.Close()
	storetest.IsolateAWS(t)
	for name, value := range map[string]string{"HTTP_PROXY": proxy.URL, "HTTPS_PROXY": proxy.URL, "NO_PROXY": "",
		"no_proxy": "", "AWS_MAX_ATTEMPTS": "1", "AWS_ENDPOINT_URL": "http://aws.invalid"} {
		t.Setenv(name, value)
	}
	const module = "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required"
	plain, secured := testkit.FreeAddr(t), testkit.FreeAddr(t)
	b := proc.StartConfigured(t, plain, "--data-dir", t.TempDir(), "--http", "off",
		"--set", "listeners=PLAINTEXT://"+plain+",SASL_PLAINTEXT://"+secured, "--set", "sasl.enabled.mechanisms=OAUTHBEARER",
		"--set", "listener.name.sasl_plaintext.oauthbearer.sasl.jaas.config="+module+";",
		"--set", "sasl.oauthbearer.jwks.endpoint.url=http://keys.invalid",
		"--set", "sasl.oauthbearer.expected.audience=kafka", "--set", "sasl.oauthbearer.expected.issuer=login")
	blocked := func(host string) string {
		return fmt.Sprintf("the proxy %s failed (to connect directly, add %s to NO_PROXY)", proxy.URL, host)
	}
	testkit.Await(t, patience, "the JWKS error", func() bool {
		return strings.Contains(b.Output(), blocked("keys.invalid"))
	})

	refused(t, blocked("login.invalid"), "kafka-topics", "--bootstrap-server", secured, "--list", "--command-config",
		testkit.TempFile(t, "client.properties", "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=OAUTHBEARER\n"+
			"sasl.oauthbearer.token.endpoint.url=https://login.invalid\n"+
			"sasl.jaas.config="+module+` clientId="app" clientSecret="secret";`))
	refused(t, blocked("registry.invalid"), "schema", "list", "--registry-url", "http://registry.invalid")
	t.Setenv("AWS_ROLE_ARN", "arn:aws:iam::123456789012:role/backup")
	t.Setenv("AWS_WEB_IDENTITY_TOKEN_FILE", testkit.TempFile(t, "token", "token"))
	t.Setenv("AWS_ENDPOINT_URL_STS", "http://sts.invalid")
	refused(t, blocked("sts.invalid"), "backup", "verify", "s3://nightly")
	t.Setenv("AWS_ACCESS_KEY_ID", "key")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "secret")
	refused(t, blocked("aws.invalid"), "backup", "verify", "s3://nightly")

	// Go would send this address, which also means this machine, to the proxy.
	local := strings.Replace(proc.Start(t).HTTP, "127.0.0.1", "0.0.0.0", 1)
	run(t, "schema", "list", "--registry-url", "http://"+local+"/registry")
}

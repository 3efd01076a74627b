package kafkaclient

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/kbroker/kbroker/internal/auth/sasl"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestMechanisms(t *testing.T) {
	var grants atomic.Int32
	provider := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if id, secret, _ := r.BasicAuth(); id+":"+secret != "app:xyzzy" || r.FormValue("grant_type") != "client_credentials" {
			http.Error(w, `{"error":"invalid_client"}`, http.StatusUnauthorized)
			return
		}
		grants.Add(1)
		fmt.Fprintf(w, `{"access_token":"for-%s","expires_in":"3600"}`, r.FormValue("scope"))
	}))
	defer provider.Close()
	dir := filepath.ToSlash(t.TempDir())
	testkit.Check(t, os.WriteFile(dir+"/token", []byte("\ufeffa.b.c\r\n"), 0o600))
	testkit.Check(t, os.WriteFile(dir+"/other", []byte("xyzzy"), 0o600))
	t.Setenv("AWS_ACCESS_KEY_ID", "KEY")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "xyzzy")
	jaas := func(options string) string {
		return jaasProperty + "=" + sasl.OAuthModule + " required " + options + ";"
	}
	const bearer, endpoint = "sasl.mechanism=OAUTHBEARER", tokenURLProperty + "="
	const client = "sasl.oauthbearer.client.credentials.client."
	for _, c := range []struct {
		want       string
		properties []string
	}{
		{"auth=Bearer for-kafka\x01pool=p1\x01", []string{bearer, endpoint + provider.URL,
			jaas(`clientId="app" clientSecret="xyzzy" scope="kafka" extension_pool="p1"`)}},
		{"auth=Bearer for-all\x01", []string{bearer, endpoint + provider.URL, client + "id=app", client + "secret=xyzzy",
			"sasl.oauthbearer.scope=all"}},
		{`HTTP 401 "invalid_client"`, []string{bearer, endpoint + provider.URL, jaas(`clientId="x" clientSecret="xyzzy"`)}},
		{"secret is missing", []string{bearer, endpoint + provider.URL, jaas(`clientId="app"`)}},
		{"auth=Bearer a.b.c\x01", []string{bearer, endpoint + "file://" + dir + "/token"}},
		{"does not contain a JWT", []string{bearer, endpoint + "file://" + dir + "/other"}},
		{"auth=Bearer eyJhbGciOiJub25lIn0.", []string{bearer, jaas(`unsecuredLoginStringClaim_sub="alice"`)}},
		{"option clientAssertion is not supported", []string{bearer, jaas(`clientAssertion="xyzzy"`)}},
		{"option awsRolArn is not supported", []string{"sasl.mechanism=AWS_MSK_IAM", jaas(`awsRolArn="xyzzy"`)}},
		{"set all of awsRoleArn", []string{"sasl.mechanism=AWS_MSK_IAM", jaas(`awsRoleAccessKeyId="xyzzy"`)}},
		{"supports neither", []string{"sasl.mechanism=AWS_MSK_IAM", jaas(`awsProfileName="msk"`)}},
		{"sasl.username isn't", []string{"sasl.mechanism=PLAIN", "sasl.password=xyzzy"}},
		{"needs a token source", []string{bearer}},
		{`"x-amz-credential":"KEY/`, []string{"sasl.mechanism=AWS_MSK_IAM"}},
		{"/eu-west-1/kafka-cluster/", []string{bearer,
			"sasl.login.callback.handler.class=" + iamPackage + "IAMOAuthBearerLoginCallbackHandler"}},
	} {
		s := Settings{Properties: map[string]string{}}
		for _, p := range c.properties {
			name, value, _ := strings.Cut(p, "=")
			s.Properties[name] = value
		}
		mechanisms, err := s.mechanisms()
		var first []byte
		for i := 0; i < 2 && err == nil; i++ { // the host name only goes into the signature
			_, first, err = mechanisms[0].Authenticate(t.Context(), "b-1.test.kafka.eu-west-1.amazonaws.com:9098")
		}
		if got := fmt.Sprint(string(first), err); !strings.Contains(got, c.want) || strings.Contains(got, "xyzzy") {
			t.Errorf("%v: got %q, want %q and no secret", c.properties, got, c.want)
		}
	}
	if grants.Load() != 2 {
		t.Errorf("two clients requested %d tokens", grants.Load())
	}
}

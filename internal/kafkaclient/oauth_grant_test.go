package kafkaclient

import (
	"context"
	"encoding/base64"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/sasl/aws"

	"github.com/kbroker/kbroker/internal/auth/sasl"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// provider is a token endpoint without sockets. It numbers its tokens by request.
type provider struct {
	requests atomic.Int32
	// statuses are those of the next responses. After them, a provider that is down never responds.
	statuses []int
	down     bool
	body     string
}

func (p *provider) RoundTrip(r *http.Request) (*http.Response, error) {
	n, response := p.requests.Add(1), httptest.NewRecorder()
	time.Sleep(time.Millisecond)
	switch {
	case len(p.statuses) > 0:
		response.WriteHeader(p.statuses[0])
		p.statuses = p.statuses[1:]
	case p.down:
		<-r.Context().Done()
		return nil, r.Context().Err()
	case p.body != "":
		fmt.Fprint(response, p.body)
	default:
		fmt.Fprintf(response, `{"access_token":"token-%d","expires_in":3600}`, n)
	}
	return response.Result(), nil
}

func withProvider(t *testing.T, test func(p *provider, cached *cachedToken, want func(string))) {
	synctest.Test(t, func(t *testing.T) {
		p, cached := &provider{}, newCachedToken()
		grant := &clientCredentials{endpoint: &url.URL{Scheme: "https", Host: "login.invalid"}, transport: p}
		test(p, cached, func(want string) {
			t.Helper()
			if token, err := cached.get(t.Context(), grant); !strings.Contains(fmt.Sprint(token, err), want) {
				t.Errorf("got %q and error %v, want %q", token, err, want)
			}
		})
	})
}

func TestATokenIsUsedUntilItExpiresWhileTheProviderIsDown(t *testing.T) {
	withProvider(t, func(p *provider, _ *cachedToken, want func(string)) {
		var connections sync.WaitGroup
		for range 10 {
			connections.Go(func() { want("token-1") })
		}
		connections.Wait()
		time.Sleep(31 * time.Minute)
		want("token-2")
		p.down = true
		time.Sleep(59 * time.Minute)
		began := time.Now()
		want("token-2")
		want("token-2")
		if waited := time.Since(began); waited != renewalTimeout {
			t.Errorf("two connections waited for %v", waited)
		}
		time.Sleep(maxExpiryMargin)
		want("deadline exceeded")
	})
}

func TestTransientErrorsOfTheProviderAreRetried(t *testing.T) {
	withProvider(t, func(p *provider, _ *cachedToken, want func(string)) {
		p.statuses = []int{401, 503, 503, 503, 503, 503, 503, 429, 503}
		want("HTTP 401")
		want("HTTP 503")
		want("token-10")
	})
}

func TestARejectedTokenIsReplaced(t *testing.T) {
	withProvider(t, func(_ *provider, cached *cachedToken, want func(string)) {
		want("token-1")
		cached.renewSoon()
		want("token-1")
		time.Sleep(renewalBackoff)
		want("token-2")
	})
}

func TestWithoutExpiresInTheTokenHasItsOwnLifetime(t *testing.T) {
	withProvider(t, func(p *provider, _ *cachedToken, want func(string)) {
		claims := fmt.Appendf(nil, `{"exp":%d}`, time.Now().Add(time.Hour).Unix())
		p.body = `{"access_token":"head.` + base64.RawURLEncoding.EncodeToString(claims) + `.signature"}`
		want("head.")
		p.body = `{"access_token":"opaque"}`
		want("head.")
		time.Sleep(time.Hour)
		want("opaque")
		p.body = ""
		want("token-3")
	})
}

func TestConnectionsShareCredentialsThroughTheCache(t *testing.T) {
	var requests atomic.Int32
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		requests.Add(1)
		fmt.Fprint(w, `{"access_token":"token","expires_in":3600}`)
	}))
	defer server.Close()
	defer func() { AWSCredentials = environmentCredentials }()
	AWSCredentials = func(map[string]string) func(context.Context) (aws.Auth, error) {
		requests.Add(1)
		return func(context.Context) (aws.Auth, error) { return aws.Auth{AccessKey: "id", SecretKey: "secret"}, nil }
	}
	cache := &CredentialCache{}
	for mechanism, option := range map[string]string{
		"OAUTHBEARER": `clientId="app" clientSecret`, "AWS_MSK_IAM": "awsRoleArn",
	} {
		requests.Store(0)
		for _, value := range []string{"one", "one", "two", "one"} {
			s := Settings{Cache: cache, Properties: map[string]string{"sasl.mechanism": mechanism, tokenURLProperty: server.URL,
				jaasProperty: fmt.Sprintf("%s required %s=%q;", sasl.OAuthModule, option, value)}}
			// The host name only goes into the signature.
			_, _, err := testkit.Must(s.mechanisms())[0].Authenticate(t.Context(), "b-1.test.kafka.eu-west-1.amazonaws.com:9098")
			testkit.Check(t, err)
		}
		if requests.Load() != 2 {
			t.Errorf("%s: %d requests for two sets of credentials", mechanism, requests.Load())
		}
	}
	for i := range 2 * maxCachedCredentials {
		cache.awsCredentials(map[string]string{"awsRoleArn": fmt.Sprint(i)})
	}
	if len(cache.aws) > maxCachedCredentials {
		t.Errorf("the cache has %d entries", len(cache.aws))
	}
}

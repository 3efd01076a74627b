package kafkaclient

import (
	"cmp"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"sync"
	"time"

	franzsasl "github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/oauth"

	"github.com/kbroker/kbroker/internal/auth/tlskeys"
)

const (
	tokenURLProperty = "sasl.oauthbearer.token.endpoint.url"
	tokenTimeout     = 10 * time.Second
	maxTokenBytes    = 1 << 20
)

// jwtPattern matches a JWT. The check prevents the content of an unrelated file from being sent to a broker as a token.
var jwtPattern = regexp.MustCompile(`^[\w-]+\.[\w-]+\.[\w-]*$`)

// oauthMechanism returns OAUTHBEARER with the token source configured in the Java client properties and JAAS options:
// the client credentials grant (KIP-768), a token file, or an unsecured token for development (KIP-255).
func (s Settings) oauthMechanism(options map[string]string) (franzsasl.Mechanism, error) {
	var token func(context.Context) (string, error)
	endpoint, err := url.Parse(s.Property(tokenURLProperty))
	switch {
	case err != nil:
		return nil, errors.New(tokenURLProperty + " is not a valid URL")
	case endpoint.Scheme == "http", endpoint.Scheme == "https":
		grant, err := s.newClientCredentials(endpoint, options)
		if err != nil {
			return nil, err
		}
		token = grant.token
	case endpoint.Scheme == "file":
		token = func(context.Context) (string, error) { return tokenFromFile(cmp.Or(endpoint.Path, endpoint.Opaque)) }
	case endpoint.String() == "" && options["unsecuredLoginStringClaim_sub"] != "":
		token = func(context.Context) (string, error) { return unsecuredToken(options, time.Now()), nil }
	default:
		return nil, errors.New("OAUTHBEARER needs a token source. Set " + tokenURLProperty + " to an https:, http: or " +
			"file: URL; Java callback handlers cannot be loaded")
	}
	extensions := withPrefix(options, "extension_")
	return oauth.Oauth(func(ctx context.Context) (oauth.Auth, error) {
		t, err := token(ctx)
		return oauth.Auth{Token: t, Extensions: extensions}, err
	}), nil
}

// withPrefix returns the options whose names start with prefix, with the prefix removed.
func withPrefix(options map[string]string, prefix string) map[string]string {
	found := map[string]string{}
	for name, value := range options {
		if rest, ok := strings.CutPrefix(name, prefix); ok {
			found[rest] = value
		}
	}
	return found
}

func tokenFromFile(path string) (string, error) {
	content, err := ReadText(path, maxTokenBytes)
	if err != nil {
		return "", fmt.Errorf("%s: %w", tokenURLProperty, err)
	}
	token := strings.TrimSpace(content)
	if !jwtPattern.MatchString(token) {
		return "", fmt.Errorf("%s: %s does not contain a JWT", tokenURLProperty, path)
	}
	return token, nil
}

func unsecuredToken(options map[string]string, now time.Time) string {
	claims := map[string]any{"iat": now.Unix(), "exp": now.Add(time.Hour).Unix()}
	for name, value := range withPrefix(options, "unsecuredLoginStringClaim_") {
		claims[name] = value
	}
	payload, _ := json.Marshal(claims) // cannot fail for strings and integers
	encode := base64.RawURLEncoding.EncodeToString
	return encode([]byte(`{"alg":"none"}`)) + "." + encode(payload) + "."
}

// clientCredentials gets tokens by the OAuth 2.0 client credentials grant, and reuses each token for half of its
// lifetime.
type clientCredentials struct {
	endpoint          *url.URL
	id, secret, scope string
	transport         *http.Transport

	mu      sync.Mutex
	cached  string
	renewAt time.Time
}

func (s Settings) newClientCredentials(endpoint *url.URL, options map[string]string) (*clientCredentials, error) {
	const prefix = "sasl.oauthbearer.client.credentials.client."
	c := &clientCredentials{endpoint: endpoint, id: cmp.Or(s.Property(prefix+"id"), options["clientId"]),
		secret:    cmp.Or(s.Property(prefix+"secret"), options["clientSecret"]),
		scope:     cmp.Or(s.Property("sasl.oauthbearer.scope"), options["scope"]),
		transport: &http.Transport{Proxy: http.ProxyFromEnvironment, DisableKeepAlives: true}}
	if c.id == "" || c.secret == "" {
		return nil, errors.New("the OAuth client ID or secret is missing. Set clientId and clientSecret in " + jaasProperty)
	}
	if strings.EqualFold(s.Property("sasl.oauthbearer.header.urlencode"), "true") {
		c.id, c.secret = url.QueryEscape(c.id), url.QueryEscape(c.secret)
	}
	var err error
	if len(withPrefix(options, "ssl.")) > 0 { // as in Java, the JAAS options configure TLS for the token endpoint
		c.transport.TLSClientConfig, err = tlskeys.Client(Settings{Properties: options}.Property)
	}
	return c, err
}

func (c *clientCredentials) token(ctx context.Context) (string, error) {
	c.mu.Lock()
	cached, valid := c.cached, time.Now().Before(c.renewAt)
	c.mu.Unlock()
	if valid {
		return cached, nil
	}
	token, lifetime, err := c.request(ctx)
	if err != nil {
		return "", fmt.Errorf("getting an OAuth token from %s: %w", c.endpoint.Redacted(), err)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.cached, c.renewAt = token, time.Now().Add(lifetime/2)
	return token, nil
}

func (c *clientCredentials) request(ctx context.Context) (token string, lifetime time.Duration, err error) {
	ctx, cancel := context.WithTimeout(ctx, tokenTimeout)
	defer cancel()
	form := url.Values{"grant_type": {"client_credentials"}}
	if c.scope != "" {
		form.Set("scope", c.scope)
	}
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, c.endpoint.String(), strings.NewReader(form.Encode()))
	if err != nil {
		return "", 0, err
	}
	r.SetBasicAuth(c.id, c.secret)
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	r.Header.Set("Accept", "application/json")
	resp, err := c.transport.RoundTrip(r) // no redirects, which could leak the secret
	if err != nil {
		return "", 0, err
	}
	defer resp.Body.Close()
	var body struct {
		Token     string      `json:"access_token"`
		ExpiresIn json.Number `json:"expires_in"`
		Error     string      `json:"error"`
	}
	_ = json.NewDecoder(io.LimitReader(resp.Body, maxTokenBytes)).Decode(&body) // the fields are checked below
	if resp.StatusCode != http.StatusOK {
		return "", 0, fmt.Errorf("the token endpoint responded with HTTP %d %.100q", resp.StatusCode, body.Error)
	}
	if body.Token == "" {
		return "", 0, errors.New("the token endpoint's response has no access_token")
	}
	seconds, _ := body.ExpiresIn.Int64() // without expires_in, the token is not reused
	return body.Token, time.Duration(seconds) * time.Second, nil
}

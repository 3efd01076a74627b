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
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/kbroker/kbroker/internal/auth/tlskeys"
	"github.com/kbroker/kbroker/internal/base/httpproxy"
	"github.com/kbroker/kbroker/internal/base/wake"
)

const (
	// tokenTimeout limits all attempts to get a token. Their backoff starts at tokenBackoff and doubles.
	tokenTimeout  = 10 * time.Second
	tokenAttempts = 6
	tokenBackoff  = 100 * time.Millisecond
	// renewalTimeout replaces tokenTimeout while the previous token is still valid, so that an unresponsive provider
	// doesn't make the connection time out. renewalBackoff is the minimum time between two such renewals.
	renewalTimeout = 2 * time.Second
	renewalBackoff = 10 * time.Second
	// maxExpiryMargin is how long before its expiration a token is no longer used. For short-lived tokens, the margin
	// is a tenth of the lifetime.
	maxExpiryMargin = 30 * time.Second
)

// clientCredentials gets tokens by the OAuth 2.0 client credentials grant.
type clientCredentials struct {
	endpoint          *url.URL
	id, secret, scope string
	transport         http.RoundTripper
}

func (s Settings) newClientCredentials(endpoint *url.URL, options map[string]string) (*clientCredentials, error) {
	const prefix = "sasl.oauthbearer.client.credentials.client."
	transport := &http.Transport{DisableKeepAlives: true}
	c := &clientCredentials{endpoint: endpoint, id: cmp.Or(s.Property(prefix+"id"), options["clientId"]),
		secret:    cmp.Or(s.Property(prefix+"secret"), options["clientSecret"]),
		scope:     cmp.Or(s.Property("sasl.oauthbearer.scope"), options["scope"]),
		transport: httpproxy.NewTransport(transport)}
	if c.id == "" || c.secret == "" {
		return nil, errors.New("the OAuth client ID or secret is missing. Set clientId and clientSecret in " + jaasProperty)
	}
	if strings.EqualFold(s.Property("sasl.oauthbearer.header.urlencode"), "true") {
		c.id, c.secret = url.QueryEscape(c.id), url.QueryEscape(c.secret)
	}
	var err error
	if len(withPrefix(options, "ssl.")) > 0 { // as in Java, the JAAS options configure TLS for the token endpoint
		transport.TLSClientConfig, err = tlskeys.Client(Settings{Properties: options}.Property)
	}
	return c, err
}

// grantedToken is an access token. Its lifetime is 0 if it is unknown.
type grantedToken struct {
	text     string
	lifetime time.Duration
}

// statusError is an error response of the token endpoint.
type statusError struct {
	status int
	code   string
}

func (e *statusError) Error() string {
	return fmt.Sprintf("the token endpoint responded with HTTP %d %.100q", e.status, e.code)
}

// isTransient reports whether a token request may succeed if it is repeated. Failed connection attempts are not
// included, because the callers repeat those themselves.
func isTransient(err error) bool {
	if response, ok := errors.AsType[*statusError](err); ok {
		return response.status >= http.StatusInternalServerError || response.status == http.StatusTooManyRequests ||
			response.status == http.StatusRequestTimeout
	}
	_, proxied := errors.AsType[*httpproxy.Error](err)
	return proxied || errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, syscall.ECONNRESET)
}

// fetch requests a token, and retries transient errors.
func (c *clientCredentials) fetch(ctx context.Context, timeout time.Duration) (grantedToken, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for attempt, backoff := 1, tokenBackoff; ; attempt, backoff = attempt+1, 2*backoff {
		token, err := c.request(ctx)
		if err == nil {
			return token, nil
		}
		if !isTransient(err) || attempt == tokenAttempts || !wake.Sleep(ctx, backoff) {
			return token, fmt.Errorf("getting an OAuth token from %s: %w", c.endpoint.Redacted(), err)
		}
	}
}

func (c *clientCredentials) request(ctx context.Context) (grantedToken, error) {
	form := url.Values{"grant_type": {"client_credentials"}}
	if c.scope != "" {
		form.Set("scope", c.scope)
	}
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, c.endpoint.String(), strings.NewReader(form.Encode()))
	if err != nil {
		return grantedToken{}, err
	}
	r.SetBasicAuth(c.id, c.secret)
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	r.Header.Set("Accept", "application/json")
	resp, err := c.transport.RoundTrip(r) // no redirects, which could leak the secret
	if err != nil {
		return grantedToken{}, err
	}
	defer resp.Body.Close()
	var body struct {
		Token     string      `json:"access_token"`
		ExpiresIn json.Number `json:"expires_in"`
		Error     string      `json:"error"`
	}
	_ = json.NewDecoder(io.LimitReader(resp.Body, maxTokenBytes)).Decode(&body) // the fields are checked below
	if resp.StatusCode != http.StatusOK {
		return grantedToken{}, &statusError{status: resp.StatusCode, code: body.Error}
	}
	if body.Token == "" {
		return grantedToken{}, errors.New("the token endpoint's response has no access_token")
	}
	if seconds, err := body.ExpiresIn.Int64(); err == nil {
		return grantedToken{text: body.Token, lifetime: time.Duration(seconds) * time.Second}, nil
	}
	return grantedToken{text: body.Token, lifetime: remainingLifetime(body.Token)}, nil
}

// remainingLifetime returns the time until the exp claim of a JWT, or 0 if there is no such claim.
func remainingLifetime(token string) time.Duration {
	if !jwtPattern.MatchString(token) {
		return 0
	}
	var claims struct {
		Expires float64 `json:"exp"`
	}
	payload, err := base64.RawURLEncoding.DecodeString(strings.Split(token, ".")[1])
	if err != nil || json.Unmarshal(payload, &claims) != nil {
		return 0
	}
	return max(time.Until(time.Unix(int64(claims.Expires), 0)), 0)
}

// cachedToken is a token that connections share. It is renewed after half of its lifetime. If that fails, it stays in
// use until it expires.
type cachedToken struct {
	// fetching is a lock that is held while there is no valid token and one is being requested.
	fetching chan struct{}

	mu                              sync.Mutex
	text                            string
	requestedAt, renewAt, expiresAt time.Time
}

func newCachedToken() *cachedToken { return &cachedToken{fetching: make(chan struct{}, 1)} }

func (c *cachedToken) get(ctx context.Context, grant *clientCredentials) (string, error) {
	if text := c.getValid(ctx, grant); text != "" {
		return text, nil
	}
	select {
	case c.fetching <- struct{}{}:
		defer func() { <-c.fetching }()
	case <-ctx.Done():
		return "", fmt.Errorf("waiting for an OAuth token from %s: %w", grant.endpoint.Redacted(), ctx.Err())
	}
	if text := c.getValid(ctx, grant); text != "" {
		return text, nil
	}
	return c.replace(ctx, grant, tokenTimeout)
}

// getValid returns the token, after trying to renew it if that is due. It returns "" if there is no valid token.
func (c *cachedToken) getValid(ctx context.Context, grant *clientCredentials) string {
	now := wallTime()
	c.mu.Lock()
	text, valid, due := c.text, now.Before(c.expiresAt), !now.Before(c.renewAt)
	if valid && due { // other connections don't wait for this renewal
		c.requestedAt = now
		c.renewAt = now.Add(renewalBackoff)
	}
	c.mu.Unlock()
	if !valid {
		return ""
	}
	if due {
		if renewed, err := c.replace(ctx, grant, renewalTimeout); err == nil {
			return renewed
		}
	}
	return text
}

func (c *cachedToken) replace(ctx context.Context, grant *clientCredentials, timeout time.Duration) (string, error) {
	now := wallTime()
	token, err := grant.fetch(ctx, timeout)
	if err != nil {
		return "", err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.text = token.text
	c.requestedAt = now
	c.renewAt = now.Add(token.lifetime / 2)
	c.expiresAt = now.Add(token.lifetime - min(token.lifetime/10, maxExpiryMargin))
	return token.text, nil
}

// renewSoon is called if a broker has rejected the token, for example because its signing key was revoked.
func (c *cachedToken) renewSoon() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if soon := c.requestedAt.Add(renewalBackoff); soon.Before(c.renewAt) {
		c.renewAt = soon
	}
}

// wallTime returns the time without its monotonic reading, because tokens also expire while a laptop is suspended.
func wallTime() time.Time { return time.Now().Round(0) }

package oauth

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/url"
	"os"
	"sync"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/json"
	"github.com/go-jose/go-jose/v4/jwt"

	"github.com/kbroker/kbroker/internal/base/httpproxy"
	"github.com/kbroker/kbroker/internal/base/text"
)

const (
	// maxKeySetBytes limits the size of a JWKS response.
	maxKeySetBytes = 1 << 20
	// maxUnknownKeys is the maximum number of unknown key IDs that are remembered.
	maxUnknownKeys = 1000
	// refetchBackoff is the minimum interval between two fetches for the same unknown key ID, as in Kafka.
	refetchBackoff = time.Minute
	// fetchTimeout is the timeout of one request to the provider.
	fetchTimeout = 30 * time.Second
	// fileInterval is how often a JWKS file is checked for changes.
	fileInterval = 5 * time.Second
	// firstFetchTimeout limits how long an authentication waits for the initial fetch.
	firstFetchTimeout = 5 * time.Second
)

// KeysConfig configures the source of an identity provider's JSON Web Key Set (RFC 7517).
type KeysConfig struct {
	// URL starts with https://, http:// or file://.
	URL string
	// Refresh is how often the keys are fetched again.
	Refresh time.Duration
	// Retry and MaxRetry are the initial and the maximum backoff after a failed fetch.
	Retry, MaxRetry time.Duration
	// TLS configures HTTPS connections to the provider. If it is nil, the system's CAs are trusted.
	TLS    *tls.Config
	Logger *slog.Logger
}

// Keys holds an identity provider's public keys. Run keeps them up to date, and authentications use the current set. An
// authentication blocks only at startup, until the first fetch has finished.
type Keys struct {
	cfg            KeysConfig
	file           string // empty if the keys are fetched over HTTP
	client         http.Client
	fetchNow       chan struct{} // signaled to trigger an immediate fetch
	firstFetchDone chan struct{} // closed when the first fetch has finished

	mu      sync.Mutex
	keys    []jose.JSONWebKey
	unknown map[string]time.Time // when each unknown key ID last triggered a fetch
}

// NewKeys checks the configuration. If the keys are in a file, it reads them.
func NewKeys(cfg KeysConfig) (*Keys, error) {
	k := &Keys{cfg: cfg, client: http.Client{Timeout: fetchTimeout}, fetchNow: make(chan struct{}, 1),
		firstFetchDone: make(chan struct{}), unknown: map[string]time.Time{}}
	k.client.Transport = httpproxy.NewTransport(&http.Transport{TLSClientConfig: cfg.TLS, DisableKeepAlives: true})
	u, err := url.Parse(cfg.URL)
	switch {
	case err != nil:
		return nil, errors.New("the JWKS endpoint is not a valid URL")
	case u.Scheme == "file" && text.FileURLPath(u) != "":
		k.file = text.FileURLPath(u)
		close(k.firstFetchDone)
		return k, k.fetch(context.Background())
	case u.Scheme == "https" || u.Scheme == "http":
		if u.Host != "" {
			return k, nil
		}
	}
	return nil, fmt.Errorf("%q is not a JWKS URL; it must start with https://, http:// or file:///", cfg.URL)
}

// Run fetches the keys, immediately and then periodically, until ctx is canceled.
func (k *Keys) Run(ctx context.Context) error {
	pause, changed := k.cfg.Retry, k.modified()
	failed := false
	if k.file == "" {
		failed = !k.refresh(ctx)
		close(k.firstFetchDone)
	}
	for {
		wait := k.cfg.Refresh
		switch {
		case failed:
			wait, pause = pause, min(2*pause, k.cfg.MaxRetry)
		case k.file != "":
			wait = min(wait, fileInterval)
		}
		timer := time.NewTimer(max(wait, time.Millisecond))
		select {
		case <-ctx.Done():
			timer.Stop()
			return nil
		case <-timer.C:
			if now := k.modified(); k.file != "" && !failed && now.Equal(changed) {
				continue
			}
		case <-k.fetchNow:
			timer.Stop()
		}
		changed = k.modified()
		failed = !k.refresh(ctx)
		if !failed {
			pause = k.cfg.Retry
		}
	}
}

// modified returns the file's modification time, or zero if there is no file.
func (k *Keys) modified() time.Time {
	if k.file == "" {
		return time.Time{}
	}
	info, err := os.Stat(k.file)
	if err != nil {
		return time.Time{}
	}
	return info.ModTime()
}

// refresh fetches the keys, and reports whether it succeeded. On failure, the old keys remain in use.
func (k *Keys) refresh(ctx context.Context) bool {
	err := k.fetch(ctx)
	if err != nil && ctx.Err() == nil {
		k.cfg.Logger.Warn("failed to load the OAUTHBEARER signing keys", "url", k.cfg.URL, "error", err)
	}
	return err == nil
}

func (k *Keys) fetch(ctx context.Context) error {
	b, err := k.read(ctx)
	if err != nil {
		return err
	}
	var set struct {
		Keys []json.RawMessage `json:"keys"`
	}
	if err := json.Unmarshal(b, &set); err != nil {
		return fmt.Errorf("the identity provider's keys are not a valid JSON Web Key Set: %w", err)
	}
	var keys []jose.JSONWebKey
	for _, raw := range set.Keys {
		var key jose.JSONWebKey
		// Skip keys of unknown types (RFC 7517, section 5) and keys that are not for signature verification.
		if key.UnmarshalJSON(raw) == nil && key.Valid() && key.IsPublic() && (key.Use == "" || key.Use == "sig") {
			keys = append(keys, key)
		}
	}
	if len(keys) == 0 {
		return errors.New("the identity provider's key set has no public key for verifying signatures")
	}
	k.mu.Lock()
	k.keys = keys
	k.mu.Unlock()
	return nil
}

func (k *Keys) read(ctx context.Context) ([]byte, error) {
	if k.file != "" {
		f, err := os.Open(k.file)
		if err != nil {
			return nil, err
		}
		defer f.Close()
		return readKeySet(f)
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, k.cfg.URL, http.NoBody)
	if err != nil {
		return nil, err
	}
	req.Header.Set("Accept", "application/json")
	resp, err := k.client.Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("the JWKS endpoint returned %s", resp.Status)
	}
	return readKeySet(resp.Body)
}

func readKeySet(r io.Reader) ([]byte, error) {
	b, err := io.ReadAll(io.LimitReader(r, maxKeySetBytes+1))
	if err == nil && len(b) > maxKeySetBytes {
		err = fmt.Errorf("the identity provider's key set is larger than %d bytes", maxKeySetBytes)
	}
	return b, err
}

// verify checks a token's signature and reads its claims. If the token's signing key is unknown, verify fails and
// triggers a fetch of the keys, so a later authentication may succeed.
func (k *Keys) verify(t *jwt.JSONWebToken, c *claims, now time.Time) error {
	select {
	case <-k.firstFetchDone:
	case <-time.After(firstFetchTimeout):
	}
	id := ""
	if len(t.Headers) > 0 {
		id = t.Headers[0].KeyID
	}
	k.mu.Lock()
	keys := k.keys
	k.mu.Unlock()
	err := errors.New("the token has no key ID")
	found := false
	for i := range keys {
		if id != "" && keys[i].KeyID != id {
			continue
		}
		found = true
		if err = t.Claims(keys[i], c); err == nil {
			return nil
		}
	}
	if !found {
		k.onUnknownKey(id, now)
		return fmt.Errorf("the identity provider's key set has no key with ID %q", id)
	}
	return err
}

// onUnknownKey triggers an immediate fetch, unless one was recently triggered for the same key ID.
func (k *Keys) onUnknownKey(id string, now time.Time) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if requested, ok := k.unknown[id]; ok && now.Sub(requested) < refetchBackoff {
		return
	}
	if len(k.unknown) >= maxUnknownKeys {
		for other, requested := range k.unknown {
			if now.Sub(requested) >= refetchBackoff {
				delete(k.unknown, other)
			}
		}
		if len(k.unknown) >= maxUnknownKeys {
			return
		}
	}
	k.unknown[id] = now
	select {
	case k.fetchNow <- struct{}{}:
	default:
	}
}

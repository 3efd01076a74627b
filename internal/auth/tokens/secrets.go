// Package tokens finds delegation tokens (KIP-48) by their secrets. A token's secret is the HMAC of its ID, keyed with
// delegation.token.secret.key. Every broker can compute it, so the cluster metadata contains no secrets.
package tokens

import (
	"crypto/hmac"
	"crypto/sha512"
	"encoding/base64"
	"sync"

	"github.com/kbroker/kbroker/cluster/metadata"
)

// Index maps the secrets of all delegation tokens to their IDs. It is kept up to date from the cluster metadata.
type Index struct {
	key []byte

	mu  sync.RWMutex
	ids map[secret]string
}

type secret [sha512.Size]byte

// NewIndex returns an empty Index for the given delegation.token.secret.key.
func NewIndex(key string) *Index { return &Index{key: []byte(key), ids: map[secret]string{}} }

// Secret returns a token's secret.
func (b *Index) Secret(id string) []byte {
	mac := hmac.New(sha512.New, b.key)
	mac.Write([]byte(id))
	return mac.Sum(nil)
}

// Password returns a token's secret in the form that clients use as the SCRAM password.
func (b *Index) Password(id string) string { return base64.StdEncoding.EncodeToString(b.Secret(id)) }

// Find returns the ID of the token with this secret; ok is false if there is none.
func (b *Index) Find(token []byte) (id string, ok bool) {
	if len(token) != sha512.Size {
		return "", false
	}
	b.mu.RLock()
	defer b.mu.RUnlock()
	id, ok = b.ids[secret(token)]
	return id, ok
}

// ApplyDelta applies the token changes in a metadata delta.
func (b *Index) ApplyDelta(d metadata.Delta, img *metadata.Image) {
	for _, r := range d.Configs {
		id, ok := metadata.TokenID(r)
		if !ok {
			continue
		}
		s := secret(b.Secret(id))
		_, exists := img.Token(id)
		b.mu.Lock()
		if exists {
			b.ids[s] = id
		} else {
			delete(b.ids, s)
		}
		b.mu.Unlock()
	}
}

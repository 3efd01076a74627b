package kafkaclient

import (
	"context"
	"fmt"
	"sync"

	"github.com/twmb/franz-go/pkg/sasl/aws"
)

// maxCachedCredentials limits the entries of each kind. It is twice the maximum number of cluster links.
const maxCachedCredentials = 64

// CredentialCache holds temporary credentials, so that a new connection needs no request to the identity provider and
// works while the provider is down. The zero value is ready to use, and a nil cache keeps nothing.
type CredentialCache struct {
	mu     sync.Mutex
	tokens map[string]*cachedToken
	aws    map[string]func(context.Context) (aws.Auth, error)
}

// token returns the cache entry for the tokens of one OAuth client.
func (c *CredentialCache) token(grant *clientCredentials) *cachedToken {
	if c == nil {
		return newCachedToken()
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	key := fmt.Sprintf("%q", []string{grant.endpoint.String(), grant.id, grant.secret, grant.scope})
	return getOrCreate(&c.tokens, key, newCachedToken)
}

func (c *CredentialCache) awsCredentials(options map[string]string) func(context.Context) (aws.Auth, error) {
	create := func() func(context.Context) (aws.Auth, error) { return AWSCredentials(options) }
	if c == nil {
		return create()
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return getOrCreate(&c.aws, fmt.Sprintf("%q", options), create)
}

func getOrCreate[V any](entries *map[string]V, key string, create func() V) V {
	if value, found := (*entries)[key]; found {
		return value
	}
	if *entries == nil || len(*entries) >= maxCachedCredentials {
		*entries = map[string]V{}
	}
	(*entries)[key] = create()
	return (*entries)[key]
}

package kafkaclient

import (
	"cmp"
	"strings"

	"github.com/kbroker/kbroker/internal/auth/tlskeys"
	"github.com/kbroker/kbroker/internal/registry/client"
)

// RegistryOptions reads the credentials and TLS settings for a schema registry from Confluent serializer properties.
func RegistryOptions(properties map[string]string) (o client.Options, err error) {
	const prefix = "schema.registry."
	either := func(name string) string {
		return strings.TrimSpace(cmp.Or(properties[name], properties[prefix+name]))
	}
	o.User, o.Password, _ = strings.Cut(either("basic.auth.user.info"), ":")
	o.Token = either("bearer.auth.token")
	keys := Settings{Properties: map[string]string{}}
	for name, value := range properties {
		if own, found := strings.CutPrefix(name, prefix); found && strings.HasPrefix(own, "ssl.") {
			keys.Properties[own] = value
		}
	}
	if len(keys.Properties) > 0 {
		o.TLS, err = tlskeys.Client(keys.Property)
	}
	return o, err
}

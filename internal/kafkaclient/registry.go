package kafkaclient

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/kbroker/kbroker/internal/auth/tlskeys"
	"github.com/kbroker/kbroker/internal/registry/client"
)

const (
	// registryPrefix may precede the name of each registry setting.
	registryPrefix = "schema.registry."
	// With this setting, Confluent's serializers log in to the registry with the password for the brokers.
	credentialsSourceProperty, saslInherit = "basic.auth.credentials.source", "SASL_INHERIT"
)

func (s Settings) registryProperty(name string) string {
	return cmp.Or(s.Property(name), s.Property(registryPrefix+name))
}

// InheritsLogin reports whether the properties allow a schema registry to get the password for the brokers.
func (s Settings) InheritsLogin() bool {
	return strings.EqualFold(s.registryProperty(credentialsSourceProperty), saslInherit)
}

// RegistryOptions reads the credentials and TLS settings for a schema registry from Confluent serializer properties.
// They include the password for the brokers only if InheritsLogin.
func (s Settings) RegistryOptions() (o client.Options, err error) {
	o.User, o.Password, _ = strings.Cut(s.registryProperty("basic.auth.user.info"), ":")
	o.Token = s.registryProperty("bearer.auth.token")

	login, noLogin := s.Password()
	hasOwnLogin := o.User != "" || o.Token != ""
	switch inherits := s.InheritsLogin(); {
	case inherits && noLogin == nil:
		o.User, o.Password = login.User, login.Password
		o.LoginHint = "The login is the one for the brokers, because " + credentialsSourceProperty + " is " + saslInherit
	case inherits && !hasOwnLogin:
		o.LoginHint = fmt.Sprintf("%s is %s, but there is no password for the brokers: %v", credentialsSourceProperty,
			saslInherit, noLogin)
	case noLogin == nil && o.User == "":
		o.LoginHint = "To send it the password for the brokers, set " + credentialsSourceProperty + "=" + saslInherit
	}

	keys := Settings{Properties: map[string]string{}}
	for name, value := range s.Properties {
		if own, found := strings.CutPrefix(name, registryPrefix); found && strings.HasPrefix(own, "ssl.") {
			keys.Properties[own] = value
		}
	}
	if len(keys.Properties) > 0 {
		o.TLS, err = tlskeys.Client(keys.Property)
	}
	return o, err
}

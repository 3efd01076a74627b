package kafka

import (
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/internal/auth/sasl"
	"github.com/kbroker/kbroker/internal/auth/tlskeys"
	"github.com/kbroker/kbroker/internal/base/mapkeys"
	"github.com/kbroker/kbroker/internal/cli/machine"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/kafkaclient"
)

const (
	jaasConfig = "sasl.jaas.config"
	// clientSection is the section of a JAAS file that Kafka's clients read.
	clientSection = "KafkaClient"
	// maxJAASFile is the maximum size of a JAAS file in bytes.
	maxJAASFile = 1 << 20
)

// connectLikeJava connects with the defaults that the JVM options would give a Java client: the login of a JAAS file,
// and a trust store. The client's own properties take precedence.
func connectLikeJava(ctx context.Context, m machine.Machine, s kafkaclient.Settings, opts ...kgo.Opt) (
	*kgo.Client, error) {
	if id := s.Property("client.id"); id != "" {
		opts = append([]kgo.Opt{kgo.ClientID(id)}, opts...)
	}
	java := config.JavaOptionsOfTools(m.Getenv)
	protocol := strings.ToUpper(s.Property("security.protocol"))

	if strings.HasPrefix(protocol, "SASL") && s.Property(jaasConfig) == "" && java.JAASPath != "" {
		mechanism := strings.ToUpper(s.Property("sasl.mechanism"))
		entry, err := clientLogin(m, java, mechanism)
		isOptional := mechanism == "OAUTHBEARER" || mechanism == "AWS_MSK_IAM" // other properties can describe the login
		switch {
		case err == nil:
			s.Properties = kafkaclient.Merge(s.Properties, map[string]string{jaasConfig: formatJAAS(entry)})
		case !isOptional:
			return nil, fmt.Errorf("%s: %w", java.JAASPlace, err)
		}
	}

	hasTrustStore := s.Property(tlskeys.TruststoreLocation)+s.Property(tlskeys.TruststoreCerts) != ""
	if trust := javaStore(m, java, "trustStore"); strings.HasSuffix(protocol, "SSL") && !hasTrustStore && trust != nil {
		trusting := s
		trusting.Properties = kafkaclient.Merge(s.Properties, trust)
		client, err := m.Connect(ctx, trusting, opts...)
		// A store in JAVA_TOOL_OPTIONS is often meant for other programs, so the system's CAs remain trusted.
		_, isUntrusted := errors.AsType[x509.UnknownAuthorityError](err)
		_, isUnusable := errors.AsType[*tlskeys.SettingError](err)
		if !isUntrusted && !isUnusable {
			return client, err
		}
		if client, withoutStore := m.Connect(ctx, s, opts...); withoutStore == nil {
			return client, nil
		}
		return nil, fmt.Errorf("with -Djavax.net.ssl.trustStore: %w", err)
	}
	return m.Connect(ctx, s, opts...)
}

// loginModules maps SASL mechanisms to their login modules.
var loginModules = map[string]string{sasl.PLAIN: sasl.PlainModule, sasl.ScramSHA256: sasl.ScramModule,
	sasl.ScramSHA512: sasl.ScramModule, "OAUTHBEARER": sasl.OAuthModule,
	"AWS_MSK_IAM": "software.amazon.msk.auth.iam.IAMLoginModule"}

// clientLogin returns the JAAS file's client entry for a mechanism. Without a mechanism, it returns the first entry.
func clientLogin(m machine.Machine, java config.JavaOptions, mechanism string) (sasl.JAAS, error) {
	content, err := m.ReadText(java.JAASPath, maxJAASFile)
	if err != nil {
		return sasl.JAAS{}, err
	}
	sections, err := sasl.ParseJAASFile(content, func(name string) (string, bool) {
		value, set := java.Properties[name]
		return string(value), set
	})
	if err != nil {
		return sasl.JAAS{}, err
	}

	entries := sections[clientSection]
	if len(entries) == 0 {
		return sasl.JAAS{}, fmt.Errorf("Could not find a '%s' entry in the JAAS configuration. Add one, or set %s",
			clientSection, jaasConfig)
	}
	isPassword := func(module string) bool { return module == sasl.PlainModule || module == sasl.ScramModule }
	for _, e := range entries {
		// Kafka's clients take a password from either of the two modules.
		if wanted := loginModules[mechanism]; isPassword(wanted) && isPassword(e.Module) && len(entries) == 1 {
			e.Module = wanted
		}
		if mechanism == "" || e.Module == loginModules[mechanism] {
			return e, nil
		}
	}
	return sasl.JAAS{}, fmt.Errorf("the %s entry has no login module for sasl.mechanism %s", clientSection, mechanism)
}

// formatJAAS formats an entry as a value of sasl.jaas.config.
func formatJAAS(e sasl.JAAS) string {
	escape := strings.NewReplacer(`\`, `\\`, `"`, `\"`, "\n", `\n`, "\r", `\r`).Replace
	line := e.Module + " required"
	for _, name := range slices.Sorted(maps.Keys(e.Options)) {
		line += ` "` + escape(name) + `"="` + escape(e.Options[name]) + `"`
	}
	return line + ";"
}

// javaStore converts the options for the JVM's "trustStore" or "keyStore" to Kafka's properties. It returns nil if they
// name no readable file, because Java then uses its defaults.
func javaStore(m machine.Machine, java config.JavaOptions, store string) map[string]string {
	option := func(suffix string) string { return string(java.Properties["javax.net.ssl."+store+suffix]) }
	if option("") == "" {
		return nil
	}
	if _, err := m.ReadFile(option("")); err != nil {
		return nil
	}
	prefix := "ssl." + strings.ToLower(store)
	return map[string]string{prefix + ".location": option(""), prefix + ".password": option("Password"),
		prefix + ".type": strings.ToUpper(cmp.Or(option("Type"), "JKS"))}
}

// withRegistryStores adds the key store and the trust store of SCHEMA_REGISTRY_OPTS, which Confluent's console tools
// use for an HTTPS registry, unless the properties have TLS settings for the registry.
func withRegistryStores(m machine.Machine, props map[string]string) map[string]string {
	const prefix = "schema.registry."
	hasTLS := slices.ContainsFunc(mapkeys.Sorted(props), func(name string) bool {
		return strings.HasPrefix(name, prefix+"ssl.")
	})
	if hasTLS || !strings.HasPrefix(props[prefix+"url"], "https://") {
		return props
	}
	java := config.ParseJavaOptions(m.Getenv, "SCHEMA_REGISTRY_OPTS")
	props = maps.Clone(props)
	for name, value := range kafkaclient.Merge(javaStore(m, java, "trustStore"), javaStore(m, java, "keyStore")) {
		props[prefix+name] = value
	}
	return props
}

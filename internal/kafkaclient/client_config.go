package kafkaclient

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/kbroker/kbroker/internal/auth/tlskeys"
	"github.com/kbroker/kbroker/internal/config"
)

// HTTPURLProperty names the broker's HTTP port in a client properties file.
const HTTPURLProperty = "kbroker.http.url"

// ClientConfig is the configuration file of a Java client, librdkafka or kcat.
type ClientConfig struct {
	// Properties has the names of the Java client.
	Properties map[string]string
	// SkipVerification is set if the file turns off the verification of brokers' certificates, which Java can't.
	SkipVerification bool
	// Unsupported lists the security settings of the file that have no effect. The caller must tell the user.
	Unsupported []string
}

// ReadClientConfig is like ReadProperties, but also accepts the files of librdkafka and kcat. If a file has both names
// for a setting, the Java client's wins.
func ReadClientConfig(file string) (c ClientConfig, err error) {
	content, err := ReadText(file, maxProperties)
	if err != nil {
		return c, err
	}
	if c.Properties, err = parseProperties(file, escapeLiteralValues(content)); err != nil {
		return c, err
	}
	if err := config.ResolveProviders(c.Properties); err != nil {
		return c, fmt.Errorf("%s: %w", file, err)
	}

	for _, name := range slices.Sorted(maps.Keys(c.Properties)) {
		if isUnsupported(name, strings.TrimSpace(c.Properties[name])) {
			c.Unsupported = append(c.Unsupported, name)
		}
	}
	if err := c.translateLibrdkafka(); err != nil {
		return c, fmt.Errorf("%s: %w", file, err)
	}
	return c, nil
}

// securityPrefixes are the starts of the names of security settings.
var securityPrefixes = []string{"security.", "ssl.", "sasl.", "enable.ssl.", "enable.sasl.", "https."}

// javaSecurityNames lists the security settings of the Java client that are applied.
var javaSecurityNames = []string{
	"security.protocol", "sasl.mechanism", jaasProperty,
	tokenURLProperty, "sasl.oauthbearer.scope", "sasl.oauthbearer.header.urlencode",
	"sasl.oauthbearer.client.credentials.client.id", "sasl.oauthbearer.client.credentials.client.secret",
	tlskeys.KeystoreLocation, tlskeys.KeystoreType, tlskeys.KeystorePassword, tlskeys.KeystoreKey,
	tlskeys.KeystoreChain, tlskeys.KeyPassword,
	tlskeys.TruststoreLocation, tlskeys.TruststoreType, tlskeys.TruststorePassword, tlskeys.TruststoreCerts,
	tlskeys.EnabledProtocols, tlskeys.CipherSuites, tlskeys.EndpointIdentification,
}

// IsBuiltInClass reports whether a Java class belongs to Kafka or Amazon MSK, whose login classes kbroker replaces.
func IsBuiltInClass(class string) bool {
	return strings.HasPrefix(class, "org.apache.kafka.") || strings.HasPrefix(class, iamPackage)
}

// isUnsupported reports whether a property is a security setting that is ignored.
func isUnsupported(name, value string) bool {
	isSecurity := slices.ContainsFunc(securityPrefixes, func(prefix string) bool {
		return strings.HasPrefix(strings.ToLower(name), prefix)
	})
	if !isSecurity || value == "" {
		return false
	}
	if strings.HasSuffix(name, ".callback.handler.class") {
		return !IsBuiltInClass(value)
	}
	return !slices.Contains(javaSecurityNames, name) && !isLibrdkafkaName(name)
}

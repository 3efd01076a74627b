package kafkaclient

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/kbroker/kbroker/internal/auth/sasl"
	"github.com/kbroker/kbroker/internal/auth/tlskeys"
)

// librdkafkaNames maps the properties of librdkafka and kcat to those of the Java client.
var librdkafkaNames = []struct {
	name, java string
	// storeType is the Java property that must be PEM for the value to be read.
	storeType string
	// isFile is set if the Java property takes the contents of the file that the value names.
	isFile bool
}{
	{name: "metadata.broker.list", java: "bootstrap.servers"},
	{name: "sasl.mechanisms", java: "sasl.mechanism"},
	{name: "sasl.oauthbearer.client.id", java: "sasl.oauthbearer.client.credentials.client.id"},
	{name: "sasl.oauthbearer.client.secret", java: "sasl.oauthbearer.client.credentials.client.secret"},
	{name: "ssl.ca.pem", java: tlskeys.TruststoreCerts, storeType: tlskeys.TruststoreType},
	{name: "ssl.ca.location", java: tlskeys.TruststoreCerts, storeType: tlskeys.TruststoreType, isFile: true},
	{name: "ssl.certificate.pem", java: tlskeys.KeystoreChain, storeType: tlskeys.KeystoreType},
	{name: "ssl.certificate.location", java: tlskeys.KeystoreChain, storeType: tlskeys.KeystoreType, isFile: true},
	{name: "ssl.key.pem", java: tlskeys.KeystoreKey, storeType: tlskeys.KeystoreType},
	{name: "ssl.key.location", java: tlskeys.KeystoreKey, storeType: tlskeys.KeystoreType, isFile: true},
}

// ReadClientConfig is like ReadProperties, but also accepts the property names of librdkafka and kcat. If a file has
// both, the Java client's properties win.
func ReadClientConfig(file string) (map[string]string, error) {
	properties, err := ReadProperties(file)
	if err != nil {
		return nil, err
	}
	s := Settings{Properties: properties}
	usesTLS := strings.HasSuffix(strings.ToUpper(s.Property("security.protocol")), "SSL")
	needsStore := map[string]bool{"": true,
		tlskeys.TruststoreType: usesTLS && s.Property(tlskeys.TruststoreLocation) == "",
		tlskeys.KeystoreType:   usesTLS && s.Property(tlskeys.KeystoreLocation) == ""}
	for _, p := range librdkafkaNames {
		value := s.Property(p.name)
		systemCAs := p.name == "ssl.ca.location" && value == "probe"
		if value == "" || systemCAs || s.Property(p.java) != "" || !needsStore[p.storeType] {
			continue
		}
		if p.isFile {
			if value, err = ReadText(value, maxProperties); err != nil {
				return nil, fmt.Errorf("%s: %s must name a PEM file: %w", file, p.name, err)
			}
		}
		properties[p.java] = value
		if p.storeType != "" {
			properties[p.storeType] = "PEM"
		}
	}
	if strings.EqualFold(s.Property(tlskeys.EndpointIdentification), "none") {
		properties[tlskeys.EndpointIdentification] = ""
	}
	if user := s.Property("sasl.username"); user != "" {
		module, escape := sasl.ScramModule, strings.NewReplacer(`\`, `\\`, `"`, `\"`).Replace
		if strings.EqualFold(s.Property("sasl.mechanism"), sasl.PLAIN) {
			module = sasl.PlainModule
		}
		properties[jaasProperty] = cmp.Or(s.Property(jaasProperty), fmt.Sprintf(`%s required username="%s" password="%s";`,
			module, escape(user), escape(s.Property("sasl.password"))))
	}
	return properties, nil
}

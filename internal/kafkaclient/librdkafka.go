package kafkaclient

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/kbroker/kbroker/internal/auth/sasl"
	"github.com/kbroker/kbroker/internal/auth/tlskeys"
)

// renamed is a property of librdkafka and kcat that the Java client has under another name.
type renamed struct {
	name, java string
	// storeType is the Java property that must be PEM for the value to be read.
	storeType string
	// read is set if the Java property takes the contents of the file that the value names.
	read func(file string) (string, error)
}

var renamedProperties = []renamed{
	{name: "metadata.broker.list", java: "bootstrap.servers"},
	{name: "sasl.mechanisms", java: "sasl.mechanism"},
	{name: "sasl.oauthbearer.client.id", java: "sasl.oauthbearer.client.credentials.client.id"},
	{name: "sasl.oauthbearer.client.secret", java: "sasl.oauthbearer.client.credentials.client.secret"},
	{name: "ssl.ca.pem", java: tlskeys.TruststoreCerts, storeType: tlskeys.TruststoreType},
	{name: caLocation, java: tlskeys.TruststoreCerts, storeType: tlskeys.TruststoreType, read: readCAs},
	{name: "ssl.certificate.pem", java: tlskeys.KeystoreChain, storeType: tlskeys.KeystoreType},
	{name: "ssl.certificate.location", java: tlskeys.KeystoreChain, storeType: tlskeys.KeystoreType, read: readPEM},
	{name: "ssl.key.pem", java: tlskeys.KeystoreKey, storeType: tlskeys.KeystoreType},
	{name: "ssl.key.location", java: tlskeys.KeystoreKey, storeType: tlskeys.KeystoreType, read: readPEM},
}

const (
	caLocation           = "ssl.ca.location"
	usernameProperty     = "sasl.username"
	passwordProperty     = "sasl.password"
	extensionsProperty   = "sasl.oauthbearer.extensions"
	verificationProperty = "enable.ssl.certificate.verification"
	// oauthMethodProperty needs no translation, because the token endpoint's URL selects the method.
	oauthMethodProperty = "sasl.oauthbearer.method"
)

// isLibrdkafkaName reports whether a property is applied, and is unknown to the Java client.
func isLibrdkafkaName(name string) bool {
	others := []string{usernameProperty, passwordProperty, extensionsProperty, verificationProperty, oauthMethodProperty}
	return slices.Contains(others, name) ||
		slices.ContainsFunc(renamedProperties, func(p renamed) bool { return p.name == name })
}

// isJavaName reports whether a property shows that its file was written for the Java client.
func isJavaName(name string) bool {
	return name == jaasProperty || name == tlskeys.KeystoreType || strings.HasPrefix(name, "ssl.truststore.")
}

// assignment matches a line such as name=value.
var assignment = regexp.MustCompile(`(?:^|[\r\n])[ \t]*([\w.]+)[ \t]*=[^\r\n]*`)

// escapeLiteralValues doubles the backslashes that kcat would keep, and that Java's format would read as escapes. Those
// are in librdkafka's own properties and, unless the file is also meant for Java, in those that both clients have.
func escapeLiteralValues(content string) string {
	var names []string
	for _, match := range assignment.FindAllStringSubmatch(content, -1) {
		names = append(names, match[1])
	}
	isKcatFile := slices.ContainsFunc(names, isLibrdkafkaName) && !slices.ContainsFunc(names, isJavaName)

	return assignment.ReplaceAllStringFunc(content, func(line string) string {
		name := assignment.FindStringSubmatch(line)[1]
		if strings.HasSuffix(name, ".pem") {
			return line // PEM text has no backslashes of its own, and needs escapes for its line breaks
		}
		isShared := slices.Contains([]string{tlskeys.KeyPassword, tlskeys.KeystoreLocation, tlskeys.KeystorePassword}, name)
		if isLiteral := isKcatFile && isShared; isLiteral || isLibrdkafkaName(name) {
			return strings.ReplaceAll(line, `\`, `\\`)
		}
		return line
	})
}

// translateLibrdkafka adds the Java client's equivalents of librdkafka's properties.
func (c *ClientConfig) translateLibrdkafka() error {
	s := Settings{Properties: c.Properties}
	if err := addRenamedProperties(s); err != nil {
		return err
	}
	if strings.EqualFold(s.Property(tlskeys.EndpointIdentification), "none") {
		c.Properties[tlskeys.EndpointIdentification] = ""
	}

	if value := s.Property(verificationProperty); value != "" {
		verifies, err := strconv.ParseBool(strings.ToLower(value))
		if err != nil {
			return fmt.Errorf("%s is %q; it must be true or false", verificationProperty, value)
		}
		c.SkipVerification = !verifies
	}

	if s.Property(jaasProperty) != "" {
		return nil
	}
	jaas, err := jaasOf(s)
	if jaas != "" {
		c.Properties[jaasProperty] = jaas
	}
	return err
}

func addRenamedProperties(s Settings) (err error) {
	usesTLS := s.EnablesTLS() || strings.Contains(s.Property(HTTPURLProperty), "https://")
	needsStore := map[string]bool{"": true,
		tlskeys.TruststoreType: usesTLS && s.Property(tlskeys.TruststoreLocation) == "",
		tlskeys.KeystoreType:   usesTLS && s.Property(tlskeys.KeystoreLocation) == ""}

	for _, p := range renamedProperties {
		value := s.Property(p.name)
		systemCAs := p.name == caLocation && value == "probe"
		if value == "" || systemCAs || s.Property(p.java) != "" || !needsStore[p.storeType] {
			continue
		}
		if p.read != nil {
			if value, err = p.read(value); err != nil {
				return fmt.Errorf("%s must name a PEM file: %w", p.name, err)
			}
		}
		s.Properties[p.java] = value
		if p.storeType != "" {
			s.Properties[p.storeType] = "PEM"
		}
	}
	return nil
}

// jaasOf returns the JAAS configuration that stands for librdkafka's user or OAuth extensions, or "" if there are none.
func jaasOf(s Settings) (string, error) {
	quote := func(value string) string {
		return `"` + strings.NewReplacer(`\`, `\\`, `"`, `\"`).Replace(value) + `"`
	}
	mechanism := strings.ToUpper(s.Property("sasl.mechanism"))
	extensions := s.Property(extensionsProperty)

	if mechanism == "OAUTHBEARER" {
		jaas := sasl.OAuthModule + " required"
		for pair := range strings.FieldsFuncSeq(extensions, func(r rune) bool { return r == ',' }) {
			name, value, found := strings.Cut(strings.TrimSpace(pair), "=")
			if !found || name == "" {
				return "", fmt.Errorf("%s must be a list such as name=value,other=value", extensionsProperty)
			}
			jaas += " " + quote("extension_"+name) + "=" + quote(value)
		}
		return jaas + ";", nil
	}

	user := s.Property(usernameProperty)
	if user == "" {
		return "", nil
	}
	module := sasl.ScramModule
	if mechanism == sasl.PLAIN {
		module = sasl.PlainModule
	}
	password := s.Property(passwordProperty)
	return fmt.Sprintf("%s required username=%s password=%s;", module, quote(user), quote(password)), nil
}

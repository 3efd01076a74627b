package config

import (
	"errors"
	"fmt"
	"net/url"
	"os"
	"slices"
	"strings"

	"github.com/kbroker/kbroker/internal/base/text"
)

// javaOptions are the variables with options for Kafka's Java virtual machine, in the order in which they are passed to
// Java: later ones take precedence. They often specify a JAAS file.
var javaOptions = []string{"JAVA_TOOL_OPTIONS", "JDK_JAVA_OPTIONS", "KAFKA_HEAP_OPTS", "KAFKA_JVM_PERFORMANCE_OPTS",
	"KAFKA_GC_LOG_OPTS", "KAFKA_JMX_OPTS", "KAFKA_LOG4J_OPTS", "KAFKA_OPTS", "EXTRA_ARGS", "_JAVA_OPTIONS"}

// jaasProperty is the Java system property that specifies a JAAS file.
const jaasProperty = "java.security.auth.login.config"

// maxJAASFile is the maximum size of a JAAS file.
const maxJAASFile = 1 << 20

// JAASFile is the JAAS file that the JVM options specify, as Kafka would read it.
type JAASFile struct {
	// Place is the prefix for error messages. It names the environment variable and the file. It is "" if no file is
	// specified.
	Place string
	Text  Secret
	// Err is the error from reading the file. It matters only if the file is needed.
	Err error
	// Properties holds the Java system properties from the JVM options, which the file may refer to. It is set even if
	// there is no file.
	Properties map[string]Secret
}

// JAAS returns the JAAS file. If a listener uses SASL, the file was read when the configuration was loaded.
func (c *Config) JAAS() JAASFile { return c.jaas }

// JavaOptions is what the JVM options in the environment define.
type JavaOptions struct {
	// Properties holds the Java system properties.
	Properties map[string]Secret
	// Origins holds the variable that defines each of these properties.
	Origins map[string]Origin
	// JAASPath is the JAAS file, or "". JAASPlace names it with its variable, for error messages.
	JAASPath, JAASPlace string
}

// JavaOptions returns what the broker's JVM options define. The maps must not be changed.
func (c *Config) JavaOptions() JavaOptions { return c.java }

// ParseJavaOptions reads the JVM options in some variables. Later variables take precedence.
func ParseJavaOptions(getenv func(string) string, variables ...string) JavaOptions {
	o := JavaOptions{Properties: map[string]Secret{}, Origins: map[string]Origin{}}
	for _, variable := range variables {
		// Split at all spaces, even those between quotes, as Kafka's scripts do.
		for _, option := range strings.Fields(unquote(getenv(variable))) {
			if definition, ok := strings.CutPrefix(unquote(option), "-D"); ok {
				name, value, _ := strings.Cut(definition, "=")
				o.Properties[name] = Secret(unquote(value))
				o.Origins[name] = Origin{Kind: FromEnvironment, Name: variable}
			}
		}
	}

	// In -Dproperty==FILE, the second equals sign tells Java to ignore its default JAAS files. It is not part of the path.
	if o.JAASPath = strings.TrimPrefix(string(o.Properties[jaasProperty]), "="); o.JAASPath == "" {
		return o
	}
	o.JAASPlace = o.Origins[jaasProperty].String() + ": " + o.JAASPath
	if u, err := url.Parse(o.JAASPath); err == nil && u.Scheme == "file" {
		o.JAASPath = text.FileURLPath(u)
	}
	return o
}

// JavaOptionsOfTools reads the JVM options that apply to Kafka's command-line tools. Confluent's tools for schemas have
// a variable of their own.
func JavaOptionsOfTools(getenv func(string) string) JavaOptions {
	variables := slices.DeleteFunc(slices.Clone(javaOptions), func(name string) bool { return name == "EXTRA_ARGS" })
	return ParseJavaOptions(getenv, append([]string{"SCHEMA_REGISTRY_OPTS"}, variables...)...)
}

// brokerJavaOptions reads the JVM options that apply to Kafka's broker.
func brokerJavaOptions(environ map[string]string) JavaOptions {
	return ParseJavaOptions(func(name string) string { return environ[name] }, javaOptions...)
}

// RevocationProperty is the Java system property that enables revocation checks of certificates.
const RevocationProperty = "com.sun.net.ssl.checkRevocation"

// revocationProperties also has the properties that only select how Java makes those checks.
var revocationProperties = []string{RevocationProperty, "com.sun.security.enableCRLDP", "ocsp.enable"}

// AsksForRevocationChecks reports whether Java would reject revoked certificates, and which variable says so.
func (o JavaOptions) AsksForRevocationChecks() (Origin, bool) {
	return o.Origins[RevocationProperty], strings.EqualFold(string(o.Properties[RevocationProperty]), "true")
}

// warnOfRevocationChecks warns once if the JVM options mention revocation checks. Where a listener would have made
// them, the broker doesn't start.
func (b *builder) warnOfRevocationChecks(o JavaOptions) {
	for _, name := range revocationProperties {
		if strings.EqualFold(string(o.Properties[name]), "true") {
			b.warn(o.Origins[name], "-D%s has no effect: kbroker checks neither CRLs nor OCSP", name)
			return
		}
	}
}

// jaasFile reads the JAAS file that the JVM options specify.
func jaasFile(o JavaOptions) JAASFile {
	f := JAASFile{Place: o.JAASPlace, Properties: o.Properties}
	if o.JAASPlace == "" {
		return f
	}
	var path, content string
	if path, f.Err = Path(o.JAASPath); f.Err == nil {
		content, f.Err = readSmallText(path)
	}
	f.Text = Secret(content)
	return f
}

// readSmallText reads a small file in UTF-8 or UTF-16.
func readSmallText(path string) (string, error) {
	content, err := readSmallFile(path)
	if err != nil {
		return "", err
	}
	return text.Decode(content)
}

// readSmallFile reads a file of at most maxJAASFile bytes.
func readSmallFile(path string) ([]byte, error) {
	info, err := os.Stat(path)
	if err != nil {
		return nil, errors.Unwrap(err) // the caller adds the path
	}
	if !info.Mode().IsRegular() || info.Size() > maxJAASFile {
		return nil, fmt.Errorf("must be a regular file of at most %d MiB", maxJAASFile>>20)
	}
	content, err := os.ReadFile(path)
	if err != nil {
		return nil, errors.Unwrap(err)
	}
	return content, nil
}

package config

import (
	"errors"
	"fmt"
	"net/url"
	"os"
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

// jaasFile reads the JAAS file that the JVM options specify.
func jaasFile(environ map[string]string) JAASFile {
	f, variable := JAASFile{Properties: map[string]Secret{}}, ""
	for _, options := range javaOptions {
		// Split at all spaces, even those between quotes, as Kafka's scripts do.
		for _, option := range strings.Fields(unquote(environ[options])) {
			if definition, ok := strings.CutPrefix(unquote(option), "-D"); ok {
				name, value, _ := strings.Cut(definition, "=")
				f.Properties[name] = Secret(unquote(value))
				if name == jaasProperty {
					variable = options
				}
			}
		}
	}
	// In -Dproperty==FILE, the second equals sign tells Java to ignore its default JAAS files. It is not part of the path.
	named := strings.TrimPrefix(string(f.Properties[jaasProperty]), "=")
	if named == "" {
		return f
	}
	f.Place = "environment " + variable + ": " + named
	path := named
	if u, err := url.Parse(named); err == nil && u.Scheme == "file" {
		path = text.FileURLPath(u)
	}
	var content string
	if path, f.Err = Path(path); f.Err == nil {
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

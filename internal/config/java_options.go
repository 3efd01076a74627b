package config

import (
	"cmp"
	"errors"
	"fmt"
	"net/url"
	"os"
	"strings"

	"github.com/kbroker/kbroker/internal/base/text"
)

// javaOptions are the variables with options for Kafka's Java virtual machine, in the order in which Java gets them:
// later ones win. They often name a JAAS file.
var javaOptions = []string{"JAVA_TOOL_OPTIONS", "JDK_JAVA_OPTIONS", "KAFKA_HEAP_OPTS", "KAFKA_JVM_PERFORMANCE_OPTS",
	"KAFKA_GC_LOG_OPTS", "KAFKA_JMX_OPTS", "KAFKA_LOG4J_OPTS", "KAFKA_OPTS", "EXTRA_ARGS", "_JAVA_OPTIONS"}

// jaasProperty is Java's property that names a JAAS file.
const jaasProperty = "java.security.auth.login.config"

// maxJAASFile bounds the size of a JAAS file, in bytes.
const maxJAASFile = 1 << 20

// JAASFile is the file with logins that Java's options name, as Kafka reads it.
type JAASFile struct {
	// Place is the variable and the file, for errors; "" if no file is named.
	Place string
	Text  Secret
	// Err says why the file can't be read. It is an error only where the file is needed.
	Err error
	// Properties are all that the options give to Java, also where they name no file. The file may refer to them.
	Properties map[string]Secret
}

// JAAS returns the JAAS file. It was read when the configuration was made, if a listener asks for logins.
func (c *Config) JAAS() JAASFile { return c.jaas }

// jaasFile reads the file that Java's options name.
func jaasFile(environ map[string]string) JAASFile {
	f, variable := JAASFile{Properties: map[string]Secret{}}, ""
	for _, options := range javaOptions {
		for _, option := range strings.Fields(unquote(environ[options])) { // Kafka's scripts know no quotes inside
			if definition, ok := strings.CutPrefix(unquote(option), "-D"); ok {
				name, value, _ := strings.Cut(definition, "=")
				if f.Properties[name] = Secret(unquote(value)); name == jaasProperty {
					variable = options
				}
			}
		}
	}
	// A second equals sign says that no other file counts.
	named := strings.TrimPrefix(string(f.Properties[jaasProperty]), "=")
	if named == "" {
		return f
	}
	f.Place = "environment " + variable + ": " + named
	path := named
	if u, err := url.Parse(named); err == nil && u.Scheme == "file" {
		path = cmp.Or(u.Path, u.Opaque)
	}
	var content string
	if path, f.Err = Path(path); f.Err == nil {
		content, f.Err = smallText(path)
	}
	f.Text = Secret(content)
	return f
}

// smallText reads a small file in any of the encodings that people save text in.
func smallText(path string) (string, error) {
	content, err := smallFile(path)
	if err != nil {
		return "", err
	}
	return text.Decode(content)
}

// smallFile reads a file of at most maxJAASFile bytes.
func smallFile(path string) ([]byte, error) {
	info, err := os.Stat(path)
	if err != nil {
		return nil, errors.Unwrap(err) // the path is known
	}
	if !info.Mode().IsRegular() || info.Size() > maxJAASFile {
		return nil, fmt.Errorf("it is not a file of at most %d MiB", maxJAASFile>>20)
	}
	content, err := os.ReadFile(path)
	if err != nil {
		return nil, errors.Unwrap(err)
	}
	return content, nil
}

package config

import (
	"fmt"
	"strings"

	"github.com/kbroker/kbroker/internal/base/text"
)

// containerJAASProperty takes the place of jaasProperty for a broker whose files aren't those of the host.
const containerJAASProperty = "kbroker.container.jaas.file"

// HideJAASFile changes JVM options so that loading a configuration doesn't read their JAAS file from the host. It
// reports whether they name such a file. Config.ReadHiddenJAASFile then reads it from elsewhere.
func HideJAASFile(options string) (_ string, namesFile bool) {
	return strings.ReplaceAll(options, jaasProperty, containerJAASProperty), strings.Contains(options, jaasProperty)
}

// ReadHiddenJAASFile reads the file that HideJAASFile has hidden, if a listener uses SASL.
func (c *Config) ReadHiddenJAASFile(read func(path string) ([]byte, error)) {
	named := strings.TrimPrefix(string(c.jaas.Properties[containerJAASProperty]), "=")
	if named == "" {
		return
	}
	c.jaas.Place = "the JAAS file " + named

	content, err := read(strings.TrimPrefix(named, "file:"))
	if len(content) > maxJAASFile {
		err = fmt.Errorf("must have at most %d MiB", maxJAASFile>>20)
	}
	var decoded string
	if err == nil {
		decoded, err = text.Decode(content)
	}
	c.jaas.Text, c.jaas.Err = Secret(decoded), err
}

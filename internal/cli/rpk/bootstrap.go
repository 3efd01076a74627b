package rpk

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"go.yaml.in/yaml/v3"

	"github.com/kbroker/kbroker/internal/base/text"
	"github.com/kbroker/kbroker/internal/kafkaclient"
	"github.com/kbroker/kbroker/internal/redpanda"
)

// maxConfigFile is the maximum size of redpanda.yaml or .bootstrap.yaml.
const maxConfigFile = 1 << 20

// handledByScript lists the properties that the container image's start script reads itself.
var handledByScript = []string{"enable_sasl"}

// bootstrapCommand returns the command that translates Redpanda's cluster properties to KAFKA_* environment variables,
// one per line. The container image's start script calls it. A property that can't be translated causes a warning, not
// an error.
func (c *call) bootstrapCommand() *cobra.Command {
	return &cobra.Command{Use: "bootstrap-variables DIRECTORY [PROPERTY=VALUE]...", Hidden: true,
		Args: cobra.MinimumNArgs(1), Run: func(_ *cobra.Command, args []string) {
			properties := c.bootstrapProperties(args[0], args[1:])
			var unsupported []string
			for _, property := range slices.Sorted(maps.Keys(properties)) {
				value, _ := redpanda.Format(properties[property])
				key, known := redpanda.Setting(property)
				switch {
				case value == "" || redpanda.NeedsNoSetting(property, value) || slices.Contains(handledByScript, property):
				case !known:
					unsupported = append(unsupported, property)
				case key.Check(value) != nil || strings.Contains(value, "\n"):
					c.warn("ignoring %s: %q is not a valid value", property, value)
				default:
					fmt.Fprintf(c.out, "KAFKA_%s=%s\n", strings.ToUpper(strings.ReplaceAll(key.Name, ".", "_")), value)
				}
			}
			if len(unsupported) > 0 {
				c.warn("these properties are not supported and have no effect: %s", strings.Join(unsupported, ", "))
			}
		}}
}

// bootstrapProperties merges the cluster properties of redpanda.yaml, .bootstrap.yaml and the --set options. Later
// sources take precedence.
func (c *call) bootstrapProperties(directory string, options []string) map[string]any {
	properties := map[string]any{}
	for property, node := range entries(entries(c.readYAML(filepath.Join(directory, "redpanda.yaml")))["redpanda"]) {
		// Take only known cluster properties from redpanda.yaml. Most of its other entries are node properties.
		if _, known := redpanda.Setting(property); known {
			properties[property] = valueOf(node)
		}
	}
	for property, node := range entries(c.readYAML(filepath.Join(directory, ".bootstrap.yaml"))) {
		properties[property] = valueOf(node)
	}
	for _, option := range options {
		name, value, _ := strings.Cut(option, "=")
		if property := strings.TrimPrefix(name, "redpanda."); !strings.ContainsAny(property, ".[") {
			properties[property] = redpanda.ParseValue(value)
		}
	}
	return properties
}

// readYAML returns the root node of a YAML file, or nil if the file is missing, empty or invalid.
func (c *call) readYAML(path string) *yaml.Node {
	var document yaml.Node
	content, err := kafkaclient.ReadText(path, maxConfigFile)
	if err == nil {
		err = yaml.Unmarshal([]byte(content), &document)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		c.warn("ignoring the cluster properties in %s: %v", path, err)
	}
	if err != nil || len(document.Content) == 0 {
		return nil
	}
	return document.Content[0]
}

// entries returns the entries of a mapping. Unlike yaml.Unmarshal, and like Redpanda, it accepts a repeated key.
func entries(mapping *yaml.Node) map[string]*yaml.Node {
	if mapping == nil || mapping.Kind != yaml.MappingNode {
		return nil
	}
	all := map[string]*yaml.Node{}
	for pair := range slices.Chunk(mapping.Content, 2) {
		all[pair[0].Value] = pair[1]
	}
	return all
}

func valueOf(node *yaml.Node) (value any) {
	if err := node.Decode(&value); err != nil {
		return node.Value
	}
	return value
}

func (c *call) warn(format string, args ...any) {
	fmt.Fprintln(c.errs, "rpk: warning:", text.Printable(fmt.Sprintf(format, args...)))
}

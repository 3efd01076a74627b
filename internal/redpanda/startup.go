package redpanda

import (
	"maps"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

// Startup collects the cluster properties that Redpanda is started with. A later one overrides an earlier one.
type Startup map[string]any

// AddNodeConfig adds the cluster properties of redpanda.yaml. It takes only the known ones, because most of the file's
// entries are node properties. Of those, it takes the ones that restrict access.
func (s Startup) AddNodeConfig(content string) error {
	root, err := parseYAML(content)
	for property, node := range entries(entries(root)["redpanda"]) {
		if _, known := Setting(property); known || property == superUsers || slices.Contains(accessProperties, property) {
			s[property] = valueOf(node)
		}
	}
	s.addListeners("", "", root)
	return err
}

// AddBootstrapConfig adds the properties of .bootstrap.yaml.
func (s Startup) AddBootstrapConfig(content string) error {
	root, err := parseYAML(content)
	for property, node := range entries(root) {
		s[property] = valueOf(node)
	}
	return err
}

// AddOption adds the PROPERTY=VALUE of a --set option, if it is a cluster property or restricts access.
func (s Startup) AddOption(option string) {
	name, value, _ := strings.Cut(option, "=")
	if property := strings.TrimPrefix(name, "redpanda."); !strings.ContainsAny(property, ".[") {
		s[property] = ParseValue(value)
	}

	// The name is a path into redpanda.yaml, such as redpanda.kafka_api[0].authentication_method.
	node, _ := parseYAML(value) // an invalid value has no listeners
	path := strings.FieldsFunc(name, func(r rune) bool { return strings.ContainsRune(".[]", r) })
	if i := slices.IndexFunc(path, func(key string) bool { return slices.Contains(servedListeners, key) }); i >= 0 {
		s.addListeners(path[i], path[len(path)-1], node)
	}
}

// Variables translates the properties to KAFKA_ variables, as NAME=VALUE. It also returns the properties whose values
// are invalid, and those that kbroker has no setting for.
func (s Startup) Variables() (variables, invalid, unsupported []string) {
	for _, property := range slices.Sorted(maps.Keys(s)) {
		value, _ := Format(s[property])
		key, known := Setting(property)
		switch {
		case value == "" || NeedsNoSetting(property, value):
		case !known:
			unsupported = append(unsupported, property)
		case key.Check(value) != nil || strings.Contains(value, "\n"):
			invalid = append(invalid, property)
		default:
			variables = append(variables, "KAFKA_"+strings.ToUpper(strings.ReplaceAll(key.Name, ".", "_"))+"="+value)
		}
	}
	return variables, invalid, unsupported
}

// parseYAML returns the root node of a document, or nil if it is empty or invalid.
func parseYAML(content string) (*yaml.Node, error) {
	var document yaml.Node
	if err := yaml.Unmarshal([]byte(content), &document); err != nil || len(document.Content) == 0 {
		return nil, err
	}
	return document.Content[0], nil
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

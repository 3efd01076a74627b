package config

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"unicode/utf8"

	"go.yaml.in/yaml/v3"

	"github.com/kbroker/kbroker/internal/base/mapkeys"
	"github.com/kbroker/kbroker/internal/base/text"
)

// fileSettings are the contents of the file given by --config.
type fileSettings struct {
	own   map[string]any // kbroker's own settings, by flag name
	lines map[string]int // the line number of each setting
	kafka []Setting
	// properties is set if the file is a server.properties.
	properties bool
	// latin1 is the location of the first setting that isn't valid UTF-8. Its line number is 0 if there is no such
	// setting.
	latin1 Origin
}

// maxFileSize is the maximum size of a configuration file.
const maxFileSize = 1 << 20

// readFile reads a YAML file or a server.properties.
func readFile(path string) (s fileSettings, err error) {
	info, err := os.Stat(path)
	if err != nil {
		return s, fileProblem(path, err)
	}
	if !info.Mode().IsRegular() || info.Size() > maxFileSize {
		return s, fmt.Errorf("--config: %s must be a regular file of at most 1 MiB", path)
	}
	content, err := os.ReadFile(path)
	if err != nil {
		return s, fileProblem(path, err)
	}
	origin := Origin{Kind: FromFile, Name: path}
	decoded, err := text.Decode(content)
	if err != nil {
		return s, fmt.Errorf("%s: %w", origin, err)
	}
	if isYAML(path, decoded) {
		return readYAML(decoded, origin)
	}
	s.properties = true
	if line := firstNotUTF8(decoded); line > 0 {
		s.latin1, decoded = origin.at(line), fromLatin1(decoded)
	}
	pairs, err := text.ParseProperties(decoded)
	if err != nil {
		return s, fmt.Errorf("%s: %w", origin, err)
	}
	for _, p := range pairs {
		s.kafka = append(s.kafka, Setting{Name: p.Key, Value: p.Value, Origin: origin.at(p.Line)})
	}
	return s, nil
}

// firstNotUTF8 returns the number of the first non-comment line in a properties file that is not valid UTF-8, or 0 if
// there is no such line.
func firstNotUTF8(content string) int {
	number := 0
	for line := range strings.Lines(content) {
		number++
		line = trim(line)
		if !utf8.ValidString(line) && line[0] != '#' && line[0] != '!' {
			return number
		}
	}
	return 0
}

func fromLatin1(content string) string {
	var b strings.Builder
	for i := range len(content) {
		b.WriteRune(rune(content[i]))
	}
	return b.String()
}

func fileProblem(path string, err error) error {
	if pathErr := (*fs.PathError)(nil); errors.As(err, &pathErr) {
		err = pathErr.Err
	}
	return fmt.Errorf("--config: can't read %s: %w", path, err)
}

// assignment matches the start of a line in a properties file. It does not match the lines of a YAML configuration
// file.
var assignment = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`(?m)^[ \t]*[\w.-]+[ \t]*=`)
})

func isYAML(path, content string) bool {
	switch strings.ToLower(filepath.Ext(path)) {
	case ".yaml", ".yml":
		return true
	case ".properties":
		return false
	}
	return !assignment().MatchString(content)
}

func readYAML(content string, origin Origin) (s fileSettings, err error) {
	root, err := parseYAML(content)
	if err != nil {
		return s, fmt.Errorf("%s: invalid YAML: %w", origin, err)
	}
	asWritten(root)
	settings := map[string]any{}
	if err := root.Decode(&settings); err != nil {
		return s, fmt.Errorf("%s: the YAML document must be a map of names and values: %w", origin, yamlProblem(err, content))
	}
	s.own, s.lines = map[string]any{}, map[string]int{}
	linesOf(s.lines, root, "")
	for _, written := range mapkeys.Sorted(settings) {
		value, name, at := settings[written], strings.ToLower(written), origin.at(s.lines[written])
		nested, isMap := value.(map[string]any)
		i := slices.IndexFunc(ownSettings, func(o ownSetting) bool { return o.name == name && !o.hidden })
		switch {
		case i >= 0 && isMap && !ownSettings[i].repeatable:
			return s, fmt.Errorf("%s: %s must be a value, not a map", at.place(), name)
		case name == ownUser && isMap:
			s.own[name] = usersInOrder(nested, root, written)
			s.lines[name] = at.Line
		case i >= 0:
			s.own[name] = value
			s.lines[name] = at.Line
		case name == kafkaMap && (isMap || value == nil):
			s.kafka = flatten(s.kafka, written+".", "", nested, origin, s.lines)
		case name == kafkaMap:
			return s, fmt.Errorf("%s: %s must be a map of Kafka properties. Put indented lines of PROPERTY: VALUE below it",
				at.place(), name)
		case isKnownProperty(name) && !isMap:
			s.kafka = append(s.kafka, yamlSetting(name, value, at))
		default:
			return s, unknownOwn(at, name)
		}
	}
	return s, nil
}

// kafkaMap is the name of the map in a YAML file that holds Kafka's properties.
const kafkaMap = "kafka"

// parseYAML reads the only document in a file. A file without a document counts as empty.
func parseYAML(content string) (*yaml.Node, error) {
	decoder := yaml.NewDecoder(strings.NewReader(content))
	var first, next yaml.Node
	if err := decoder.Decode(&first); errors.Is(err, io.EOF) {
		return &yaml.Node{Kind: yaml.MappingNode}, nil
	} else if err != nil {
		return nil, yamlProblem(err, content)
	}
	if err := decoder.Decode(&next); err == nil && len(next.Content) > 0 && next.Content[0].ShortTag() != "!!null" {
		return nil, fmt.Errorf("line %d starts a second document, but only one is supported", next.Line)
	} else if err != nil && !errors.Is(err, io.EOF) {
		return nil, yamlProblem(err, content)
	}
	if len(first.Content) == 0 || first.Content[0].ShortTag() == "!!null" {
		return &yaml.Node{Kind: yaml.MappingNode}, nil
	}
	return first.Content[0], nil
}

// yamlProblem describes an error in one line. It points out characters that are invisible in an editor.
func yamlProblem(err error, content string) error {
	if notText := text.CheckUTF8(content); notText != nil {
		return notText
	}
	number := 0
	for line := range strings.Lines(content) {
		number++
		switch indent := line[:len(line)-len(strings.TrimLeft(line, " \t"))]; {
		case strings.Contains(indent, "\t"):
			return fmt.Errorf("line %d is indented with a tab. Use spaces", number)
		case strings.ContainsRune(line, '\u00a0'):
			return fmt.Errorf("line %d contains a no-break space. Replace it with an ordinary space", number)
		case strings.HasPrefix(line, "```"):
			return fmt.Errorf("line %d is a Markdown code fence, %q. Remove it", number, strings.TrimSpace(line))
		}
	}
	return errors.New(strings.TrimPrefix(strings.Join(strings.Fields(err.Error()), " "), "yaml: "))
}

// asWritten makes the decoder read all scalars as text, exactly as written. This keeps a rack named 010 from becoming
// 8, and a topic named 1_000 from becoming 1000. Empty and null values stay as they are.
func asWritten(n *yaml.Node) {
	if n.Kind == yaml.ScalarNode {
		switch n.ShortTag() {
		case "!!int", "!!float", "!!bool", "!!timestamp":
			n.Tag = "!!str"
		}
	}
	for _, child := range n.Content {
		asWritten(child)
	}
}

// linesOf records the line of each name. Nested names are joined with dots.
func linesOf(lines map[string]int, n *yaml.Node, prefix string) {
	if n.Kind != yaml.MappingNode {
		return
	}
	for i := 0; i+1 < len(n.Content); i += 2 {
		name := prefix + n.Content[i].Value
		lines[name] = n.Content[i].Line
		linesOf(lines, n.Content[i+1], name+".")
	}
}

// flatten joins nested names with dots, so that log.retention.ms may be written as three nested YAML keys. place is the
// prefix under which the names' line numbers are stored (see linesOf).
func flatten(list []Setting, place, prefix string, settings map[string]any, origin Origin,
	lines map[string]int) []Setting {
	for _, name := range mapkeys.Sorted(settings) {
		if nested, ok := settings[name].(map[string]any); ok {
			list = flatten(list, place, prefix+name+".", nested, origin, lines)
			continue
		}
		list = append(list, yamlSetting(strings.ToLower(prefix+name), settings[name], origin.at(lines[place+prefix+name])))
	}
	return list
}

// yamlSetting returns a Kafka property with a YAML value.
func yamlSetting(name string, value any, origin Origin) Setting {
	if name == superUsers { // Kafka separates principals with semicolons, because a certificate's subject has commas
		return Setting{Name: name, Value: strings.Join(texts(value), ";"), Origin: origin}
	}
	return Setting{Name: name, Value: scalar(value), Origin: origin}
}

// usersInOrder returns NAME:PASSWORD for each entry of the map at a key of root. It keeps the order of the file,
// because commands authenticate as the first user.
func usersInOrder(passwords map[string]any, root *yaml.Node, key string) (users []any) {
	var written []string
	for i := 0; i+1 < len(root.Content); i += 2 {
		if root.Content[i].Value != key {
			continue
		}
		for entry := range slices.Chunk(root.Content[i+1].Content, 2) {
			written = append(written, entry[0].Value)
		}
	}

	names := mapkeys.Sorted(passwords)
	slices.SortStableFunc(names, func(a, b string) int { return slices.Index(written, a) - slices.Index(written, b) })
	for _, name := range names {
		users = append(users, name+":"+scalar(passwords[name]))
	}
	return users
}

// scalar returns a YAML value as it would be written in a properties file. YAML parses "NAME: PARTITIONS", with a
// space, as a map, so scalar converts a map back to NAME:PARTITIONS.
func scalar(value any) string {
	switch x := value.(type) {
	case nil:
		return ""
	case string:
		return x
	case []any:
		var parts []string
		for _, e := range x {
			parts = append(parts, scalar(e))
		}
		return strings.Join(parts, ",")
	case map[string]any:
		var parts []string
		for _, name := range mapkeys.Sorted(x) {
			parts = append(parts, strings.TrimSuffix(name+":"+scalar(x[name]), ":"))
		}
		return strings.Join(parts, ",")
	}
	return fmt.Sprint(value)
}

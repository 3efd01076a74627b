package adopt

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"sync"
)

// TopicSettings are topic configs that the user provides, in addition to those in Kafka's metadata log.
type TopicSettings struct {
	// Given holds the configs that were specified individually as NAME:KEY=VALUE, by topic. They override all other
	// sources.
	Given map[string]map[string]string
	// Described holds the complete configs of topics, parsed from the output of Kafka's tools. A config that isn't listed
	// has its default value.
	Described map[string]map[string]string
	// Partitions is the number of partitions of each topic, if the tools printed it.
	Partitions map[string]int32
}

// These patterns match the output of Kafka's tools. kafka-configs prints a topic's configs on the topic's line or on
// the lines below, and quotes the topic name when it queries ZooKeeper. kafka-topics prints the configs on the topic's
// line, followed by one line per partition.
var (
	configsOf = sync.OnceValue(func() *regexp.Regexp {
		return regexp.MustCompile(`^(?:Dynamic c|All c|C)onfigs for topic:? ?'?([a-zA-Z0-9._-]+)'? are:?\s*(.*)$`)
	})
	topicLine = sync.OnceValue(func() *regexp.Regexp {
		return regexp.MustCompile(`^Topic: ?([a-zA-Z0-9._-]+)\s.*PartitionCount: ?([0-9]+)\s.*Configs: ?([^\t]*)`)
	})
	replicaLine = sync.OnceValue(func() *regexp.Regexp {
		return regexp.MustCompile(`^Topic: ?[a-zA-Z0-9._-]+\s+Partition: ?[0-9]+\s`)
	})
)

// Read parses text and adds the configs in it. It accepts lines of the form NAME:KEY=VALUE, and the output of
// kafka-configs --describe and kafka-topics --describe. It ignores empty lines and lines that start with #.
func (s *TopicSettings) Read(text string) error {
	of, number := "", 0 // the topic that the following lines describe, and the current line number
	for line := range strings.Lines(text) {
		number++
		indented := strings.HasPrefix(line, " ")
		line = strings.TrimSpace(line)
		if m := configsOf().FindStringSubmatch(line); m != nil {
			of = m[1]
			s.describe(of, parseConfigList(m[2]))
			continue
		}
		if m := topicLine().FindStringSubmatch(line); m != nil {
			of = ""
			s.describe(m[1], parseConfigList(m[3]))
			if n, err := strconv.ParseInt(m[2], 10, 32); err == nil {
				if s.Partitions == nil {
					s.Partitions = map[string]int32{}
				}
				s.Partitions[m[1]] = int32(n)
			}
			continue
		}
		switch {
		case line == "" || line[0] == '#' || replicaLine().MatchString(line):
		case of != "" && indented && strings.Contains(line, "="):
			if key, value, set := parseDescribedConfig(line); set {
				s.describe(of, map[string]string{key: value})
			}
		default:
			of = ""
			if err := s.Give(line); err != nil {
				return fmt.Errorf("line %d: %w", number, err)
			}
		}
	}
	return nil
}

// Give adds a config of the form NAME:KEY=VALUE.
func (s *TopicSettings) Give(line string) error {
	name, setting, ok := strings.Cut(line, ":")
	key, value, ok2 := strings.Cut(setting, "=")
	if !ok || !ok2 || name == "" || key == "" {
		return fmt.Errorf("%q is not NAME:KEY=VALUE, for example orders:retention.ms=86400000", line)
	}
	if s.Given == nil {
		s.Given = map[string]map[string]string{}
	}
	if s.Given[name] == nil {
		s.Given[name] = map[string]string{}
	}
	s.Given[name][strings.TrimSpace(key)] = strings.TrimSpace(value)
	return nil
}

func (s *TopicSettings) describe(topic string, settings map[string]string) {
	if s.Described == nil {
		s.Described = map[string]map[string]string{}
	}
	if s.Described[topic] == nil {
		s.Described[topic] = map[string]string{}
	}
	for key, value := range settings {
		s.Described[topic][key] = value
	}
}

// parseConfigList parses KEY=VALUE,KEY=VALUE. Values may contain commas: a part without = belongs to the preceding
// value.
func parseConfigList(list string) map[string]string {
	settings := map[string]string{}
	last := ""
	for _, part := range strings.Split(list, ",") {
		key, value, ok := strings.Cut(part, "=")
		switch {
		case ok:
			last = strings.TrimSpace(key)
			settings[last] = strings.TrimSpace(value)
		case last != "":
			settings[last] += "," + strings.TrimSpace(part)
		}
	}
	return settings
}

// parseDescribedConfig parses KEY=VALUE sensitive=false synonyms={SOURCE:KEY=VALUE, ...}. It also reports whether the
// config was set explicitly, rather than having Kafka's default value.
func parseDescribedConfig(line string) (key, value string, set bool) {
	key, value, _ = strings.Cut(line, "=")
	if i := strings.LastIndex(value, " sensitive="); i >= 0 {
		_, source, _ := strings.Cut(value[i:], "synonyms={")
		if strings.HasPrefix(source, "DEFAULT_CONFIG:") || source == "}" {
			return "", "", false
		}
		value = value[:i]
	}
	return strings.TrimSpace(key), strings.TrimSpace(value), true
}

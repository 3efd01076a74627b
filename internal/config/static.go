package config

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
)

// Origin is the source of one of the program's settings.
type Origin struct {
	Kind OriginKind
	// Name is the name of the flag, environment variable, file or profile.
	Name string
	// Line is the setting's line in a file; 0 if unknown.
	Line int
}

// at returns the same origin with a line number.
func (o Origin) at(line int) Origin {
	o.Line = line
	return o
}

// place formats the origin for error messages, with the line number if it is known.
func (o Origin) place() string {
	if o.Line > 0 {
		return fmt.Sprintf("%s line %d", o, o.Line)
	}
	return o.String()
}

// OriginKind is the kind of a setting's source. A source with a higher value overrides one with a lower value.
type OriginKind int8

const (
	FromDefault OriginKind = iota
	FromProfile
	FromFile
	FromEnvironment
	FromFlag
)

// String returns the origin as kbroker config prints it.
func (o Origin) String() string {
	switch o.Kind {
	case FromDefault:
		return "default"
	case FromProfile:
		return "profile " + o.Name
	case FromFile:
		return "file " + o.Name
	case FromEnvironment:
		return "environment " + o.Name
	case FromFlag:
		return "flag " + o.Name
	}
	return "unknown"
}

// Setting is a Kafka broker property that the program was started with.
type Setting struct {
	Name, Value string
	Origin      Origin
}

// Static holds the broker's static properties. It is immutable. A nil Static has only defaults.
type Static struct {
	settings     map[string]Setting
	kafkaVersion KafkaVersion // 0 means LatestKafka
	growsTopics  bool         // see GrowsTopics
	newCluster   NewCluster
	schemasTopic string // empty if the registry is off
	memoryBudget int64  // see InMemoryBudget
	// advertisable has the names of the listeners if advertised.listeners is dynamic.
	advertisable []string
}

// NewStatic validates the settings. If a name occurs twice, the later value applies. The error names the setting and
// its valid values.
func NewStatic(settings ...Setting) (*Static, error) { return NewStaticOf(LatestKafka, settings...) }

// NewStaticOf is like NewStatic, for a broker that emulates a Kafka release.
func NewStaticOf(release KafkaVersion, settings ...Setting) (*Static, error) {
	s := &Static{settings: make(map[string]Setting, len(settings)), kafkaVersion: release}
	for _, set := range settings {
		k, ok := LookupBroker(set.Name)
		if !ok || k.DynamicOnly {
			return nil, unknownProperty(set)
		}
		k = release.Key(k)
		if err := k.Check(set.Value); err != nil {
			return nil, badProperty(k, set, err)
		}
		s.settings[set.Name] = set
	}
	return s, nil
}

// With returns a copy with further settings, which override earlier ones.
func (s *Static) With(settings ...Setting) (*Static, error) {
	next, err := NewStaticOf(s.KafkaVersion(), append(s.Settings(), settings...)...)
	if err == nil && s != nil {
		next.growsTopics, next.advertisable = s.growsTopics, s.advertisable
		next.newCluster, next.schemasTopic = s.newCluster, s.schemasTopic
		next.memoryBudget = s.memoryBudget
	}
	return next, err
}

// InMemoryBudget returns the memory budget of a broker that keeps its logs in memory, and 0 for any other.
func (s *Static) InMemoryBudget() int64 {
	if s == nil {
		return 0
	}
	return s.memoryBudget
}

// IsSchemasTopic reports whether the registry is on, and stores its schemas in this topic.
func (s *Static) IsSchemasTopic(topic string) bool {
	return s != nil && topic != "" && topic == s.schemasTopic
}

// Settings lists the settings that are set, sorted by name.
func (s *Static) Settings() []Setting {
	if s == nil {
		return nil
	}
	list := make([]Setting, 0, len(s.settings))
	for _, name := range slices.Sorted(maps.Keys(s.settings)) {
		list = append(list, s.settings[name])
	}
	return list
}

// Get returns a setting's value exactly as it was set, or its default. A null default is "".
func (s *Static) Get(name string) (value string, set bool) {
	if s != nil {
		if v, ok := s.settings[name]; ok {
			return v.Value, true
		}
	}
	if k, ok := Lookup(Broker, name); ok {
		return s.defaultOf(k), false
	}
	return "", false
}

// IsSet reports whether a setting was set.
func (s *Static) IsSet(name string) bool { _, set := s.Get(name); return set }

// Origin returns the source of a setting.
func (s *Static) Origin(name string) Origin {
	if s == nil {
		return Origin{}
	}
	return s.settings[name].Origin
}

// The typed getters return a setting's value or its default. They panic if the table has no such setting of that type,
// which is a programming error. Values were checked when they were set. A null default is returned as the zero value.

// Int returns an INT or SHORT setting.
func (s *Static) Int(name string) int { return int(s.number(name, TypeInt, TypeShort)) }

// Long returns a LONG, INT or SHORT setting.
func (s *Static) Long(name string) int64 { return s.number(name, TypeLong, TypeInt, TypeShort) }

func (s *Static) number(name string, types ...Type) int64 {
	value, _ := s.typed(name, types...)
	if value == "" {
		return 0
	}
	n, err := strconv.ParseInt(trim(value), 10, 64)
	if err != nil {
		panic(fmt.Sprintf("config: %s has the unchecked value %q", name, value))
	}
	return n
}

// Double returns a DOUBLE setting.
func (s *Static) Double(name string) float64 {
	value, _ := s.typed(name, TypeDouble)
	p, _ := parse(TypeDouble, value)
	return p.double
}

// Bool returns a BOOLEAN setting.
func (s *Static) Bool(name string) bool {
	value, _ := s.typed(name, TypeBoolean)
	p, _ := parse(TypeBoolean, value)
	return p.boolean
}

// String returns a STRING, CLASS or PASSWORD setting.
func (s *Static) String(name string) string {
	value, _ := s.typed(name, TypeString, TypeClass, TypePassword)
	return trim(value)
}

// List returns a LIST setting.
func (s *Static) List(name string) []string {
	value, _ := s.typed(name, TypeList)
	return SplitList(value)
}

func (s *Static) typed(name string, types ...Type) (value string, set bool) {
	k, ok := Lookup(Broker, name)
	if !ok || !slices.Contains(types, k.Type) {
		panic("config: there is no setting " + name + " of type " + types[0].String())
	}
	return s.Get(name)
}

package config

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/pflag"
)

// AddFlags defines the program's flags.
func AddFlags(flags *pflag.FlagSet) {
	for _, o := range ownSettings {
		v := &flagValue{setting: o}
		if o.fallback != "" {
			v.values = []string{o.fallback}
		}
		flags.Var(v, o.name, o.doc)
		if o.boolean {
			flags.Lookup(o.name).NoOptDefVal = "true"
		}
	}
}

// IsFlag reports whether AddFlags has defined a flag.
func IsFlag(f *pflag.Flag) bool {
	_, ok := f.Value.(*flagValue)
	return ok
}

// flagValue holds the arguments that a flag was given.
type flagValue struct {
	setting ownSetting
	values  []string
	given   bool
}

// Set stores the flag's argument. A repeatable flag collects all of them.
func (v *flagValue) Set(s string) error {
	if !v.given || !v.setting.repeatable {
		v.values, v.given = nil, true
	}
	if v.setting.separator == "," {
		v.values = append(v.values, split(s, ",")...)
	} else {
		v.values = append(v.values, s)
	}
	return nil
}

func (v *flagValue) String() string { return strings.Join(v.values, ",") }

// Type returns the argument's name in the usage text.
func (v *flagValue) Type() string { return v.setting.argument }

// Merger combines the values of flags, variables and a file. Package sources supplies viper.
type Merger interface {
	BindPFlag(key string, flag *pflag.Flag) error
	Set(key string, value any)
	MergeConfigMap(values map[string]any) error
	InConfig(key string) bool
	Get(key string) any
	GetString(key string) string
}

// Load implements sources.LoadFrom. v must be empty.
func Load(v Merger, flags *pflag.FlagSet, variables []string) (*Config, error) {
	b, err := readSources(v, flags, variables)
	if err != nil {
		return nil, err
	}
	return b.build()
}

// LoadForTests is like Load, with the defaults of a test broker.
func LoadForTests(v Merger, flags *pflag.FlagSet, variables []string) (*Config, error) {
	b, err := readSources(v, flags, variables)
	if err != nil {
		return nil, err
	}
	b.forTests = true
	return b.build()
}

// readSources collects the settings of the flags, the environment and the configuration file.
func readSources(v Merger, flags *pflag.FlagSet, variables []string) (*builder, error) {
	environ, err := withFiles(variables)
	if err != nil {
		return nil, err
	}
	b := newBuilder()
	b.environ = environ
	if err := b.readEnvironment(environ); err != nil {
		return nil, err
	}
	for _, o := range ownSettings {
		if err := v.BindPFlag(o.name, flags.Lookup(o.name)); err != nil {
			return nil, err
		}
		if value := environ[Environment(o.name)]; value != "" && !flags.Changed(o.name) {
			v.Set(o.name, value)
		}
	}
	path, err := Path(v.GetString(ownConfig))
	if err != nil {
		return nil, fmt.Errorf("--config: %w", err)
	}
	file := fileSettings{}
	if path != "" {
		if file, err = readFile(path); err != nil {
			return nil, err
		}
		own := map[string]any{}
		for name, value := range file.own {
			own[name] = texts(value) // convert to text first, because viper lowercases the keys of a map
		}
		if err := v.MergeConfigMap(own); err != nil {
			return nil, fmt.Errorf("file %s: %w", path, err)
		}
		if err := b.addFile(file); err != nil {
			return nil, err
		}
	}
	for _, o := range ownSettings {
		var origin Origin
		switch given, _ := flags.Lookup(o.name).Value.(*flagValue); {
		case flags.Changed(o.name) && given != nil:
			b.own[o.name] = ownValue{values: o.lenientValues(given.values), origin: Origin{Kind: FromFlag, Name: "--" + o.name}}
			continue
		case environ[Environment(o.name)] != "":
			origin = Origin{Kind: FromEnvironment, Name: Environment(o.name)}
		case v.InConfig(o.name):
			origin = Origin{Kind: FromFile, Name: path, Line: file.lines[o.name]}
		default:
			continue
		}
		b.own[o.name] = ownValue{values: o.lenientValues(valuesOf(o, v.Get(o.name))), origin: origin}
	}
	b.readCreateTopicsVariable(environ[createTopics])
	if err := b.addPairs(ownOverride, b.addFromKafka); err != nil {
		return nil, err
	}
	if err := b.addPairs(ownSet, b.add); err != nil {
		return nil, err
	}
	if err := b.resolveProviders(environ); err != nil {
		return nil, err
	}
	if err := b.readPaths(); err != nil {
		return nil, err
	}
	return b, b.checkDataLocation()
}

// addFile adds the Kafka properties of the --config file.
func (b *builder) addFile(file fileSettings) error {
	add := b.add
	if file.properties {
		if err := checkPropertiesFile(file.kafka, len(b.kafka) == 0); err != nil {
			return err
		}
		add = b.addFromKafka
	}
	if file.latin1.Line > 0 {
		b.warn(file.latin1, "the file isn't UTF-8, so it is read as Latin-1, as Kafka does")
	}
	for _, s := range file.kafka {
		add(s)
	}
	return nil
}

// addPairs adds the properties of a flag that takes PROPERTY=VALUE. As in a properties file, a colon is also accepted
// as the separator.
func (b *builder) addPairs(flag string, add func(Setting)) error {
	given := b.own[flag]
	for _, pair := range given.values {
		i := strings.IndexAny(pair, "=:")
		if i < 0 || strings.TrimSpace(pair[:i]) == "" {
			return given.problem(flag, "%q is not PROPERTY=VALUE", pair)
		}
		add(Setting{Name: strings.TrimSpace(pair[:i]), Value: pair[i+1:], Origin: given.origin})
	}
	return nil
}

// lenientValues removes quotes that a shell would have removed, and normalizes booleans. File names are handled by Path
// instead, and secrets are left unchanged.
func (o ownSetting) lenientValues(values []string) []string {
	if o.secret || slices.Contains(pathSettings, o.name) {
		return values
	}
	plain := make([]string, 0, len(values))
	for _, value := range values {
		value = unquote(value)
		if o.boolean {
			value = normalizeBool(value)
		}
		plain = append(plain, value)
	}
	return plain
}

// IsOnOrOff reports whether a value is one of the words that turn a setting on or off.
func IsOnOrOff(value string) bool {
	word := normalizeBool(value)
	return strings.EqualFold(word, "true") || strings.EqualFold(word, "false")
}

// valuesOf returns the values that viper has for a setting.
func valuesOf(o ownSetting, value any) []string {
	list := texts(value)
	if !o.repeatable {
		return list
	}
	var values []string
	for _, s := range list {
		values = append(values, split(s, o.separator)...)
	}
	return values
}

// texts returns the elements of a list, or a single value, as text.
func texts(value any) []string {
	switch v := value.(type) {
	case []string:
		return v
	case []any:
		list := make([]string, 0, len(v))
		for _, e := range v {
			list = append(list, scalar(e))
		}
		return list
	}
	return []string{scalar(value)}
}

// split returns the parts of a list, without empty ones.
func split(s, separator string) (parts []string) {
	for part := range strings.SplitSeq(s, separator) {
		if part = strings.TrimSpace(part); part != "" {
			parts = append(parts, part)
		}
	}
	return parts
}

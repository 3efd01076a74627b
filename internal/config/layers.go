package config

import (
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
)

// Source is the layer that a value comes from. The values match Kafka's.
type Source int8

const (
	SourceDynamicTopic         Source = 1
	SourceDynamicBroker        Source = 2
	SourceDynamicDefaultBroker Source = 3
	SourceStaticBroker         Source = 4
	SourceDefault              Source = 5
	SourceDynamicBrokerLogger  Source = 6
	SourceClientMetrics        Source = 7
	SourceGroup                Source = 8
)

// Synonym is a setting's value in one layer, such as the topic override or the broker's default (KIP-226).
type Synonym struct {
	Name   string
	Value  *string // nil if null or sensitive
	Source Source
}

// Entry is a setting's effective value and its source.
type Entry struct {
	Value  *string // nil if null or sensitive
	Source Source
	// Synonyms lists the setting's values in all layers, in order of precedence. The first one is in effect.
	Synonyms []Synonym
}

// Layers holds all layers of settings, from which the effective values are resolved. Maps may be nil. They are never
// modified.
type Layers struct {
	Topic   map[string]string // the overrides of one topic
	Group   map[string]string // the overrides of one group
	Metrics map[string]string // the configs of one client metrics subscription
	Broker  map[string]string // the dynamic configs of this broker
	Cluster map[string]string // the cluster-wide dynamic defaults
	Static  *Static
}

func (l Layers) cluster(name string) (string, bool) {
	v, ok := l.Cluster[name]
	if ok && l.Static.isELRDefault(name, v) {
		return "", false
	}
	return v, ok
}

// ClusterNames lists the configs that have a cluster-wide dynamic default, sorted by name. DescribeConfigs returns them
// for the broker resource with an empty name.
func (l Layers) ClusterNames() []string {
	return slices.Sorted(maps.Keys(l.Cluster))
}

// override returns the value that is set for the topic, group or subscription itself.
func (l Layers) override(k *Key) (string, Source, bool) {
	switch k.Scope {
	case Topic:
		v, ok := l.Topic[k.Name]
		return v, SourceDynamicTopic, ok
	case Group:
		v, ok := l.Group[k.Name]
		return v, SourceGroup, ok
	case ClientMetrics:
		v, ok := l.Metrics[k.Name]
		return v, SourceClientMetrics, ok
	case Broker:
	}
	return "", 0, false
}

// brokerValue returns the dynamic or static value of the broker setting with this name. It doesn't consult synonyms.
func (l Layers) brokerValue(name string) (string, bool) {
	if v, ok := l.Broker[name]; ok {
		return v, true
	}
	if v, ok := l.cluster(name); ok {
		return v, true
	}
	v, set := l.Static.Get(name)
	return v, set
}

// value returns a setting's effective value. The second result is false if the value is null.
func (l Layers) value(k *Key) (string, bool) {
	if v, _, ok := l.override(k); ok {
		return k.normal(v), true
	}
	if k.Scope == Broker {
		v, ok := l.brokerValue(k.Name)
		if ok && !l.shadowed(k) {
			return k.normal(v), true
		}
		return l.Static.defaultOf(k), k.HasDefault
	}
	// A synonym with higher precedence wins even if it is set in a lower layer. For example, log.retention.hours never
	// overrides log.retention.ms.
	for _, name := range k.Synonyms {
		if v, ok := l.brokerValue(name); ok {
			return convert(name, k, v), true
		}
	}
	if k.Name == "streams.assignor.name" {
		if first := l.Static.List(k.Synonyms[0]); len(first) > 0 {
			return first[0], true
		}
	}
	return l.Static.defaultOf(k), k.HasDefault
}

// shadowed reports whether a static setting is overridden by a dynamic synonym with a different unit, as when a dynamic
// log.roll.ms overrides a static log.roll.hours.
func (l Layers) shadowed(k *Key) bool {
	dynamic := func(name string) bool {
		_, broker := l.Broker[name]
		_, cluster := l.Cluster[name]
		return broker || cluster
	}
	return !dynamic(k.Name) && slices.ContainsFunc(brokerNames(k), dynamic)
}

// convert converts the value of a broker config to the unit of k. k is the topic or group config that takes its default
// from that broker config.
func convert(broker string, k *Key, value string) string {
	var unit int64
	switch {
	case strings.HasSuffix(broker, ".hours"):
		unit = 3600_000
	case strings.HasSuffix(broker, ".minutes"):
		unit = 60_000
	default:
		return retention(k, k.normal(value))
	}
	n, err := strconv.ParseInt(trim(value), 10, 32)
	if err != nil || n > math.MaxInt64/unit {
		return value
	}
	return retention(k, strconv.FormatInt(n*unit, 10))
}

// retention replaces a negative retention time with -1, as Kafka does for brokers' settings.
func retention(k *Key, value string) string {
	if k.Name == "retention.ms" && strings.HasPrefix(value, "-") {
		return "-1"
	}
	return value
}

// Resolve returns a setting's effective value, source and synonyms, as DescribeConfigs returns them (Kafka's
// ConfigHelper).
func (l Layers) Resolve(k *Key) Entry {
	value, ok := l.value(k)
	e := Entry{Source: SourceDefault, Synonyms: l.chain(k)}
	if ok && !k.Sensitive {
		e.Value = &value
	}
	if v, source, set := l.override(k); set {
		v = k.normal(v)
		e.Synonyms = slices.Insert(e.Synonyms, 0, synonym(k, k.Name, v, source))
	}
	if len(e.Synonyms) > 0 {
		e.Source = e.Synonyms[0].Source
	}
	return e
}

// ResolveCluster returns the cluster-wide dynamic default of a broker config, as DescribeConfigs returns it for the
// broker resource with an empty name. ok is false if there is none.
func (l Layers) ResolveCluster(k *Key) (e Entry, ok bool) {
	v, ok := l.cluster(k.Name)
	if !ok {
		return Entry{}, false
	}
	s := synonym(k, k.Name, v, SourceDynamicDefaultBroker)
	return Entry{Value: s.Value, Source: s.Source, Synonyms: []Synonym{s}}, true
}

func synonym(k *Key, name, value string, source Source) Synonym {
	s := Synonym{Name: name, Source: source}
	if !k.Sensitive {
		s.Value = &value
	}
	return s
}

// chain returns the synonyms that DescribeConfigs reports for a setting: its values in the broker's layers, in Kafka's
// order. As in Kafka, the list starts at the first value that has the setting's own name, and is empty if there is no
// such value. For a topic or group setting, "own name" means the name of its first broker synonym. For example, the
// first broker synonym of retention.ms is log.retention.ms, so a topic's retention.ms has no synonyms if its value
// comes from log.retention.hours.
func (l Layers) chain(k *Key) []Synonym {
	names := brokerNames(k)
	if len(names) == 0 {
		if k.Scope == Group && k.HasDefault {
			return []Synonym{synonym(k, k.Name, k.Default, SourceDefault)}
		}
		return nil
	}
	var list []Synonym
	add := func(source Source, get func(name string) (string, bool)) {
		for _, name := range names {
			if v, ok := get(name); ok {
				list = append(list, synonym(k, name, v, source))
			}
		}
	}
	add(SourceDynamicBroker, func(name string) (string, bool) { v, ok := l.Broker[name]; return v, ok })
	add(SourceDynamicDefaultBroker, l.cluster)
	add(SourceStaticBroker, l.Static.Get)
	add(SourceDefault, func(name string) (string, bool) {
		if b, ok := Lookup(Broker, name); ok && b.HasDefault && !b.DynamicOnly {
			return l.Static.defaultOf(b), true
		}
		return "", false
	})
	first := names[0]
	if k.Scope == Broker {
		first = k.Name
	}
	if i := slices.IndexFunc(list, func(s Synonym) bool { return s.Name == first }); i > 0 {
		return list[i:]
	} else if i < 0 {
		return nil
	}
	return list
}

// brokerNames lists the broker settings that a setting is read from, in order of precedence.
func brokerNames(k *Key) []string {
	if k.Scope != Broker || len(k.Synonyms) > 0 { // a listener's setting falls back to the broker's
		return k.Synonyms
	}
	for _, family := range brokerFamilies {
		if slices.Contains(family.members, k.Name) {
			return family.names
		}
	}
	return []string{k.Name}
}

// brokerFamilies lists groups of broker settings that configure the same thing in different units. names holds a
// group's settings in order of precedence. members holds the settings for which DescribeConfigs reports all of names as
// synonyms. For any other broker setting, DescribeConfigs reports only the setting itself.
var brokerFamilies = []struct{ names, members []string }{
	{[]string{"log.roll.ms", "log.roll.hours"}, []string{"log.roll.ms", "log.roll.hours"}},
	{[]string{"log.roll.jitter.ms", "log.roll.jitter.hours"}, []string{"log.roll.jitter.ms", "log.roll.jitter.hours"}},
	{[]string{"log.flush.interval.ms", "log.flush.scheduler.interval.ms"}, []string{"log.flush.interval.ms"}},
	{[]string{"log.retention.ms", "log.retention.minutes", "log.retention.hours"},
		[]string{"log.retention.ms", "log.retention.minutes", "log.retention.hours"}},
}

// Effective returns the effective value of a setting, or "" if it is null. It panics if the table has no such setting,
// which is a programming error.
func (l Layers) Effective(scope Scope, name string) string {
	k, ok := Lookup(scope, name)
	if !ok {
		panic("config: there is no " + scope.String() + " setting " + name)
	}
	v, _ := l.value(k)
	return l.timestampLimit(name, v)
}

// IsSet reports whether any layer sets a setting or one of its synonyms, so that its default doesn't apply.
func (l Layers) IsSet(scope Scope, name string) bool {
	k, ok := Lookup(scope, name)
	if !ok {
		return false
	}
	if _, _, overridden := l.override(k); overridden {
		return true
	}
	return slices.ContainsFunc(brokerNames(k), func(name string) bool {
		_, set := l.brokerValue(name)
		return set
	})
}

// Long returns the effective value of an integer setting, or 0 if it is null.
func (l Layers) Long(scope Scope, name string) int64 {
	n, _ := strconv.ParseInt(l.Effective(scope, name), 10, 64)
	return n
}

// Int returns the effective value of an INT or SHORT.
func (l Layers) Int(scope Scope, name string) int { return int(l.Long(scope, name)) }

// Double returns the effective value of a DOUBLE.
func (l Layers) Double(scope Scope, name string) float64 {
	d, _ := parseJavaDouble(l.Effective(scope, name))
	return d
}

// Bool returns the effective value of a BOOLEAN.
func (l Layers) Bool(scope Scope, name string) bool { return l.Effective(scope, name) == "true" }

// List returns the effective value of a LIST.
func (l Layers) List(scope Scope, name string) []string { return SplitList(l.Effective(scope, name)) }

// Listener returns the value of an INT setting for one listener. set is false if the listener has no value of its own.
func (l Layers) Listener(listener, name string) (n int, set bool) {
	value, set := l.brokerValue(ListenerName(listener, name))
	if !set {
		return 0, false
	}
	p, problem := parse(TypeInt, value)
	return int(p.long), problem == ""
}

// OfListener returns the value of a setting for one listener: the listener-specific value if there is one, and
// otherwise the broker-wide value. It returns "" if the value is null. The name may begin with a SASL mechanism in
// lower case, such as plain.sasl.jaas.config. It panics if the table has no such setting.
func (l Layers) OfListener(listener, name string) string {
	k, ok := LookupBroker(ListenerName(listener, name))
	if !ok {
		panic("config: there is no setting " + name + " of listeners")
	}
	if v, set := l.brokerValue(k.Name); set {
		return k.normal(v)
	}
	return l.Effective(Broker, k.Synonyms[1])
}

package config

import (
	"slices"
	"strings"
)

const (
	ownRegistry              = "registry"
	ownRegistryListen        = "registry-listen"
	ownRegistryTopic         = "registry-topic"
	ownRegistryCompatibility = "registry-compatibility"
)

var registrySettings = []ownSetting{
	{name: ownRegistry, argument: "HOST:PORT|on|off",
		doc: "The schema registry: on serves it at --http below /registry, an address also on a port of its own, such as " +
			"localhost:8081. By default on in dev, and off in production and where clients need logins or rights that " +
			"aren't those of --user."},
	{name: ownRegistryListen, argument: "HOST:PORT|off", repeatable: true, separator: ",",
		doc: "Ports of its own that the schema registry has if it is on and --registry names none. Repeatable. One that " +
			"is in use is left out, with a warning. The container images have 0.0.0.0:8081."},
	{name: ownRegistryTopic, argument: "NAME", fallback: "_schemas",
		doc: "The topic in which the schema registry keeps its schemas; the same for all brokers of a cluster."},
	{name: ownRegistryCompatibility, argument: "LEVEL", fallback: "BACKWARD",
		doc: "The compatibility level of schemas where clients have set none: NONE, or BACKWARD, FORWARD or FULL, each " +
			"also with _TRANSITIVE."},
}

// Registry configures the schema registry.
type Registry struct {
	// On serves it below /registry of the HTTP port.
	On bool
	// Address is HOST:PORT of a port of its own; empty for none.
	Address string
	// IfFree are the addresses of ports of its own that the broker can do without.
	IfFree []string
	// Topic has the schemas. Level is the compatibility level that holds where clients have set none.
	Topic, Level string
}

// registry reads --registry and the settings that go with it.
func (b *builder) registry(c *Config) (r Registry, err error) {
	if r.On, r.Address, err = b.registryChoice(c); err != nil {
		return r, err
	}
	listen := b.own[ownRegistryListen]
	encrypted, _ := tlsOf(b.own) // its errors are reported elsewhere
	for _, given := range listen.values {
		address := withoutScheme(given)
		if name, rest, named := strings.Cut(address, "://"); named { // as other registries list their listeners
			if address = rest; strings.EqualFold(name, "https") && !encrypted.HTTP {
				continue // it must not be served without encryption
			}
		}
		if isOff(address) {
			continue
		}
		if err := checkAddress(address); err != nil {
			return r, listen.problem(ownRegistryListen, "%v (allowed: HOST:PORT or off)", err)
		}
		if r.On && r.Address == "" && !slices.Contains(r.IfFree, address) {
			r.IfFree = append(r.IfFree, address)
		}
	}
	topic := b.own[ownRegistryTopic]
	if r.Topic = topic.joined(); !isName(r.Topic, 249, "._-") || r.Topic == "." || r.Topic == ".." ||
		slices.Contains([]string{"__consumer_offsets", "__transaction_state", "__share_group_state"}, r.Topic) {
		return r, topic.problem(ownRegistryTopic, "%q can't be the topic of schemas (allowed: letters, digits, '.', '_' "+
			"and '-', and no topic of the coordinators)", r.Topic)
	}
	r.Level, err = b.oneOf(ownRegistryCompatibility, "NONE", "BACKWARD", "BACKWARD_TRANSITIVE", "FORWARD",
		"FORWARD_TRANSITIVE", "FULL", "FULL_TRANSITIVE")
	return r, err
}

// registryChoice reads --registry.
func (b *builder) registryChoice(c *Config) (on bool, address string, err error) {
	v, given := b.own[ownRegistry]
	choice := withoutScheme(v.joined())
	switch {
	case len(c.Listeners) == 0: // a controller alone
	case !given:
		on = c.Profile == ProfileDev && !c.NoHTTPLogin
		v.origin = Origin{Kind: FromProfile, Name: string(c.Profile)}
	case strings.EqualFold(choice, "on") || truth(choice) == "true":
		on = true
	case isOff(choice):
	default:
		if err := checkAddress(choice); err != nil {
			return false, "", v.problem(ownRegistry, "%v (allowed: HOST:PORT, on or off)", err)
		}
		on, address = true, choice
	}
	if address == "" {
		choice = map[bool]string{true: "on", false: "off"}[on]
	}
	b.own[ownRegistry] = ownValue{values: []string{choice}, origin: v.origin}
	return on, address, nil
}

// withoutScheme returns the address of a URL such as http://localhost:8081/.
func withoutScheme(url string) string {
	return strings.TrimSuffix(strings.TrimPrefix(url, "http://"), "/")
}

func isOff(choice string) bool { return strings.EqualFold(choice, "off") || truth(choice) == "false" }

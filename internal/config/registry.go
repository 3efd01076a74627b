package config

import (
	"fmt"
	"net/url"
	"slices"
	"strings"
)

const (
	ownRegistry              = "registry"
	ownRegistryListen        = "registry-listen"
	ownRegistryTopic         = "registry-topic"
	ownRegistryCompatibility = "registry-compatibility"
	ownRegistryAllowOrigin   = "registry-allow-origin"
	ownRegistryAllowMethods  = "registry-allow-methods"
)

var registrySettings = []ownSetting{
	{name: ownRegistry, argument: "HOST:PORT|on|off",
		doc: "Enable the schema registry. With on, it is served under /registry on the --http port. With an address such " +
			"as localhost:8081, it is also served on that port. The default is on in the dev profile and off in production. " +
			"It is also off by default if authentication or ACLs are configured without --user or --user-file."},
	{name: ownRegistryListen, argument: "HOST:PORT|off", repeatable: true, separator: ",",
		doc: "Additional address for the schema registry to listen on. This flag is ignored if the registry is off, or if " +
			"--registry specifies an address. An address that is already in use is skipped with a warning. kbroker's " +
			"container images set this flag to 0.0.0.0:8081. Repeatable."},
	{name: ownRegistryTopic, argument: "NAME", fallback: "_schemas",
		doc: "Topic that stores the schemas. It must be the same on all brokers of a cluster."},
	{name: ownRegistryCompatibility, argument: "LEVEL", fallback: "BACKWARD",
		doc: "Default compatibility level: NONE, BACKWARD, BACKWARD_TRANSITIVE, FORWARD, FORWARD_TRANSITIVE, FULL or " +
			"FULL_TRANSITIVE."},
	{name: ownRegistryAllowOrigin, argument: "ORIGIN", repeatable: true, separator: ",",
		doc: "Allowed CORS origin for the schema registry, such as https://app.example.com, or * for any origin. " +
			"Repeatable."},
	{name: ownRegistryAllowMethods, argument: "METHODS", fallback: "GET,POST,HEAD",
		doc: "HTTP methods that are allowed in CORS requests to the schema registry."},
}

// Registry configures the schema registry.
type Registry struct {
	// On serves the registry under /registry on the HTTP port.
	On bool
	// Address is the HOST:PORT of a dedicated port; empty for none.
	Address string
	// IfFree lists additional dedicated addresses at which the registry listens if their ports are free. The broker starts
	// even if the ports are in use.
	IfFree []string
	// Topic stores the schemas. Level is the default compatibility level.
	Topic, Level string
	// AllowOrigins and AllowMethods are the origins and HTTP methods that are allowed in CORS requests.
	AllowOrigins, AllowMethods []string
}

// registry reads --registry and the related settings.
func (b *builder) registry(c *Config) (r Registry, err error) {
	if r.On, r.Address, err = b.registryChoice(c); err != nil {
		return r, err
	}
	if r.On && len(c.Users()) == 0 && !b.forTests {
		b.refuseStart(b.checkRegistryVariables())
	}
	listen := b.own[ownRegistryListen]
	encrypted, _ := tlsOf(b.own) // checkTLS reports invalid TLS flags
	for _, given := range listen.values {
		address := withoutScheme(given)
		// Accept SCHEME://HOST:PORT, which is how other schema registries configure their listeners.
		if name, rest, named := strings.Cut(address, "://"); named {
			address = rest
			if strings.EqualFold(name, "https") && !encrypted.HTTP {
				if r.On {
					b.warn(listen.origin, "the schema registry doesn't listen on %.200s, because HTTP has no TLS. Pass --%s "+
						"or set %s=true", given, ownHTTPTLS, Environment(ownHTTPTLS))
				}
				continue
			}
		}
		if isOff(address) {
			continue
		}
		if err := checkAddress(address); err != nil {
			return r, listen.problem(ownRegistryListen, "%v; it must be HOST:PORT or off", err)
		}
		if r.On && r.Address == "" && !slices.Contains(r.IfFree, address) {
			r.IfFree = append(r.IfFree, address)
		}
	}
	topic := b.own[ownRegistryTopic]
	if r.Topic = topic.joined(); !isName(r.Topic, 249, "._-") || r.Topic == "." || r.Topic == ".." ||
		slices.Contains([]string{"__consumer_offsets", "__transaction_state", "__share_group_state"}, r.Topic) {
		return r, topic.problem(ownRegistryTopic, "%q cannot be the schemas topic: the name must consist of letters, "+
			"digits, '.', '_' and '-', and must not be that of an internal topic", r.Topic)
	}
	if r.AllowOrigins, r.AllowMethods, err = b.registryCORS(); err != nil {
		return r, err
	}
	r.Level, err = b.oneOf(ownRegistryCompatibility, "NONE", "BACKWARD", "BACKWARD_TRANSITIVE", "FORWARD",
		"FORWARD_TRANSITIVE", "FULL", "FULL_TRANSITIVE")
	return r, err
}

// registryAccessVariables are the variables with which Confluent's registry restricts its clients.
var registryAccessVariables = []string{"SCHEMA_REGISTRY_AUTHENTICATION_METHOD", "SCHEMA_REGISTRY_SSL_CLIENT_AUTH",
	"SCHEMA_REGISTRY_SSL_CLIENT_AUTHENTICATION"}

// checkRegistryVariables fails if they ask for authentication, for a registry that would have none. The container image
// applies the other variables of Confluent's registry, so users move them all to the broker.
func (b *builder) checkRegistryVariables() error {
	for _, name := range registryAccessVariables {
		value := strings.ToLower(unquote(trim(b.environ[name])))
		if !slices.Contains([]string{"", "none", "false", "requested"}, value) {
			return fmt.Errorf("environment %s is not supported, so anyone could use the schema registry. Pass --%s or "+
				"--%s off, or remove the variable", name, ownUser, ownRegistry)
		}
	}
	return nil
}

// registryCORS reads --registry-allow-origin and --registry-allow-methods.
func (b *builder) registryCORS() (origins, methods []string, err error) {
	list := func(text string) []string {
		return strings.FieldsFunc(text, func(r rune) bool { return r == ',' || r == ' ' })
	}
	given := b.own[ownRegistryAllowOrigin]
	for _, origin := range list(strings.Join(given.values, ",")) {
		origin = strings.TrimSuffix(origin, "/")
		if u, err := url.Parse(origin); origin != "*" && (err != nil || u.Host == "" || u.Scheme == "" || u.Path != "") {
			return nil, nil, given.problem(ownRegistryAllowOrigin, "%q is not an origin; it must be SCHEME://HOST[:PORT] or *",
				origin)
		}
		origins = append(origins, origin)
	}
	if len(origins) == 0 {
		return nil, nil, nil
	}
	given = b.own[ownRegistryAllowMethods]
	methods = list(strings.ToUpper(given.joined()))
	for _, method := range methods {
		if !slices.Contains(list("GET HEAD POST PUT DELETE OPTIONS PATCH"), method) {
			return nil, nil, given.problem(ownRegistryAllowMethods, "%q is not an HTTP method", method)
		}
	}
	return origins, methods, nil
}

// registryChoice reads --registry.
func (b *builder) registryChoice(c *Config) (on bool, address string, err error) {
	v, given := b.own[ownRegistry]
	choice := withoutScheme(v.joined())
	switch {
	case len(c.Listeners) == 0: // a dedicated controller
	case !given:
		on = c.Profile == ProfileDev && !c.NoHTTPUsers
		v.origin = Origin{Kind: FromProfile, Name: string(c.Profile)}
	case strings.EqualFold(choice, "on") || normalizeBool(choice) == "true":
		on = true
	case isOff(choice):
	default:
		if err := checkAddress(choice); err != nil {
			return false, "", v.problem(ownRegistry, "%v; it must be HOST:PORT, on or off", err)
		}
		on, address = true, choice
	}
	if address == "" {
		choice = map[bool]string{true: "on", false: "off"}[on]
	}
	b.own[ownRegistry] = ownValue{values: []string{choice}, origin: v.origin}
	return on, address, nil
}

// withoutScheme returns the HOST:PORT of a URL such as http://localhost:8081/.
func withoutScheme(url string) string {
	return strings.TrimSuffix(strings.TrimPrefix(url, "http://"), "/")
}

func isOff(choice string) bool {
	return strings.EqualFold(choice, "off") || normalizeBool(choice) == "false"
}

package main

import (
	"errors"
	"net"
	"path"
	"slices"
	"strings"

	"github.com/kbroker/kbroker/internal/cli/connection"
	"github.com/kbroker/kbroker/internal/config"
)

const (
	// controlURLVariable gets the URL of the HTTP listener.
	controlURLVariable = "KBROKER_URL"
	// firstBrokerVariable is the one of the bootstrapVariables that applications read as a single address.
	firstBrokerVariable = "KAFKA_BROKER"
)

var (
	// bootstrapVariables get the brokers' addresses. Spring Boot accepts two spellings, and an inherited one must not win.
	bootstrapVariables = []string{"KAFKA_BOOTSTRAP_SERVERS", "KAFKA_BOOTSTRAP_SERVER", "KAFKA_BROKERS",
		firstBrokerVariable, "BOOTSTRAP_SERVERS", "SPRING_KAFKA_BOOTSTRAP_SERVERS", "SPRING_KAFKA_BOOTSTRAPSERVERS",
		"SPRING_CLOUD_STREAM_KAFKA_BINDER_BROKERS", "RPK_BROKERS", "KBROKER_BOOTSTRAP", "KBROKER_BROKER"}
	// registryVariables get the URL of the schema registry.
	registryVariables = []string{"SCHEMA_REGISTRY_URL", "KAFKA_SCHEMA_REGISTRY_URL",
		"SPRING_KAFKA_PROPERTIES_SCHEMA_REGISTRY_URL", "MP_MESSAGING_CONNECTOR_SMALLRYE_KAFKA_SCHEMA_REGISTRY_URL",
		"KBROKER_REGISTRY_URL"}
	// addressPlaceholders lists what execAddresses.expand replaces.
	addressPlaceholders = []string{"{bootstrap}", "{host}", "{port}", "{registry}", "{url}", "{ca}"}
)

// variableTemplates is the value of --env: entries NAME=VALUE, where VALUE may contain placeholders.
type variableTemplates []string

func (v *variableTemplates) String() string { return strings.Join(*v, " ") }
func (v *variableTemplates) Type() string   { return "NAME[=VALUE]" }

func (v *variableTemplates) Set(s string) error {
	name, _, hasValue := strings.Cut(s, "=")
	if name == "" || strings.ContainsAny(name, ", \t") {
		return errors.New("must be NAME or NAME=VALUE. Repeat the flag for each variable")
	}
	if !hasValue {
		s += "={bootstrap}"
	}
	*v = append(*v, s)
	return nil
}

// variablePatterns is the value of --unset: names that may contain *.
type variablePatterns []string

func (v *variablePatterns) String() string { return strings.Join(*v, " ") }
func (v *variablePatterns) Type() string   { return "NAME" }

func (v *variablePatterns) Set(pattern string) error {
	all := execAddresses{registry: "on"}.variables()
	if !slices.ContainsFunc(all, variablePatterns{pattern}.match) {
		return errors.New("it matches none of the variables that exec sets. Repeat the flag for each name")
	}
	*v = append(*v, pattern)
	return nil
}

// match reports whether a pattern matches the name of an entry NAME=VALUE.
func (v variablePatterns) match(entry string) bool {
	return slices.ContainsFunc(v, func(pattern string) bool {
		matches, _ := path.Match(pattern, variableName(entry)) // a malformed pattern matches nothing
		return matches
	})
}

func variableName(entry string) string {
	name, _, _ := strings.Cut(entry, "=")
	return name
}

// environment returns the command's environment, given the inherited one and the variables that lead to the broker. All
// entries are NAME=VALUE, and a later one overrides an earlier one.
func (o execOptions) environment(inherited, addresses []string, at execAddresses) []string {
	// These would send kbroker's commands to another broker.
	removed := []string{config.Environment("http"), connection.ClientConfigVariable}

	// The inherited value of a variable that is left unset may be the address of a real cluster, so it goes too.
	for _, entry := range addresses {
		if o.unset.match(entry) {
			removed = append(removed, variableName(entry))
		}
	}
	if o.scenario.Name != "" {
		removed = append(removed, scenarioVariable) // a test package would replace the run's scenario with that one
	}
	entries := slices.DeleteFunc(slices.Concat(inherited, addresses), func(entry string) bool {
		return slices.Contains(removed, variableName(entry))
	})

	// A test package resets the broker, which discards the warnings, so it must check them itself after each test.
	if o.failOnWarnings {
		entries = append(entries, failOnWarningsVariable+"=true")
	}
	for _, template := range o.variables {
		entries = append(entries, at.expand(template))
	}
	return entries
}

// execAddresses describes how the command of exec reaches its brokers. bootstrap lists all of them, separated by
// commas. registry and caFile may be empty.
type execAddresses struct{ bootstrap, registry, url, caFile string }

// execAddresses returns the addresses for the command, given those that the brokers listen on.
func (s *testSetup) execAddresses(kafka []string, http net.Addr, registryURL string) execAddresses {
	var brokers []string
	for _, address := range kafka {
		if hostOf(s.cfg) == "localhost" {
			address = net.JoinHostPort("localhost", portOf(address))
		}
		brokers = append(brokers, dialable(address))
	}

	at := execAddresses{bootstrap: strings.Join(brokers, ","), registry: registryURL,
		url: newTestBrokerInfo(s.cfg, kafka[0], http.String()).URL}
	if security := s.security.ForClients(s.cfg); security != nil {
		at.caFile = security.CAFile
	}
	return at
}

// addresses implements execBrokers.
func (b *testBroker) addresses() execAddresses {
	return b.execAddresses(b.Addrs()[:1], b.HTTPAddr(), b.RegistryURL())
}

// firstBroker returns the HOST:PORT of the first broker.
func (at execAddresses) firstBroker() string {
	first, _, _ := strings.Cut(at.bootstrap, ",")
	return first
}

// variables returns the variables that lead to the broker, as NAME=VALUE.
func (at execAddresses) variables() []string {
	entries := []string{controlURLVariable + "=" + at.url, execURLVariable + "=" + at.url}
	for _, name := range bootstrapVariables {
		value := at.bootstrap
		if name == firstBrokerVariable {
			value = at.firstBroker()
		}
		entries = append(entries, name+"="+value)
	}
	entries = append(entries, springBootstrapVariables(at.bootstrap)...)

	if at.registry != "" {
		for _, name := range registryVariables {
			entries = append(entries, name+"="+at.registry)
		}
		entries = append(entries, springRegistryVariables(at.registry)...)
	}
	return entries
}

// expand replaces the placeholders in an entry of --env.
func (at execAddresses) expand(template string) string {
	host, port, _ := net.SplitHostPort(at.firstBroker())
	return strings.NewReplacer("{bootstrap}", at.bootstrap, "{host}", host, "{port}", port, "{registry}", at.registry,
		"{url}", at.url, "{ca}", at.caFile).Replace(template)
}

package main

import (
	"errors"
	"net"
	"strings"
)

var (
	// bootstrapVariables get the broker's address. Spring Boot accepts two spellings, and an inherited one must not win.
	bootstrapVariables = []string{"KAFKA_BOOTSTRAP_SERVERS", "KAFKA_BOOTSTRAP_SERVER", "KAFKA_BROKERS", "KAFKA_BROKER",
		"BOOTSTRAP_SERVERS", "SPRING_KAFKA_BOOTSTRAP_SERVERS", "SPRING_KAFKA_BOOTSTRAPSERVERS",
		"SPRING_CLOUD_STREAM_KAFKA_BINDER_BROKERS", "RPK_BROKERS", "KBROKER_BOOTSTRAP", "KBROKER_BROKER"}
	// registryVariables get the URL of the schema registry.
	registryVariables = []string{"SCHEMA_REGISTRY_URL", "KAFKA_SCHEMA_REGISTRY_URL",
		"SPRING_KAFKA_PROPERTIES_SCHEMA_REGISTRY_URL", "MP_MESSAGING_CONNECTOR_SMALLRYE_KAFKA_SCHEMA_REGISTRY_URL",
		"KBROKER_REGISTRY_URL"}
	// addressPlaceholders lists what execAddresses.environment replaces.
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

// execAddresses describes how the command of exec reaches the broker. registry and caFile may be empty.
type execAddresses struct{ bootstrap, registry, url, caFile string }

func addressesOf(b *testBroker) execAddresses {
	info := b.info()
	at := execAddresses{bootstrap: info.Bootstrap, registry: b.RegistryURL(), url: info.URL}
	if hostOf(b.cfg) == "localhost" {
		_, port, _ := net.SplitHostPort(at.bootstrap)
		at.bootstrap = net.JoinHostPort("localhost", port)
	}
	if info.Security != nil {
		at.caFile = info.Security.CAFile
	}
	return at
}

// environment returns the variables to set, as NAME=VALUE. A later entry overrides an earlier one.
func (at execAddresses) environment(more variableTemplates) []string {
	entries := []string{"KBROKER_URL=" + at.url}
	for _, name := range bootstrapVariables {
		entries = append(entries, name+"="+at.bootstrap)
	}
	if at.registry != "" {
		for _, name := range registryVariables {
			entries = append(entries, name+"="+at.registry)
		}
	}
	host, port, _ := net.SplitHostPort(at.bootstrap)
	values := strings.NewReplacer("{bootstrap}", at.bootstrap, "{host}", host, "{port}", port, "{registry}", at.registry,
		"{url}", at.url, "{ca}", at.caFile)
	for _, template := range more {
		entries = append(entries, values.Replace(template))
	}
	return entries
}

package main

import (
	"fmt"
	"slices"
	"strings"
)

// springClients lists the kinds of client for which Spring Boot has properties that beat the common ones. Its admin
// client has no bootstrap-servers.
var springClients = []string{"producer", "consumer", "streams"}

// springBootstrapVariables overrides the properties with which an application sends some of its clients elsewhere.
func springBootstrapVariables(bootstrap string) []string {
	const common = "spring.kafka.bootstrap-servers"
	var entries []string
	for _, property := range []string{"spring.kafka.properties.bootstrap.servers",
		"spring.kafka.admin.properties.bootstrap.servers", "spring.cloud.stream.kafka.streams.binder.brokers"} {
		entries = append(entries, springReference(property, common, bootstrap)...)
	}
	for _, client := range springClients {
		ofClient := "spring.kafka." + client + ".bootstrap-servers"
		entries = append(entries, springReference(ofClient, common, bootstrap)...)
		entries = append(entries,
			springReference("spring.kafka."+client+".properties.bootstrap.servers", ofClient, bootstrap)...)
	}
	return entries
}

func springRegistryVariables(url string) (entries []string) {
	for _, client := range springClients {
		entries = append(entries, springReference("spring.kafka."+client+".properties.schema.registry.url",
			"spring.kafka.properties.schema.registry.url", url)...)
	}
	return entries
}

// springReference returns the variables that set a Spring property to a more general one, in each of its spellings.
// With a reference instead of the address, all clients follow a test that sets the general property to its own broker.
func springReference(property, general, fallback string) (entries []string) {
	name := strings.ToUpper(strings.ReplaceAll(property, ".", "_"))
	spellings := slices.Compact([]string{strings.ReplaceAll(name, "-", "_"), strings.ReplaceAll(name, "-", "")})
	for _, spelling := range spellings {
		entries = append(entries, fmt.Sprintf("%s=${%s:%s}", spelling, general, fallback))
	}
	return entries
}

package config

import (
	"fmt"
	"slices"
	"strings"
)

// Kafka ignores properties that it doesn't know, so real files are full of them: typos, and settings of clients,
// plugins and old versions. In sources written for Kafka (a server.properties, KAFKA_ variables, --override) they are
// ignored with a warning. In sources written for kbroker (--set, a YAML file) they are errors.

// formerProperties lists properties that Kafka has removed, and that are still copied from test to test. They cause a
// warning in every source.
var formerProperties = []string{"port", "host.name", "advertised.port", "advertised.host.name",
	"controlled.shutdown.max.retries", "controlled.shutdown.retry.backoff.ms", "log.cleanup.interval.mins",
	"quota.consumer.default", "quota.producer.default", "replica.lag.max.messages"}

// addFromKafka adds a property that was written for Kafka.
func (b *builder) addFromKafka(s Setting) {
	k, ok := Lookup(Broker, s.Name)
	dynamicOnly := ok && k.DynamicOnly
	unknown := !ok && !isIgnoredProperty(s.Name)
	if dynamicOnly || unknown {
		b.unknownProperties = append(b.unknownProperties, s)
		return
	}
	if ok && isOnlyForClients(k, s) {
		b.warn(s.Origin, "ignoring %s=%.100s, which is valid only for clients", s.Name, s.Value)
		return
	}
	// An empty controller.quorum.voters counts as not set. Kafka allows it if bootstrap servers are used instead.
	if s.Name == quorumVoters && trim(s.Value) == "" {
		delete(b.kafka, s.Name)
		return
	}
	if ok && k.Type == TypeList && s.Name != "listeners" && s.Name != "advertised.listeners" {
		list := SplitList(s.Value)
		if once := k.distinct(list); len(once) < len(list) {
			b.warn(s.Origin, "%s contains a duplicate entry, which is ignored", s.Name)
			s.Value = strings.Join(once, ",")
		}
	}
	b.add(s)
}

// warnUnknownProperties warns about each property that Kafka ignores.
func (b *builder) warnUnknownProperties() {
	for _, s := range b.unknownProperties[:min(len(b.unknownProperties), maxWarnings+1)] {
		switch k, ok := Lookup(Broker, s.Name); {
		case s.Origin.Kind == FromEnvironment && b.provided[s.Origin.Name]:
			// No warning: a config provider has read this variable, so it wasn't meant as a property.
		case ok && k.DynamicOnly:
			b.warn(s.Origin, "%s is ignored at startup. Set it on a running broker with kafka-configs", s.Name)
		case s.Origin.Kind == FromFile && !looksLikeName(s.Name):
			b.warn(s.Origin, "ignoring a line that is not a property. Is a backslash missing at the end of the previous line?")
		default:
			b.warn(s.Origin, "ignoring unknown broker property %.200q%s", s.Name, hintFor(s))
		}
	}
}

// maxWord is the maximum length of a property name without dots that may be shown in a warning. A longer name may
// really be a line of a multi-line private key, which must not be logged.
const maxWord = 40

// looksLikeName reports whether the start of a line is safe to show as a property name.
func looksLikeName(s string) bool {
	return isName(s, len(s), "._-") && (strings.Contains(s, ".") || len(s) <= maxWord)
}

// checkPropertiesFile rejects a properties file that can't have been written for a Kafka broker. A file is rejected if
// it contains kbroker's own settings. It is also rejected if it contains no broker property and alone is true, which
// means that no other source has set a property so far.
func checkPropertiesFile(lines []Setting, alone bool) error {
	for _, s := range lines {
		// Reject only hyphenated flag names and "tls". Flag names such as "topic" and "user" are common words, which other
		// programs also use as keys in their properties files.
		if isOwn(s.Name) && (strings.Contains(s.Name, "-") || s.Name == ownTLS) {
			return fmt.Errorf("%s: %s is a kbroker flag, but a properties file can contain only Kafka properties. "+
				"Set it as %s, as --%s, or in a YAML file", s.Origin.place(), s.Name, Environment(s.Name), s.Name)
		}
	}
	if alone && len(lines) > 0 && !slices.ContainsFunc(lines, func(s Setting) bool { return isKnownProperty(s.Name) }) {
		return unknownProperty(lines[0])
	}
	return nil
}

func isOwn(name string) bool {
	return slices.ContainsFunc(ownSettings, func(o ownSetting) bool { return o.name == name })
}

// brokerEquivalents maps settings of clients, of tools and of old brokers to the broker's property for the same
// purpose.
var brokerEquivalents = map[string]string{
	"advertised.host": "advertised.listeners", "advertised.host.name": "advertised.listeners",
	"advertised.hostname": "advertised.listeners", "advertised.port": "advertised.listeners",
	"host.name": "listeners", "port": "listeners", "security.protocol": "listener.security.protocol.map",
	"sasl.mechanism": "sasl.enabled.mechanisms", "sasl.mechanisms": "sasl.enabled.mechanisms",
	"max.request.size": "message.max.bytes", "fetch.message.max.bytes": "fetch.max.bytes",
	"max.partition.fetch.bytes": "fetch.max.bytes", "replication.factor": "default.replication.factor",
	"partitions": "num.partitions", "auto.create.topics": "auto.create.topics.enable",
	"allow.auto.create.topics":  "auto.create.topics.enable",
	"log.cleanup.interval.mins": "log.retention.check.interval.ms",
}

// suggestProperty returns the broker's property that an unknown name probably means; "" if there is none.
func suggestProperty(name string) string {
	if strings.HasPrefix(name, "KAFKA_") { // an environment variable's name used in a file
		name = propertyOfVariable(name)
	}
	name = strings.ToLower(name)
	if k, ok := Lookup(Topic, name); ok && len(k.Synonyms) > 0 && !isKnownProperty(name) {
		return k.Synonyms[0]
	}
	if suggestion, ok := brokerEquivalents[name]; ok {
		return suggestion
	}
	name = strings.NewReplacer("_", ".", "-", ".").Replace(strings.TrimPrefix(name, "kafka."))
	return nearest(name, min(hintTypos, len(name)/4))
}

// hintFor suggests what was meant, in the syntax of the setting's source; "" if nothing is similar.
func hintFor(s Setting) string {
	suggestion := suggestProperty(s.Name)
	switch {
	case suggestion != "" && s.Origin.Kind == FromEnvironment:
		prefix := "KAFKA_"
		if strings.HasPrefix(s.Origin.Name, bitnamiPrefix) {
			prefix = bitnamiPrefix
		}
		return "; did you mean " + prefix + strings.ToUpper(strings.ReplaceAll(suggestion, ".", "_")) + "?"
	case suggestion != "":
		return "; did you mean " + suggestion + "?"
	case isOwn(strings.ReplaceAll(s.Name, ".", "-")):
		return "; did you mean the variable " + Environment(strings.ReplaceAll(s.Name, ".", "-")) + "?"
	}
	return ""
}

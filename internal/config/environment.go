package config

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/kbroker/kbroker/internal/base/mapkeys"
	"github.com/kbroker/kbroker/internal/base/text"
)

// clusterIDs lists the environment variables that can hold the cluster ID.
var clusterIDs = []string{"CLUSTER_ID", "KAFKA_CLUSTER_ID", "KAFKA_KRAFT_CLUSTER_ID"}

// containerOnly holds the variables that Kafka's container images use for their startup scripts and for the JVM. They
// aren't Kafka properties.
var containerOnly = map[string]bool{
	"KAFKA_HOME": true, "KAFKA_VERSION": true, "KAFKA_JMX_PORT": true, "KAFKA_JMX_HOSTNAME": true,
	"KAFKA_LOG4J_ROOT_LOGLEVEL": true, "KAFKA_LOG4J_LOGGERS": true, "KAFKA_TOOLS_LOG4J_LOGLEVEL": true,
	"KAFKA_DEBUG": true, "KAFKA_CLASSPATH": true,
	"KAFKA_SSL_KEYSTORE_FILENAME": true, "KAFKA_SSL_KEYSTORE_CREDENTIALS": true, "KAFKA_SSL_KEY_CREDENTIALS": true,
	"KAFKA_SSL_TRUSTSTORE_FILENAME": true, "KAFKA_SSL_TRUSTSTORE_CREDENTIALS": true,
	createTopics: true, "KAFKA_CREATE_TOPICS_SEPARATOR": true,
	// Variables of Debezium's image.
	"KAFKA_BROKER": true, "KAFKA_DATA": true,
	// Variables of Bitnami's image.
	"KAFKA_ENABLE_KRAFT": true, "KAFKA_CLIENT_LISTENER_NAME": true, "KAFKA_CLIENT_SASL_MECHANISM": true,
	"KAFKA_CONTROLLER_USER": true, "KAFKA_CONTROLLER_PASSWORD": true, "KAFKA_CERTIFICATE_PASSWORD": true,
	"KAFKA_TLS_TYPE": true, "KAFKA_TLS_TRUSTSTORE_FILE": true, "KAFKA_SKIP_KRAFT_STORAGE_INIT": true,
	initialControllersVariable: true,
}

// isScriptVariable reports whether a variable is meant for an image's scripts or for Java, and is therefore not a
// property.
func isScriptVariable(name string) bool {
	isClientAuth := strings.HasPrefix(name, "KAFKA_TLS_") && strings.HasSuffix(name, "_CLIENT_AUTH")
	return containerOnly[name] || isBitnamiCredential(name) || slices.Contains(javaOptions, name) || isClientAuth
}

// kubernetesLink reports whether a variable is a service link, such as KAFKA_SERVICE_HOST. Kubernetes sets these
// variables for every Service, so a Service named kafka or kbroker-http produces variables that look like settings.
// name is the part of the variable's name after KAFKA_ or KBROKER_.
func kubernetesLink(name, value string) bool {
	if strings.HasPrefix(name, "SERVICE_") {
		return true
	}
	if (name == "PORT" || strings.HasPrefix(name, "PORT_")) && !isNumber(value) {
		return true
	}
	if _, port, found := strings.Cut("_"+name, "_PORT_"); found { // as in HTTP_PORT_9644_TCP_ADDR
		if number, _, more := strings.Cut(port, "_"); more && isNumber(number) {
			return true
		}
	}
	if strings.HasSuffix(name, "_SERVICE_HOST") || strings.Contains(name, "_SERVICE_PORT") {
		return true
	}
	isURL := strings.HasPrefix(value, "tcp://") || strings.HasPrefix(value, "udp://")
	return strings.HasSuffix(name, "_PORT") && isURL
}

func isNumber(s string) bool { return s != "" && strings.Trim(s, "0123456789") == "" }

// propertyOfVariable returns the property that a variable KAFKA_X represents. As in Kafka's container images, _ means a
// dot, __ an underscore and ___ a hyphen.
func propertyOfVariable(name string) string {
	property := strings.ToLower(strings.TrimPrefix(strings.TrimPrefix(name, "KAFKA_"), "CFG_"))
	property = strings.NewReplacer("___", "-", "__", "_", "_", ".").Replace(property)
	// Bitnami's image keeps the underscore in the listener names SASL_SSL and SASL_PLAINTEXT.
	if strings.HasPrefix(name, bitnamiPrefix+"LISTENER_NAME_SASL_") {
		return strings.NewReplacer("name.sasl.ssl.", "name.sasl_ssl.", "name.sasl.plaintext.", "name.sasl_plaintext.").
			Replace(property)
	}
	return property
}

// readEnvironment reads Kafka properties and the cluster ID from the environment. KAFKA_ variables that aren't
// properties are not errors: Kafka ignores them, and they may be meant for other programs.
func (b *builder) readEnvironment(environ map[string]string) error {
	for _, name := range mapkeys.Sorted(environ) {
		value := unquote(environ[name]) // docker run --env-file does not strip quotes
		origin := Origin{Kind: FromEnvironment, Name: name}
		if slices.Contains(clusterIDs, name) {
			if id := strings.TrimSpace(value); id != "" {
				b.clusterID = ownValue{values: []string{id}, origin: origin}
			}
			continue
		}
		if own, found := strings.CutPrefix(name, "KBROKER_"); found && !kubernetesLink(own, value) {
			hint, err := unknownVariable(name, own)
			if err != nil {
				return err
			}
			if hint != "" {
				b.unknown = append(b.unknown, hint)
			}
			continue
		}
		if rest, kafka := strings.CutPrefix(name, "KAFKA_"); !kafka || isScriptVariable(name) || kubernetesLink(rest, value) {
			continue
		}
		property := propertyOfVariable(name)
		b.addFromKafka(Setting{Name: property, Value: valueOfVariable(property, value), Origin: origin})
	}
	return nil
}

// continuation matches a backslash at the end of a line, with the next line's indentation.
var continuation = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`\\[ \t]*\r?\n[ \t]*`) })

// valueOfVariable returns a property's value. Kafka's images write variables into a properties file, where a backslash
// continues a line or escapes the next character. valueOfVariable therefore joins continued lines in all values. It
// keeps other backslashes, as in C:\data. The exception is a JAAS config or principal mapping rule that was evidently
// escaped for a properties file: such a value is unescaped.
func valueOfVariable(property, value string) string {
	if !strings.Contains(value, `\`) {
		return value
	}
	joined := continuation().ReplaceAllString(value, "")
	escaped := false
	switch _, base := SplitListenerName(property); base {
	case "sasl.jaas.config": // YAML's folded style (>) turns a line continuation into " \ "
		escaped = joined != value || strings.Contains(value, `=\"`) || strings.Contains(value, ` \ `)
	case "ssl.principal.mapping.rules":
		escaped = strings.Contains(value, `\\`)
	}
	if !escaped {
		return joined
	}
	pairs, err := text.ParseProperties("value=" + strings.NewReplacer("\r", `\r`, "\n", `\n`).Replace(joined))
	if err != nil {
		return joined // Kafka would reject this escape, so the backslashes are literal
	}
	return pairs[0].Value
}

// maxTypos is the maximum edit distance at which an unknown environment variable counts as a misspelled setting.
const maxTypos = 2

// clientVariables are read by kbroker's client commands and test packages, which often share a shell with the broker.
var clientVariables = []string{"KBROKER_BIN", "KBROKER_BOOTSTRAP", "KBROKER_BROKER", "KBROKER_CLIENT_CONFIG",
	"KBROKER_EXEC_RUN", "KBROKER_EXEC_URL", "KBROKER_FAIL_ON_WARNINGS", "KBROKER_REGISTRY_URL", "KBROKER_SCENARIO",
	"KBROKER_URL"}

// unknownVariable checks a KBROKER_ variable. It returns "" if the variable is a valid setting. Otherwise it returns
// the variable's name, followed by the setting that was probably meant, if there is one. It also returns an error if
// the name looks like a misspelled setting. Other unknown variables are not errors, because they may be meant for
// another program.
func unknownVariable(name, own string) (hint string, err error) {
	if slices.Contains(clientVariables, name) {
		return "", nil
	}
	for _, o := range ownSettings {
		switch d := editDistance(name, Environment(o.name), maxTypos+1); {
		case d == 0:
			return "", nil
		case d <= maxTypos && len(o.name) > 2*maxTypos && err == nil:
			err = fmt.Errorf("environment %s: unknown setting; did you mean %s?", name, Environment(o.name))
		}
	}
	if o, found := suggestSetting(own); found {
		name += " (did you mean " + Environment(o.name) + "?)"
	}
	return name, err
}

// isKnownProperty reports whether a property belongs to this or an earlier version of Kafka, or to a plugin or a
// listener.
func isKnownProperty(name string) bool {
	_, ok := Lookup(Broker, name)
	return ok || isIgnoredProperty(name)
}

// removedProperties holds properties of Kafka 3 that Kafka 4 no longer has.
var removedProperties = map[string]bool{
	"auto.include.jmx.reporter": true, "broker.id.generation.enable": true, "reserved.broker.max.id": true,
	"control.plane.listener.name":     true,
	"controller.quorum.static.voters": true, "delegation.token.master.key": true, "eligible.leader.replicas.enable": true,
	"group.coordinator.new.enable": true, "inter.broker.protocol.version": true,
	"leader.imbalance.per.broker.percentage": true,
	"log.message.downconversion.enable":      true, "log.message.format.version": true,
	"log.message.timestamp.difference.max.ms": true,
	"metadata.log.dir.failure.timeout.ms":     true, "offsets.commit.required.acks": true,
	"password.encoder.cipher.algorithm": true,
	"password.encoder.iterations":       true, "password.encoder.key.length": true,
	"password.encoder.keyfactory.algorithm": true,
	"password.encoder.old.secret":           true, "password.encoder.secret": true,
	"group.share.enable": true, "share.coordinator.cold.partition.snapshot.interval.ms": true,
	"log.initial.task.delay.ms": true,
	"log.dir.scan.interval.ms":  true, "sasl.oauthbearer.header.urlencode": true,
}

// foreignPrefixes holds the prefixes of properties of plugins and other products.
var foreignPrefixes = []string{"listener.name.", "zookeeper.", "confluent.", "rsm.config.", "rlmm.config.",
	"metrics.context.", "config.providers.", "client.quota.callback.static."}

// isIgnoredProperty reports whether a property is accepted and ignored although it is not in the table.
func isIgnoredProperty(name string) bool {
	return removedProperties[name] || slices.ContainsFunc(foreignPrefixes,
		func(prefix string) bool { return strings.HasPrefix(name, prefix) })
}

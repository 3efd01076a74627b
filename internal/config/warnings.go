package config

import (
	"fmt"
	"slices"
	"strings"
)

// Warning says that a setting doesn't do what it seems to. The broker starts all the same, as Kafka would.
type Warning struct {
	// Place is where the setting was made: a variable, a flag, or a file with its line.
	Place string
	// Text says what happens instead, and what was probably meant. It has no secret.
	Text string
}

func (w Warning) String() string { return w.Place + ": " + w.Text }

// maxWarnings bounds how many warnings are kept. A last one says that there are more.
const maxWarnings = 200

// warn adds a warning. The arguments of format must not be secret.
func (b *builder) warn(at Origin, format string, args ...any) {
	switch n := len(b.warnings); {
	case n < maxWarnings:
		b.warnings = append(b.warnings, Warning{at.place(), fmt.Sprintf(format, args...)})
	case n == maxWarnings:
		b.warnings = append(b.warnings, Warning{at.place(), "from here on, further warnings are left out"})
	}
}

// warnOfIneffective warns of valid settings that people rely on and that have no effect here.
func (b *builder) warnOfIneffective(c *Config) {
	if s, set := b.get("zookeeper.connect"); set && c.Cluster == nil {
		b.warn(s.Origin, "there is no ZooKeeper, so this broker is alone: several form a cluster with %s or --%s",
			quorumVoters, ownJoin)
	}
	for _, name := range sortedKeys(b.kafka) {
		s := b.kafka[name]
		listener, base := SplitListenerName(name)
		if listener != "" && len(c.Listeners) > 0 && !b.hasListener(c, listener) {
			b.warn(s.Origin, "there is no listener %.100s, so %.200s is ignored%s", strings.ToUpper(listener), name,
				underscoreHint(s, c.Listeners))
		} else if class := trim(s.Value); slices.Contains(pluginSettings, base) && class != "" &&
			!strings.HasPrefix(class, "org.apache.kafka.") {
			b.warn(s.Origin, "Java classes can't be loaded, so %s has no effect", name)
		}
	}
}

// pluginSettings name Java classes that decide who a client is, or how much it may take.
var pluginSettings = []string{"client.quota.callback.class", "principal.builder.class",
	"sasl.oauthbearer.jwt.validator.class", "sasl.server.callback.handler.class"}

// hasListener reports whether clients or controllers have a listener of this name, or the protocol map knows one.
func (b *builder) hasListener(c *Config, name string) bool {
	name = strings.ToUpper(name)
	_, mapped := b.get("listener.security.protocol.map")
	protocols, _ := b.protocols() // checked when the listeners were made
	_, inMap := protocols[name]
	return mapped && inMap || slices.Contains(b.upper("controller.listener.names"), name) ||
		slices.ContainsFunc(c.Listeners, func(l Listener) bool { return l.Name == name })
}

// underscoreHint suggests a variable's name in which the underscores of the listener's name are doubled. Single ones
// have become dots.
func underscoreHint(s Setting, listeners []Listener) string {
	for _, l := range listeners {
		if typed := "LISTENER_NAME_" + l.Name + "_"; s.Origin.Kind == FromEnvironment &&
			strings.Contains(s.Origin.Name, typed) {
			meant := "LISTENER_NAME_" + strings.ReplaceAll(l.Name, "_", "__") + "_"
			return "; did you mean " + strings.Replace(s.Origin.Name, typed, meant, 1) + "?"
		}
	}
	return ""
}

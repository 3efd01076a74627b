package config

import (
	"fmt"
	"net"
	"slices"
	"strings"

	"github.com/kbroker/kbroker/internal/base/mapkeys"
)

// Warning reports a setting that doesn't have the effect that a user would expect. The broker starts anyway, as Kafka
// would.
type Warning struct {
	// Place is the setting's source: a variable, a flag, or a file with its line.
	Place string
	// Text describes what happens instead, and what was probably meant. It contains no secrets.
	Text string
}

func (w Warning) String() string { return w.Place + ": " + w.Text }

// maxWarnings limits the number of warnings. A final warning reports that the rest were omitted.
const maxWarnings = 200

// warn adds a warning. The arguments of format must not be secret.
func (b *builder) warn(at Origin, format string, args ...any) {
	switch n := len(b.warnings); {
	case n < maxWarnings:
		b.warnings = append(b.warnings, Warning{at.place(), fmt.Sprintf(format, args...)})
	case n == maxWarnings:
		b.warnings = append(b.warnings, Warning{at.place(), "further warnings are omitted"})
	}
}

// warnOfIneffective warns about valid settings that users rely on but that have no effect in kbroker.
func (b *builder) warnOfIneffective(c *Config) {
	b.warnOfUnreachable(c.Listeners)
	for _, name := range mapkeys.Sorted(b.kafka) {
		s := b.kafka[name]
		listener, base := SplitListenerName(name)
		if listener != "" && len(c.Listeners) > 0 && !b.hasListener(c, listener) {
			b.warn(s.Origin, "there is no listener %.100s, so %.200s is ignored%s", strings.ToUpper(listener), name,
				underscoreHint(s, c.Listeners))
		} else if slices.Contains(pluginSettings, base) && IsCustomClass(s.Value) {
			b.warn(s.Origin, "Java classes can't be loaded, so %s has no effect", name)
		}
	}
}

// warnOfUnreachable warns if advertised.listeners names another host, but the broker has its default listener. Kafka's
// default listens on all interfaces, and kbroker's only on loopback.
func (b *builder) warnOfUnreachable(listeners []Listener) {
	advertised, set := b.get("advertised.listeners")
	if !set || advertised.Origin != b.advertiseFrom || b.listenFrom.Kind != FromDefault {
		return
	}
	for _, l := range listeners {
		if l.AdvertisedHost != "" && !IsLoopback(l.AdvertisedHost) {
			_, port, _ := net.SplitHostPort(l.Addresses[0])
			b.warn(advertised.Origin, "%s is advertised, but the broker listens only on localhost, because listeners is not "+
				"set. To accept remote clients, set listeners=%s://:%s", l.advertised(), l.Name, port)
		}
	}
}

// pluginSettings lists the settings for Java plug-ins that determine a client's identity or quota.
var pluginSettings = []string{"client.quota.callback.class", "principal.builder.class",
	"sasl.oauthbearer.jwt.validator.class", "sasl.server.callback.handler.class"}

// IsCustomClass reports whether a setting's value names a Java class that is not part of Kafka.
func IsCustomClass(value string) bool {
	class := trim(value)
	return class != "" && !strings.HasPrefix(class, "org.apache.kafka.")
}

// hasListener reports whether a client or controller listener has this name, or listener.security.protocol.map lists
// it.
func (b *builder) hasListener(c *Config, name string) bool {
	name = strings.ToUpper(name)
	_, mapped := b.get("listener.security.protocol.map")
	protocols, _ := b.protocols() // validated when the listeners were resolved
	_, inMap := protocols[name]
	if mapped && inMap {
		return true
	}
	return slices.Contains(b.upper("controller.listener.names"), name) ||
		slices.ContainsFunc(c.Listeners, func(l Listener) bool { return l.Name == name })
}

// underscoreHint suggests a variable name in which the underscores of the listener name are doubled, because single
// underscores are converted to dots.
func underscoreHint(s Setting, listeners []Listener) string {
	for _, l := range listeners {
		if typed := "LISTENER_NAME_" + l.Name + "_"; s.Origin.Kind == FromEnvironment &&
			strings.Contains(s.Origin.Name, typed) {
			suggestion := "LISTENER_NAME_" + strings.ReplaceAll(l.Name, "_", "__") + "_"
			return "; did you mean " + strings.Replace(s.Origin.Name, typed, suggestion, 1) + "?"
		}
	}
	return ""
}

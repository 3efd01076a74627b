package config

import (
	"slices"
	"strings"
)

// listenerPrefix is the prefix of the names of settings for a single listener: listener.name.LISTENER.SETTING, with the
// listener in lower case.
const listenerPrefix = "listener.name."

// mechanismKeys are the listener settings that can be set per SASL mechanism, as
// listener.name.LISTENER.MECHANISM.SETTING.
var mechanismKeys = []string{
	"sasl.jaas.config", "sasl.login.callback.handler.class", "sasl.login.class", "sasl.server.callback.handler.class",
	"connections.max.reauth.ms",
}

// oauthPrefix is the prefix of OAUTHBEARER's own settings. Kafka reads each of them with the mechanism's name first, as
// listener.name.LISTENER.oauthbearer.SETTING.
const oauthPrefix = "sasl.oauthbearer."

// effectiveListenerKeys lists the settings that have an effect per listener, in addition to the supported TLS and SASL
// settings.
var effectiveListenerKeys = []string{
	"connections.max.reauth.ms", "max.connection.creation.rate", "max.connections", "sasl.jaas.config",
}

// SplitListenerName splits the name of a listener's setting. For other names, listener is empty and base is the name.
func SplitListenerName(name string) (listener, base string) {
	rest, ok := strings.CutPrefix(name, listenerPrefix)
	if !ok {
		return "", name
	}
	listener, base, ok = strings.Cut(rest, ".")
	if !ok || listener == "" || base == "" {
		return "", name
	}
	if setting := strings.TrimPrefix(base, "oauthbearer."); strings.HasPrefix(setting, oauthPrefix) {
		return listener, setting
	}
	for _, k := range mechanismKeys {
		if strings.HasSuffix(base, "."+k) {
			return listener, k
		}
	}
	return listener, base
}

// ListenerName returns the name of a listener's setting.
func ListenerName(listener, base string) string {
	return listenerPrefix + strings.ToLower(listener) + "." + base
}

// LookupBroker returns a broker's setting by its name, including listener-prefixed settings. A listener without its own
// value uses the broker-wide value.
func LookupBroker(name string) (*Key, bool) {
	if k, ok := Lookup(Broker, name); ok {
		return k, true
	}
	listener, base := SplitListenerName(name)
	if listener == "" {
		return nil, false
	}
	k, ok := Lookup(Broker, base)
	if !ok {
		return nil, false
	}
	own := *k
	own.Name, own.Hidden, own.Synonyms = name, true, []string{name, base}
	own.UpdateMode = ReadOnly // Kafka reports these as read-only, although some are dynamic
	isSecurity := strings.HasPrefix(base, "ssl.") || strings.HasPrefix(base, "sasl.")
	own.Effect = slices.Contains(effectiveListenerKeys, base) || (isSecurity && k.Effect)
	return &own, true
}

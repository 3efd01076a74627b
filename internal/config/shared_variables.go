package config

import (
	"strings"

	"github.com/kbroker/kbroker/internal/base/mapkeys"
)

// sharedProperty is a broker property whose name clients use too. An application's variable for it reaches the broker
// through the shell or a common env_file.
type sharedProperty struct {
	// clientValid describes the values that a client accepts, if the broker doesn't accept all of them.
	clientValid string
	// effect is what the property does to the broker.
	effect string
}

// sharedProperties are those of the Java client and librdkafka that have an effect on kbroker. Security properties are
// omitted on purpose: a broker must not start with less protection than was configured.
var sharedProperties = map[string]sharedProperty{
	"compression.type": {"[none, gzip, snappy, lz4, zstd]",
		"the broker stores all records with this codec, so every consumer must support it"},
	"compression.gzip.level":  {"[-1,...,9]", "the broker uses this level when it recompresses records"},
	"compression.lz4.level":   {"[-1,...,17]", "the broker uses this level when it recompresses records"},
	"compression.zstd.level":  {effect: "the broker uses this level when it recompresses records"},
	"connections.max.idle.ms": {effect: "the broker closes every connection that is idle for this long"},
	"fetch.max.bytes":         {"[0,...]", "the broker limits the fetch responses of all consumers to this size"},
	"message.max.bytes":       {effect: "the broker rejects larger record batches from all producers"},
}

// SharedVariable is an environment variable that configures the broker, but may have been meant for a client.
type SharedVariable struct{ Name, Value, Effect string }

// sharedWithClients returns the entry of a setting that may be a client's. Bitnami's prefix is only used for brokers.
func sharedWithClients(s Setting) (sharedProperty, bool) {
	shared, found := sharedProperties[s.Name]
	return shared, found && s.Origin.Kind == FromEnvironment && !strings.HasPrefix(s.Origin.Name, bitnamiPrefix)
}

// isOnlyForClients reports whether a variable has a value that a client accepts, and the broker's key doesn't.
func isOnlyForClients(k *Key, s Setting) bool {
	shared, found := sharedWithClients(s)
	if !found || shared.clientValid == "" {
		return false
	}
	ofClient := &Key{Name: k.Name, Type: k.Type, Valid: shared.clientValid}
	_, clientAccepts := ofClient.lenientValue(s.Value)
	_, brokerAccepts := k.lenientValue(s.Value)
	return clientAccepts && !brokerAccepts
}

// sharedVariables lists the variables with a client's name that change one of the broker's defaults.
func (b *builder) sharedVariables() (all []SharedVariable) {
	for _, name := range mapkeys.Sorted(sharedProperties) {
		s, set := b.get(name)
		shared, found := sharedWithClients(s)
		if k, _ := Lookup(Broker, name); set && found && trim(s.Value) != k.Default {
			all = append(all, SharedVariable{Name: s.Origin.Name, Value: s.Value, Effect: shared.effect})
		}
	}
	return all
}

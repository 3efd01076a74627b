package metadata

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kbroker/kbroker/internal/base/mapkeys"
	"github.com/kbroker/kbroker/internal/config"
)

const MinInsyncReplicas = "min.insync.replicas"

// checkBroker validates dynamic broker configs (Kafka's DynamicBrokerConfig). Unknown keys are accepted, since they may
// belong to a plugin.
func (a *alteration) checkBroker(next map[string]string) *APIError {
	var readOnly, unprefixed, perBroker []string
	static := cmp.Or(a.static, a.env.Static)
	for _, name := range mapkeys.Sorted(next) {
		key, known := config.Lookup(config.Broker, name)
		switch listener, base := config.SplitListenerName(name); {
		case listener != "" && !slices.Contains(clusterListenerKeys, base):
			perBroker = append(perBroker, name)
		case !known:
		case name == config.AdvertisedListeners && static.AllowsAdvertisedChanges():
			if _, err := static.ParseAdvertised(next[name]); err != nil {
				return NewAPIError(kerr.InvalidRequest, "Invalid value for %s: %v", name, err)
			}
			perBroker = append(perBroker, name)
		case key.UpdateMode == config.ReadOnly:
			readOnly = append(readOnly, name)
		case key.UpdateMode == config.PerBroker:
			perBroker = append(perBroker, name)
			if slices.Contains(storeKeys, name) {
				unprefixed = append(unprefixed, name)
			}
		}
	}
	if len(readOnly) > 0 {
		return NewAPIError(kerr.InvalidRequest, "Cannot update these configs dynamically: [%s]", joinTruncated(readOnly,
			", "))
	}
	if len(unprefixed) > 0 {
		return NewAPIError(kerr.InvalidRequest,
			"These security configs can be dynamically updated only per-listener using the listener prefix: [%s]",
			joinTruncated(unprefixed, ", "))
	}
	if a.resource.Name != "" && a.static != nil {
		for _, name := range mapkeys.Sorted(next) {
			if value := next[name]; requiresRestart(name) && !a.has(name, value) && !a.isStartupValue(name, value) {
				return NewAPIError(kerr.InvalidRequest, "%s cannot be changed dynamically; restart the broker with the new value",
					name)
			}
		}
	}
	for _, name := range mapkeys.Sorted(next) {
		_, base := config.SplitListenerName(name)
		if key, known := config.Lookup(config.Broker, base); known && !a.has(name, next[name]) {
			if err := a.release().Key(key).Check(next[name]); err != nil {
				return NewAPIError(kerr.InvalidRequest, "%s", err.Error())
			}
		}
	}
	if a.resource.Name == "" && len(perBroker) > 0 {
		return NewAPIError(kerr.InvalidRequest,
			"Cannot update these configs at default cluster level, broker id must be specified: [%s]", joinTruncated(perBroker,
				", "))
	}
	if r := a.checkBrokerConsistency(next); r != nil {
		return r
	}
	// With eligible leader replicas, min.insync.replicas must be the same on all brokers (KIP-966).
	if a.img.Features()[FeatureEligibleLeaderReplicas] > 0 {
		_, had := a.current[MinInsyncReplicas]
		_, has := next[MinInsyncReplicas]
		named := slices.ContainsFunc(a.changes, func(c ConfigChange) bool { return c.Key == MinInsyncReplicas })
		switch {
		case a.resource.Name != "" && (named || had):
			return NewAPIError(kerr.InvalidConfig, "Broker-level min.insync.replicas cannot be altered while ELR is enabled.")
		case a.resource.Name == "" && had && !has:
			return NewAPIError(kerr.InvalidConfig, "Cluster-level min.insync.replicas cannot be removed while ELR is enabled.")
		}
	}
	return nil
}

// listenerKeys are configs that Kafka applies to a running broker by opening and closing listeners. kbroker can't do
// that, so these configs keep the values that the broker was started with.
var listenerKeys = []string{"listeners", "listener.security.protocol.map"}

// saslKeys are the SASL configs of a listener. Kafka accepts a dynamic change to them, but keeps authenticating against
// the old list of users. kbroker rejects the change instead.
var saslKeys = []string{"sasl.enabled.mechanisms", "sasl.jaas.config"}

// requiresRestart reports whether a config only takes effect at startup.
func requiresRestart(name string) bool {
	listener, base := config.SplitListenerName(name)
	isListenerSASL := listener != "" && slices.Contains(saslKeys, base)
	return isListenerSASL || slices.Contains(listenerKeys, name)
}

// isStartupValue reports whether the broker was started with this value.
func (a *alteration) isStartupValue(name, value string) bool {
	v, _ := a.static.Get(name)
	return v == value
}

// clusterListenerKeys are the configs of a listener that may be set for the whole cluster.
var clusterListenerKeys = []string{"max.connections", "max.connection.creation.rate", "num.network.threads"}

// storeKeys are the keystore and truststore configs, which can only be changed per listener.
var storeKeys = []string{
	"ssl.key.password", "ssl.keystore.certificate.chain", "ssl.keystore.key", "ssl.keystore.location",
	"ssl.keystore.password", "ssl.keystore.type",
	"ssl.truststore.certificates", "ssl.truststore.location", "ssl.truststore.password", "ssl.truststore.type",
}

// checkBrokerConsistency rejects configs that conflict with the broker's other configs, or that aren't a valid
// transition from the current values.
func (a *alteration) checkBrokerConsistency(next map[string]string) *APIError {
	staysEmpty := len(next) == 0 && len(a.current) == 0
	if a.static == nil || staysEmpty {
		return nil
	}

	after, err := a.effectiveConfig(next)
	if err == nil {
		err = after.CrossValidate()
	}
	if err != nil {
		return NewAPIError(kerr.InvalidRequest, "%s", strings.TrimPrefix(err.Error(), config.Origin{}.String()+": "))
	}

	before, err := a.effectiveConfig(a.current)
	if err != nil { // invalid configs that an older version accepted must not block valid changes
		before = a.static
	}
	return brokerChange{before: before, after: after}.check()
}

// effectiveConfig returns the broker's effective configuration if the resource had the given configs. Unknown keys are
// omitted.
func (a *alteration) effectiveConfig(own map[string]string) (*config.Static, error) {
	layers := []map[string]string{a.img.Configs(ConfigResource{Type: ResourceBroker}), own}
	if a.resource.Name == "" {
		layers = []map[string]string{own,
			a.img.Configs(ConfigResource{Type: ResourceBroker, Name: strconv.Itoa(int(a.op.NodeID))})}
	}
	merged := map[string]string{}
	for _, layer := range layers {
		maps.Copy(merged, layer)
	}
	var settings []config.Setting
	for _, name := range mapkeys.Sorted(merged) {
		if key, known := config.LookupBroker(name); known && !key.DynamicOnly {
			settings = append(settings, config.Setting{Name: name, Value: merged[name]})
		}
	}
	return a.static.With(settings...)
}

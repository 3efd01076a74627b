package config

import (
	"cmp"
	"slices"
	"sync"
)

// Scope is the type of resource that a setting belongs to.
type Scope int

const (
	Topic Scope = iota
	Broker
	Group
	ClientMetrics
)

// String returns the scope's name in lower case.
func (s Scope) String() string {
	switch s {
	case Topic:
		return "topic"
	case Broker:
		return "broker"
	case Group:
		return "group"
	case ClientMetrics:
		return "client-metrics"
	}
	return "unknown"
}

// Type is a setting's type. The values are those of DescribeConfigs version 3.
type Type int8

const (
	TypeBoolean  Type = 1
	TypeString   Type = 2
	TypeInt      Type = 3
	TypeShort    Type = 4
	TypeLong     Type = 5
	TypeDouble   Type = 6
	TypeList     Type = 7
	TypeClass    Type = 8
	TypePassword Type = 9
)

// String returns the type's name as in Kafka's error texts.
func (t Type) String() string {
	switch t {
	case TypeBoolean:
		return "BOOLEAN"
	case TypeString:
		return "STRING"
	case TypeInt:
		return "INT"
	case TypeShort:
		return "SHORT"
	case TypeLong:
		return "LONG"
	case TypeDouble:
		return "DOUBLE"
	case TypeList:
		return "LIST"
	case TypeClass:
		return "CLASS"
	case TypePassword:
		return "PASSWORD"
	}
	return "UNKNOWN"
}

// UpdateMode is the level at which a broker setting can be changed dynamically. Settings of other scopes can always be
// changed dynamically.
type UpdateMode int8

const (
	ReadOnly    UpdateMode = iota // changed only by a restart
	PerBroker                     // can be changed per broker, but not cluster-wide
	ClusterWide                   // can be changed per broker or cluster-wide
)

// String returns the mode's name as in Kafka's documentation.
func (m UpdateMode) String() string {
	switch m {
	case ReadOnly:
		return "read-only"
	case PerBroker:
		return "per-broker"
	case ClusterWide:
		return "cluster-wide"
	}
	return "unknown"
}

// Key is one setting. Keys are shared and never modified.
type Key struct {
	Scope Scope
	Name  string
	Type  Type
	// Default is the value if nothing is set. If HasDefault is false, the default is null.
	Default    string
	HasDefault bool
	// Valid describes the valid values in Kafka's notation, which Check parses. An empty string allows all values of the
	// type.
	Valid string
	// UpdateMode applies only to broker settings.
	UpdateMode UpdateMode
	// Synonyms are the broker settings that provide the default of a topic's or group's setting, in order of
	// precedence.
	Synonyms []string
	// Doc is a one-line description.
	Doc string
	// Sensitive values are never returned to clients.
	Sensitive bool
	// Effect is set if the setting changes kbroker's behavior. Otherwise the setting is only stored and returned by
	// DescribeConfigs. AtStart is set if the setting can be changed dynamically, but kbroker uses only the value that it
	// had at startup.
	Effect, AtStart bool
	// Hidden configs are returned by DescribeConfigs only if they are set. The hidden configs are the replication
	// throttles and the configs that Kafka marks as internal.
	Hidden bool
	// Own is set if Apache Kafka doesn't have the setting. Its name starts with "kbroker.", "confluent.", "redpanda." or
	// "zookeeper.". DescribeConfigs returns it only if it is set, so that tools don't copy it to a Kafka cluster.
	Own bool
	// DynamicOnly settings can be set only as dynamic configs, not in the startup configuration.
	DynamicOnly bool
}

// Lookup returns the setting with the given name.
func Lookup(scope Scope, name string) (*Key, bool) {
	keys := table(scope)
	i, ok := slices.BinarySearchFunc(keys, name, func(k *Key, name string) int { return cmp.Compare(k.Name, name) })
	if !ok {
		return nil, false
	}
	return keys[i], true
}

// Keys lists Kafka's settings of a scope, sorted by name, without the hidden ones.
func Keys(scope Scope) []*Key { return Shown(scope, nil) }

// OwnKeys lists the settings of a scope that Kafka doesn't have, sorted by name.
func OwnKeys(scope Scope) []*Key {
	return slices.DeleteFunc(slices.Clone(table(scope)), func(k *Key) bool { return !k.Own })
}

// Shown lists the configs that DescribeConfigs returns for a topic, group or client metrics subscription, sorted by
// name. set holds the resource's overrides.
func Shown(scope Scope, set map[string]string) []*Key {
	return slices.DeleteFunc(slices.Clone(table(scope)), func(k *Key) bool {
		_, isSet := set[k.Name]
		return !isSet && (k.Hidden || k.Own)
	})
}

// UnknownBrokerKey returns a Key for a broker's dynamic setting that isn't in the table. As in Kafka, DescribeConfigs
// shows neither the value nor the type of such a setting.
func UnknownBrokerKey(name string) *Key {
	return &Key{Scope: Broker, Name: name, Sensitive: true, Hidden: true, DynamicOnly: true}
}

// table returns a scope's settings, sorted by name. They must not be changed.
func table(scope Scope) []*Key {
	if scope < 0 || int(scope) >= len(tables) {
		return nil
	}
	return tables[scope]()
}

// tables holds the settings of all table files, by scope. Many commands don't need them, so they are sorted when they
// are first used.
var tables = [...]func() []*Key{
	Topic: sorted(topicKeys),
	Broker: sorted(brokerLogKeys, brokerNetworkKeys, brokerGroupKeys, brokerClusterKeys, brokerSecurityKeys,
		brokerRemoteKeys, brokerZooKeeperKeys, brokerHiddenKeys),
	Group:         sorted(groupShownKeys, groupHiddenKeys),
	ClientMetrics: sorted(clientMetricsKeys),
}

// sorted returns a function that returns all keys, sorted by name.
func sorted(files ...[]Key) func() []*Key {
	return sync.OnceValue(func() []*Key {
		var keys []*Key
		for _, file := range files {
			for i := range file {
				keys = append(keys, &file[i])
			}
		}
		slices.SortFunc(keys, func(a, b *Key) int { return cmp.Compare(a.Name, b.Name) })
		return keys
	})
}

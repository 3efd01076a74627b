// Package config holds the one table of every setting and the program's configuration.
//
// The table (table_*.go) lists every public setting of Kafka 4.4 by scope. It has each setting's type, default and
// allowed values, whether it can change at run time, and the broker settings that a topic's or group's setting falls
// back to. DescribeConfigs, the checks of changed settings, the program's own checks and the reference page all read
// this table. Nothing else in kbroker knows a setting's default. A key with Effect set changes what kbroker does. The
// others are accepted, stored and shown, so that tools can copy settings from one cluster to another. A setting that
// Kafka doesn't have stands in the same table, marked as Own.
//
// Static holds the settings that the program was started with. Layers puts a cluster's dynamic settings on top, as
// Kafka does (KIP-226). Load reads flags, environment and file into a Config, which is everything that the broker needs
// to start.
//
// All tables are immutable. Static and Config don't change after they are made, so any goroutine may use them. The
// package imports no other package of kbroker except internal/base/text.
package config

import (
	"cmp"
	"slices"
	"sync"
)

// Scope is the kind of thing that a setting belongs to.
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

// Type is a setting's type. The numbers are those of DescribeConfigs version 3.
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

// UpdateMode says whether and where a broker's setting can be changed at run time. Settings of other scopes always can.
type UpdateMode int8

const (
	ReadOnly    UpdateMode = iota // only by a restart
	PerBroker                     // for a single broker, not for the whole cluster
	ClusterWide                   // for a single broker or the whole cluster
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

// Key is one setting. Keys are shared and never changed.
type Key struct {
	Scope Scope
	Name  string
	Type  Type
	// Default is the value if nothing is set. Without HasDefault, the default is null.
	Default    string
	HasDefault bool
	// Valid says which values are allowed, in the words that Kafka shows. Empty allows all values of the type. Check
	// parses it.
	Valid string
	// UpdateMode applies only to broker settings.
	UpdateMode UpdateMode
	// Synonyms are the broker settings that provide the default of a topic's or group's setting, the most important
	// first.
	Synonyms []string
	// Doc says in one line what the setting is for.
	Doc string
	// Sensitive says that the value never leaves the broker.
	Sensitive bool
	// Effect says that kbroker does what the setting says. Otherwise it only stores and shows the setting. AtStart says
	// that only the value at the start has an effect, although the setting can be changed at run time.
	Effect, AtStart bool
	// Hidden settings are shown only if they are set: throttles, and settings that Kafka calls internal.
	Hidden bool
	// Own says that Kafka doesn't have the setting. Its name begins with "kbroker.". It is shown only if it is set, so
	// that tools that copy all settings to a Kafka don't meet it.
	Own bool
	// DynamicOnly settings can be set at run time, but not in the program's configuration.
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

// Shown lists the settings that clients see of a topic, group or subscription for which set is set, sorted by name.
func Shown(scope Scope, set map[string]string) []*Key {
	return slices.DeleteFunc(slices.Clone(table(scope)), func(k *Key) bool {
		_, isSet := set[k.Name]
		return !isSet && (k.Hidden || k.Own)
	})
}

// UnknownBrokerKey returns a Key for a broker's dynamic setting that isn't in the table. Like Kafka, DescribeConfigs
// shows neither its value nor its type.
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

// tables are the settings of all files, by scope. Many commands don't need them, so they are sorted when they are first
// used.
var tables = [...]func() []*Key{
	Topic: sorted(topicKeys),
	Broker: sorted(brokerLogKeys, brokerNetworkKeys, brokerGroupKeys, brokerClusterKeys, brokerSecurityKeys,
		brokerRemoteKeys, brokerHiddenKeys),
	Group:         sorted(groupShownKeys, groupHiddenKeys),
	ClientMetrics: sorted(clientMetricsKeys),
}

// sorted returns a function that returns all keys by name.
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

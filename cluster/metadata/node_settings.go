package metadata

import (
	"slices"
	"strconv"
	"sync/atomic"

	"github.com/kbroker/kbroker/internal/config"
)

// NodeSettings tracks a node's configs as they change, so that hot paths needn't look them up and parse them.
type NodeSettings struct {
	NodeID int32
	Static *config.Static
	// Subscribe registers fn to be called with every change, in order. The first call contains the whole image.
	Subscribe func(fn func(Delta, *Image))
}

// ChangesBrokerSettings reports whether the delta changes the node's per-broker configs or the cluster-wide defaults.
func (d Delta) ChangesBrokerSettings(nodeID int32) bool {
	return slices.ContainsFunc(d.Configs, func(r ConfigResource) bool {
		return r.Type == ResourceBroker && (r.Name == "" || r.Name == strconv.Itoa(int(nodeID)))
	})
}

// OnChange calls fn whenever the node's broker configs change. It also calls fn once initially if there are dynamic
// broker configs.
func (s NodeSettings) OnChange(fn func(config.Layers)) {
	s.Subscribe(func(d Delta, img *Image) {
		if d.ChangesBrokerSettings(s.NodeID) {
			fn(img.Layers(s.Static, s.NodeID, ""))
		}
	})
}

// TopicSetting holds the current value of one topic config for every topic. Reads take no lock.
type TopicSetting[T any] struct {
	name   string
	parse  func(config.Layers, config.Scope, string) T
	values atomic.Pointer[topicValues[T]]
}

// topicValues is an immutable snapshot of the values.
type topicValues[T any] struct {
	// own holds the topic-level overrides. All other topics use the broker's value.
	own     ShardMap[string, T]
	brokers T
}

// NewTopicSetting starts tracking a topic config. parse is the config.Layers method for the config's type, such as
// config.Layers.Long. The values are updated before later subscribers are notified of a change, so those subscribers
// see the new values.
func NewTopicSetting[T any](s NodeSettings, name string,
	parse func(config.Layers, config.Scope, string) T) *TopicSetting[T] {
	t := &TopicSetting[T]{name: name, parse: parse}
	t.values.Store(&topicValues[T]{brokers: parse(config.Layers{Static: s.Static}, config.Topic, name)})
	s.OnChange(t.readBrokers)
	s.Subscribe(t.readTopics)
	return t
}

// Of returns the value for a topic. The caller must not modify it.
func (t *TopicSetting[T]) Of(topic string) T {
	v := t.values.Load()
	if v.own.n > 0 {
		if own, set := v.own.Get(ShardOfString(topic), topic); set {
			return own
		}
	}
	return v.brokers
}

func (t *TopicSetting[T]) readBrokers(l config.Layers) {
	t.values.Store(&topicValues[T]{own: t.values.Load().own, brokers: t.parse(l, config.Topic, t.name)})
}

func (t *TopicSetting[T]) readTopics(d Delta, img *Image) {
	before := t.values.Load()
	own := EditShards(before.own)
	read := func(topic string) {
		set := img.Configs(ConfigResource{Type: ResourceTopic, Name: topic})
		if _, isSet := set[t.name]; isSet {
			own.Set(ShardOfString(topic), topic, t.parse(config.Layers{Topic: set}, config.Topic, t.name))
		} else {
			own.Remove(ShardOfString(topic), topic)
		}
	}
	for _, topic := range d.DeletedTopics {
		// Read the config again instead of dropping it, because a new topic with the same name may already exist.
		read(topic.Name)
	}
	for _, r := range d.Configs {
		if r.Type == ResourceTopic {
			read(r.Name)
		}
	}
	if own.M != before.own {
		t.values.Store(&topicValues[T]{own: own.M, brokers: before.brokers})
	}
}

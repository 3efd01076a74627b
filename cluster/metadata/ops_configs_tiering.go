package metadata

import (
	"cmp"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kbroker/kbroker/internal/config"
)

// The special values of local.retention.ms and local.retention.bytes.
const (
	unlimitedRetention = -1
	sameAsTotal        = -2
)

var errCannotDisableTiering = NewAPIError(kerr.InvalidConfig,
	"It is invalid to disable remote storage without deleting remote "+
		"data. If you want to keep the remote data and turn to read only, please set "+
		"`remote.storage.enable=true,remote.log.copy.disable=true`. If you want to disable remote storage and delete all "+
		"remote data, please set `remote.storage.enable=false,remote.log.delete.on.disable=true`.")

func enablesTiering(set map[string]string) bool {
	return strings.EqualFold(strings.TrimSpace(set[RemoteStorageEnable]), "true")
}

// checkTopicTiering checks a topic's configs against the rules of tiered storage, with Kafka's error messages. Each
// value must already have been validated by itself. current holds the configs before the change, and is nil for a new
// topic.
func checkTopicTiering(img *Image, env Env, current, set map[string]string) *APIError {
	l := img.Layers(env.Static, env.NodeID, "")
	l.Topic = set
	if !enablesTiering(set) {
		if enablesTiering(current) && !l.Bool(config.Topic, "remote.log.delete.on.disable") {
			return errCannotDisableTiering
		}
		return nil
	}
	if !enablesTiering(current) { // an already tiered topic can be altered even while a broker is being replaced
		if r := img.CheckTieringAvailable(env); r != nil {
			return r
		}
	}
	if r := CheckTieredPolicy(l); r != nil {
		return r
	}
	bytes, millis := topicRetention(l, "bytes"), topicRetention(l, "ms")
	for _, r := range []*APIError{bytes.checkLocal(), millis.checkLocal(), bytes.checkCopyLag(), millis.checkCopyLag()} {
		if r != nil {
			return r
		}
	}
	if !l.Bool(config.Topic, "remote.log.copy.disable") {
		return nil
	}
	for _, r := range []tieredRetention{bytes, millis} {
		if r.local != sameAsTotal && r.local != r.total {
			return NewAPIError(kerr.InvalidConfig,
				"When `remote.log.copy.disable` is set to true, the `%s` and `%s` must be set "+
					"to the identical value because there will be no more logs copied to the remote storage.", r.localName,
				r.totalName)
		}
	}
	return nil
}

// CheckTieredPolicy rejects compaction if the topic is tiered.
func CheckTieredPolicy(l config.Layers) *APIError {
	if enablesTiering(l.Topic) && slices.Contains(l.List(config.Topic, "cleanup.policy"), "compact") {
		return NewAPIError(kerr.InvalidConfig,
			"Remote log storage only supports topics with cleanup.policy=delete or cleanup.policy being an empty list.")
	}
	return nil
}

// tierByDefault enables tiered storage for a new topic if config.TieredByDefault is set, the topic doesn't set
// remote.storage.enable itself, and the topic's other configs allow tiering. It skips the registry's topic, and
// topics whose names start with an underscore: these are internal topics, which may have to be compacted later.
func tierByDefault(img *Image, env Env, topic string, set map[string]string) {
	_, decided := set[RemoteStorageEnable]
	if decided || strings.HasPrefix(topic, "_") || env.Static.IsSchemasTopic(topic) ||
		!img.Layers(env.Static, env.NodeID, "").Bool(config.Broker, config.TieredByDefault) {
		return
	}
	set[RemoteStorageEnable] = "true"
	if checkTopicTiering(img, env, nil, set) != nil {
		delete(set, RemoteStorageEnable)
	}
}

// tieredRetention holds the total retention, the local retention and the copy lag, either all in bytes or all in
// milliseconds, and the names of their configs.
type tieredRetention struct {
	total, local, copyLag             int64
	totalName, localName, copyLagName string
	errorCode                         *kerr.Error
}

func topicRetention(l config.Layers, unit string) tieredRetention {
	r := tieredRetention{totalName: "retention." + unit, localName: "local.retention." + unit,
		copyLagName: "remote.copy.lag." + unit, errorCode: kerr.InvalidConfig}
	r.total, r.local = l.Long(config.Topic, r.totalName), l.Long(config.Topic, r.localName)
	r.copyLag = l.Long(config.Topic, r.copyLagName)
	return r
}

// brokerRetention returns the broker's defaults for topics.
func brokerRetention(static *config.Static, unit string) tieredRetention {
	r := topicRetention(config.Layers{Static: static}, unit)
	r.totalName, r.localName, r.copyLagName = "log."+r.totalName, "log."+r.localName, "log."+r.copyLagName
	r.errorCode = kerr.InvalidRequest
	return r
}

// checkLocal rejects a local retention that exceeds the total retention.
func (r tieredRetention) checkLocal() *APIError {
	switch {
	case r.total < 0:
	case r.local == unlimitedRetention:
		return NewAPIError(r.errorCode, "Invalid value -1 for configuration %s: Value must not be -1 as %s value is set as %d.",
			r.localName, r.totalName, r.total)
	case r.local > r.total:
		return NewAPIError(r.errorCode, "Invalid value %d for configuration %s: Value must not be more than %s property "+
			"value: %d",
			r.local, r.localName, r.totalName, r.total)
	}
	return nil
}

// checkCopyLag rejects a copy lag that exceeds the local retention.
func (r tieredRetention) checkCopyLag() *APIError {
	effective := r.local
	if r.local == sameAsTotal {
		effective = r.total
	}
	if effective >= 0 && r.copyLag > effective {
		return NewAPIError(r.errorCode, "Invalid value %d for configuration %s: Value must not exceed %s (effective value: %d)",
			r.copyLag, r.copyLagName, r.localName, effective)
	}
	return nil
}

// checkTiering checks the broker's default retention configs for tiered storage.
func (c brokerChange) checkTiering() *APIError {
	for _, unit := range []string{"ms", "bytes"} {
		r := brokerRetention(c.after, unit)
		if err := cmp.Or(r.checkLocal(), r.checkCopyLag()); err != nil {
			return err
		}
	}
	return nil
}

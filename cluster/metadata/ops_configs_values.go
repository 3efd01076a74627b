package metadata

import (
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kbroker/kbroker/internal/base/mapkeys"
	"github.com/kbroker/kbroker/internal/config"
)

// checkTopicConfigs checks the configs of a topic that comes from another cluster.
func checkTopicConfigs(set map[string]string) *APIError {
	if enablesTiering(set) {
		return NewAPIError(kerr.InvalidConfig, "%s cannot be copied from another cluster, because this cluster cannot read "+
			"that cluster's remote segments. Set the config after the topic has been imported.", RemoteStorageEnable)
	}
	return checkReleaseTopicConfigs(config.LatestKafka, nil, set)
}

// checkReleaseTopicConfigs checks that a topic's configs exist in a Kafka release and are valid. Configs that the topic
// already has (the current parameter) are accepted, because they may have been set under another --kafka-version.
func checkReleaseTopicConfigs(release config.KafkaVersion, current, set map[string]string) *APIError {
	changed := slices.DeleteFunc(mapkeys.Sorted(set), func(name string) bool {
		before, had := current[name]
		return had && before == set[name]
	})
	for _, name := range changed {
		if _, known := release.TopicKey(name); !known {
			return NewAPIError(kerr.InvalidConfig, "Unknown topic config name: %s", name)
		}
	}
	for _, name := range changed {
		key, _ := release.TopicKey(name)
		if err := key.Check(set[name]); err != nil {
			return NewAPIError(kerr.InvalidConfig, "%s", err.Error())
		}
	}
	least, most := longOf(config.Topic, set, "min.compaction.lag.ms"), longOf(config.Topic, set, "max.compaction.lag.ms")
	if least > most {
		return NewAPIError(kerr.InvalidConfig,
			"conflict topic config setting min.compaction.lag.ms (%d) > max.compaction.lag.ms (%d)", least, most)
	}
	return nil
}

func checkValues(scope config.Scope, set map[string]string) *APIError {
	for _, name := range mapkeys.Sorted(set) {
		if key, known := config.Lookup(scope, name); known {
			if err := key.Check(set[name]); err != nil {
				return NewAPIError(kerr.InvalidConfig, "%s", err.Error())
			}
		}
	}
	return nil
}

// longOf returns the integer value of a validated config, or its default.
func longOf(scope config.Scope, set map[string]string, name string) int64 {
	value, ok := set[name]
	if !ok {
		key, known := config.Lookup(scope, name)
		if !known {
			return 0
		}
		value = key.Default
	}
	n, err := strconv.ParseInt(strings.TrimSpace(value), 10, 64)
	if err != nil {
		return 0
	}
	return n
}

var errValueTooLong = NewAPIError(kerr.InvalidConfig,
	"The configuration value cannot be added because it exceeds the maximum value size of %d bytes.", maxConfigValueLength)

// tooLong reports whether a value exceeds maxConfigValueLength. Kafka counts characters, but a response can't hold more
// bytes either.
func tooLong(value string) bool { return len(value) > maxConfigValueLength }

// joinTruncated joins names for an error message. It truncates long lists, so that a response can't be many times
// larger than its request.
func joinTruncated(names []string, separator string) string {
	const most = 20
	if len(names) > most {
		names = append(slices.Clone(names[:most]), "...")
	}
	return strings.Join(names, separator)
}

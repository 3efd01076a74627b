package kafka

import (
	"errors"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/internal/config"
)

// offsetReset is a value of auto.offset.reset: where a consumer starts in a partition without a valid offset.
type offsetReset struct {
	strategy resetStrategy
	// sinceMillis is the timestamp for resetByDuration.
	sinceMillis int64
}

type resetStrategy int

const (
	resetToLatest resetStrategy = iota
	resetToEarliest
	resetByDuration
	noReset
)

func parseOffsetReset(value string, now time.Time) (offsetReset, error) {
	named := map[string]resetStrategy{"latest": resetToLatest, "earliest": resetToEarliest, "none": noReset}
	if strategy, known := named[value]; known {
		return offsetReset{strategy: strategy}, nil
	}
	if duration, found := strings.CutPrefix(value, "by_duration:"); found {
		if d, ok := config.ISODuration(duration); ok {
			// In ListOffsets, a negative timestamp stands for an end of the log.
			return offsetReset{resetByDuration, max(now.Add(-d).UnixMilli(), 0)}, nil
		}
	}
	return offsetReset{}, errors.New("must be earliest, latest, none, or by_duration: and a duration such as PT1H")
}

func (r offsetReset) offset() kgo.Offset {
	switch r.strategy {
	case resetToEarliest:
		return kgo.NewOffset().AtStart()
	case resetByDuration:
		return kgo.NewOffset().AfterMilli(r.sinceMillis)
	case noReset:
		return kgo.NewOffset().AtCommitted()
	default:
		return kgo.NewOffset().AtEnd()
	}
}

// noOffsetError is the error for a partition without a committed offset under auto.offset.reset=none.
func noOffsetError(message string) error {
	return javaException{class: "org.apache.kafka.clients.consumer.NoOffsetForPartitionException", message: message}
}

// isNoOffset reports whether a poll's error means that a partition has no committed offset and no reset strategy. kgo
// doesn't export that error.
func isNoOffset(err error) bool { return strings.Contains(err.Error(), "no prior committed offset") }

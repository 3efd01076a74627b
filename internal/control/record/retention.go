package record

import (
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/kbroker/kbroker/internal/config"
)

// Retention is how many milliseconds a topic keeps a record, counted from the timestamp that its producer gives it.
type Retention int64

// Unlimited is the Retention of a topic in which such a timestamp never makes a record expire.
const Unlimited Retention = -1

// RetentionOf returns a topic's Retention. setting returns the effective value of a topic config.
func RetentionOf(setting func(name string) string) Retention {
	deletes := slices.Contains(config.SplitList(setting("cleanup.policy")), "delete")
	keepsTimestamps := setting("message.timestamp.type") != "LogAppendTime"
	millis, err := strconv.ParseInt(setting("retention.ms"), 10, 64)
	if !deletes || !keepsTimestamps || err != nil || millis < 0 {
		return Unlimited
	}
	return Retention(millis)
}

// RetentionIn returns the Retention of a topic with these settings. isDefault is set if neither the topic nor the
// broker has a retention time set.
func RetentionIn(settings config.Layers) (r Retention, isDefault bool) {
	r = RetentionOf(func(name string) string { return settings.Effective(config.Topic, name) })
	return r, !settings.IsSet(config.Topic, "retention.ms")
}

// Expires reports whether a record that arrives with this age counts as expired.
func (r Retention) Expires(ageMillis int64) bool {
	// With a retention of a few seconds, a record can expire on its way. That isn't the fault of its timestamp.
	const minAgeMillis = 60_000
	return r >= 0 && ageMillis >= max(int64(r), minAgeMillis)
}

// Warning returns the text for the first exported record that has expired. It lacks the final period.
func (r Retention) Warning(topic string, timestamp time.Time) string {
	return fmt.Sprintf("The timestamp %s is older than retention.ms=%d of topic %s, so retention may delete this record "+
		"and other old ones soon. To keep them, run 'kbroker config set topic %[3]s retention.ms=-1' now",
		timestamp.UTC().Format(time.RFC3339), r, topic)
}

package metadata

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// pairs parses settings of the form "a=1 b=2". The word "on" stands for remote.storage.enable=true.
func pairs(text string) map[string]string {
	set := map[string]string{}
	for _, pair := range strings.Fields(text) {
		if pair == "on" {
			pair = RemoteStorageEnable + "=true"
		}
		name, value, _ := strings.Cut(pair, "=")
		set[name] = value
	}
	return set
}

func envWithTier(settings string) Env {
	all := []config.Setting{{Name: "remote.log.storage.system.enable", Value: "true"}}
	for name, value := range pairs(settings) {
		all = append(all, config.Setting{Name: name, Value: value})
	}
	return Env{Static: testkit.Must(config.NewStatic(all...))}
}

func TestSettingsOfTieredTopics_CFGT_22_are_rejected_if_they_conflict(t *testing.T) {
	const noStore = "remote.log.storage.system.enable=false"
	for _, c := range []struct{ broker, before, after, message string }{
		{"", "", "on", ""},
		{noStore, "", "on", "Tiered Storage functionality is disabled in the broker"},
		{noStore, "on", "on retention.ms=1", ""},
		{"", "", "cleanup.policy=compact retention.ms=1 local.retention.ms=2", ""},
		{"", "", "on cleanup.policy=", ""},
		{"", "on", "on cleanup.policy=delete,compact", "only supports topics with cleanup.policy=delete"},
		{"log.cleanup.policy=compact", "", "on", "only supports topics with cleanup.policy=delete"},
		{"", "", "on retention.ms=5 local.retention.ms=5 remote.copy.lag.ms=5", ""},
		{"", "", "on retention.ms=5 local.retention.ms=6", "6 for configuration local.retention.ms: Value must not be " +
			"more than retention.ms property value: 5"},
		{"log.local.retention.ms=6", "", "on retention.ms=5", "must not be more than retention.ms"},
		{"", "", "on local.retention.ms=-1", "must not be -1 as retention.ms value is set as 604800000."},
		{"", "", "on local.retention.bytes=-1 remote.copy.lag.bytes=9", ""},
		{"", "", "on retention.bytes=0 local.retention.bytes=1", "must not be more than retention.bytes"},
		{"", "", "on retention.ms=5 remote.copy.lag.ms=6", "must not exceed local.retention.ms (effective value: 5)"},
		{"", "", "on local.retention.bytes=0 remote.copy.lag.bytes=1", "local.retention.bytes (effective value: 0)"},
		{"", "on", "on remote.log.copy.disable=true retention.ms=5 local.retention.ms=5", ""},
		{"", "on", "on remote.log.copy.disable=true local.retention.ms=5", "`local.retention.ms` and `retention.ms` must"},
		{"", "on", "on remote.log.copy.disable=true local.retention.bytes=5", "`local.retention.bytes` and"},
		{"", "on", "", "invalid to disable remote storage"},
		{"", "remote.storage.enable=TRUE", "remote.storage.enable=false", "invalid to disable remote storage"},
		{"", "on", "remote.log.delete.on.disable=TRUE", ""},
	} {
		r := checkTopicTiering(&Image{}, envWithTier(c.broker), pairs(c.before), pairs(c.after))
		what := fmt.Sprintf("changing %q to %q on a broker with %q", c.before, c.after, c.broker)
		if c.message == "" {
			checkAPIError(t, what, r, nil, "")
		} else if checkAPIError(t, what, r, kerr.InvalidConfig, "") {
			expect.ErrorContains(t, what, r, c.message)
		}
	}
}

func TestTieredByDefault_applies_only_to_topics_that_can_be_tiered(t *testing.T) {
	const byDefault = config.TieredByDefault + "=true"
	for _, c := range []struct{ broker, topic, settings, want string }{
		{"", "a", "", ""},
		{byDefault, "a", "retention.ms=1", "true"},
		{byDefault, "a", "remote.storage.enable=false", "false"},
		{byDefault, "a", "cleanup.policy=compact", ""},
		{byDefault, "_schemas", "", ""},
		{byDefault, ShareGroupStateTopic, "", ""},
		{byDefault + " log.local.retention.ms=2", "a", "retention.ms=1", ""},
		{byDefault + " remote.log.storage.system.enable=false", "a", "", ""},
	} {
		set := pairs(c.settings)
		tierByDefault(&Image{}, envWithTier(c.broker), c.topic, set)
		what := fmt.Sprintf("%s of topic %s with %q on a broker with %q", RemoteStorageEnable, c.topic, c.settings, c.broker)
		expect.Equal(t, what, set[RemoteStorageEnable], c.want)
	}
}

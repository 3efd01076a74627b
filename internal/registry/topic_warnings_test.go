package registry

import (
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
)

func TestTopicState_names_a_remedy_that_the_topic_allows(t *testing.T) {
	const deletes = "the registry's topic s has cleanup.policy=compact,delete, so retention can delete schemas"
	const strays = "the registry's topic s has records outside partition 0, which the registry doesn't read"
	const restore = "save the topic, delete it, and restore the schemas into a topic with one partition"
	compact, both := []string{"compact"}, []string{"compact", "delete"}
	for name, c := range map[string]struct {
		state TopicState
		want  []TopicWarning
	}{
		"compacted":                 {state: TopicState{CleanupPolicy: compact}},
		"without a cleanup policy":  {},
		"a mirror that is in order": {state: TopicState{CleanupPolicy: compact, MirroredBy: "prod"}},
		"both faults": {TopicState{CleanupPolicy: both, HasStrayRecords: true}, []TopicWarning{
			{deletes, "run kbroker kafka-configs --bootstrap-server HOST:PORT --alter --topic s --add-config cleanup.policy=compact"},
			{strays, restore}}},
		"a mirror with both faults": {TopicState{CleanupPolicy: both, HasStrayRecords: true, MirroredBy: "prod"},
			[]TopicWarning{
				{deletes, "set cleanup.policy=compact at the source, and grant link prod DescribeConfigs there"},
				{strays, "at the source of link prod, " + restore}}},
	} {
		c.state.Name = "s"
		expect.Equal(t, "warnings, given "+name, c.state.Warnings(), c.want)
	}
}

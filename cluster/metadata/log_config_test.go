package metadata

import (
	"testing"

	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestLayers_compact_the_registrys_topic_unless_it_cannot_be(t *testing.T) {
	own := func(key, value string) []Record {
		return []Record{ConfigRecord{Resource: ConfigResource{Type: ResourceTopic, Name: "s"}, Key: key, Value: &value}}
	}
	linked := func(state MirrorState) []Record {
		value := string(state)
		return []Record{ConfigRecord{Resource: resourceMirrorTopic.named("s"), Key: mirrorStateKey, Value: &value}}
	}
	for name, c := range map[string]struct {
		registry, topic string
		records         []Record
		want            string
	}{
		"no configs":          {"on", "s", nil, "compact"},
		"another config":      {"on", "s", own("retention.ms", "1"), "compact"},
		"a promoted mirror":   {"on", "s", linked(Promoted), "compact"},
		"a mirror":            {"on", "s", linked(Following), "delete"},
		"its own policy":      {"on", "s", own("cleanup.policy", "compact,delete"), "compact,delete"},
		"a tiered topic":      {"on", "s", own(RemoteStorageEnable, "true"), "delete"},
		"another topic":       {"on", "_schemas", nil, "delete"},
		"the registry is off": {"off", "s", nil, "delete"},
	} {
		flags := map[string][]string{"registry": {c.registry}, "registry-topic": {"s"}}
		cfg := testkit.Must(config.New(config.Given{Own: flags}))
		img := adminImage(t, 1, c.records...)
		expect.Equal(t, "policy, given "+name, img.Layers(cfg.Static, 1, c.topic).Effective(config.Topic, "cleanup.policy"),
			c.want)
	}
}

package adopt

import (
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/vfs"
)

const unknownRetentionNote = "Kafka's default retention is unknown"

func TestRun_without_server_properties_an_unknown_retention_is_unlimited(t *testing.T) {
	const unlimited, week = "[delete] -1 -1", "[delete] 604800000 -1"
	for name, c := range map[string]struct {
		configs, setting string
		hasFile          bool
		a, b             string
	}{
		"nothing gives a retention":   {a: unlimited, b: unlimited},
		"only a policy is given":      {setting: "log.cleanup.policy=delete", a: unlimited, b: unlimited},
		"a topic's own retention":     {configs: "a:retention.ms=7", a: "[delete] 7 -1", b: unlimited},
		"a topic's own size":          {configs: "a:retention.bytes=7", a: "[delete] -1 7", b: unlimited},
		"a compacted topic":           {configs: "a:cleanup.policy=compact", a: "[compact] 604800000 -1", b: unlimited},
		"only one broker's retention": {configs: "1:log.retention.ms=5", a: unlimited, b: unlimited},
		"both brokers' retention": {configs: "1:log.retention.ms=5 2:log.retention.ms=5", a: "[delete] 5 -1",
			b: "[delete] 5 -1"},
		"the cluster's retention":  {configs: ":log.retention.ms=5", a: "[delete] 5 -1", b: "[delete] 5 -1"},
		"a setting":                {setting: "log.retention.hours=168", a: week, b: week},
		"a file without retention": {hasFile: true, a: week, b: week},
	} {
		t.Run(name, func(t *testing.T) {
			var settings []config.Setting
			if name, value, found := strings.Cut(c.setting, "="); found {
				settings = append(settings, config.Setting{Name: name, Value: value})
			}
			static, err := config.NewStatic(settings...)
			testkit.Check(t, err)
			fsys := twoKafkaBrokers(t, c.configs)
			_, out, err := adoptAll(t, fsys, func(o *Options) {
				o.Static, o.From, o.NoServerProperties = static, []string{"/kafka1", "/kafka2"}, !c.hasFile
			})
			expect.RequireNoError(t, "the import", err)
			expect.Equal(t, "policy, time and size of topic a", cleanupOf(t, fsys, static, "a"), c.a)
			expect.Equal(t, "policy, time and size of topic b", cleanupOf(t, fsys, static, "b"), c.b)
			expect.Equal(t, "the output says so", strings.Contains(out, unknownRetentionNote), c.b == unlimited)
		})
	}
}

func TestRun_an_unknown_retention_leaves_internal_topics_and_own_directories(t *testing.T) {
	fsys := vfs.NewMem(vfs.MemOptions{Now: func() time.Time { return time.UnixMilli(testNow) }})
	k := newKafkaDir(t, fsys, "/kafka", 1)
	k.partition("orders", 0, 1)
	k.partition(metadata.TransactionStateTopic, 0, 0)
	k.stop(true)
	described := map[string]map[string]string{"orders": {}}
	_, out, err := adoptAll(t, fsys, func(o *Options) {
		o.TopicSettings.Described, o.NoServerProperties = described, true
	})
	expect.RequireNoError(t, "the import from Kafka", err)
	expect.Equal(t, "the note names only orders", strings.Contains(out, "(unlimited): orders. "), true)

	_, _, err = adoptAll(t, fsys, func(o *Options) {
		o.TopicSettings.Described, o.DataDirs, o.MetadataDir = described, []string{"/own"}, "/own"
	})
	expect.RequireNoError(t, "the import with server.properties", err)
	_, out, err = adoptAll(t, fsys, func(o *Options) {
		o.From, o.DataDirs, o.MetadataDir = []string{"/own"}, []string{"/second"}, "/second"
		o.Topics, o.NoServerProperties = regexp.MustCompile("orders"), true
	})
	expect.RequireNoError(t, "the import from kbroker", err)
	expect.Equal(t, "the import from kbroker changes the retention", strings.Contains(out, "retention.ms"), false)
}

package adopt

import (
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/quorum"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/vfs"
)

// Without Kafka's metadata, a topic may have been compacted, or kept forever. Only the configs that the user provided
// are known.
func TestRun_without_Kafkas_metadata_nothing_is_deleted(t *testing.T) {
	fsys := vfs.NewMem(vfs.MemOptions{Now: func() time.Time { return time.UnixMilli(testNow) }})
	usual(t, fsys, true)
	k := newKafkaDir(t, fsys, "/kafka", 1)
	k.partition("changelog", 0, 1)
	k.partition("plain", 0, 1)
	k.stop(true)
	_, out, err := adoptAll(t, fsys, func(o *Options) {
		o.TopicSettings.Given = map[string]map[string]string{"logs": {"cleanup.policy": "compact"}}
		o.TopicSettings.Described = map[string]map[string]string{"plain": {},
			"changelog": {"cleanup.policy": "compact", "made.up": "1"}, "elsewhere": {"retention.ms": "1"}}
	})
	if err != nil {
		t.Fatalf("adopting with described configs: %v\n%s", err, out)
	}
	for _, says := range []string{"configs of 2 topics are unknown: logs, orders\n",
		"changelog: made.up=1 is not imported"} {
		if !strings.Contains(out, says) {
			t.Errorf("the plan doesn't say %q:\n%s", says, out)
		}
	}
	img := ourImage(t, fsys)
	for name, want := range map[string]map[string]string{
		"orders":    {"cleanup.policy": "delete", "retention.ms": "-1", "retention.bytes": "-1"},
		"logs":      {"cleanup.policy": "compact", "retention.ms": "-1", "retention.bytes": "-1"},
		"changelog": {"cleanup.policy": "compact"},
		"plain":     {},
	} {
		if got := img.Configs(metadata.ConfigResource{Type: metadata.ResourceTopic, Name: name}); !maps.Equal(got, want) {
			t.Errorf("%s has %v, want %v", name, got, want)
		}
	}
}

// TestRun_a_partition_in_a_directory_that_was_omitted checks that a missing partition is noticed if the number of
// partitions is known.
func TestRun_a_partition_in_a_directory_that_was_omitted(t *testing.T) {
	fsys := vfs.NewMem(vfs.MemOptions{})
	usual(t, fsys, true)
	_, _, err := adoptAll(t, fsys,
		func(o *Options) { o.TopicSettings.Partitions = map[string]int32{"orders": 3, "logs": 1} })
	expect.ErrorContains(t, "adopting without partition 2", err, "orders has 3 partitions, but partition 2 was not found")
}

// TestTopicSettings_reads_what_Kafkas_tools_print uses the output of Kafka 4, and of older tools that queried
// ZooKeeper.
func TestTopicSettings_reads_what_Kafkas_tools_print(t *testing.T) {
	for _, c := range []struct{ name, text string }{
		{"kafka-configs", "Dynamic configs for topic orders are:\n" +
			"  cleanup.policy=compact,delete sensitive=false synonyms={DYNAMIC_TOPIC_CONFIG:cleanup.policy=compact,delete, " +
			"DEFAULT_CONFIG:log.cleanup.policy=delete}\n" +
			"  retention.ms=1000 sensitive=false synonyms={DYNAMIC_TOPIC_CONFIG:retention.ms=1000}\nDynamic configs for " +
			"topic plain are:\n"},
		{"kafka-configs --all", "All configs for topic orders are:\n" +
			"  cleanup.policy=compact,delete sensitive=false synonyms={DYNAMIC_TOPIC_CONFIG:cleanup.policy=compact,delete, " +
			"DEFAULT_CONFIG:log.cleanup.policy=delete}\n" +
			"  compression.type=producer sensitive=false synonyms={DEFAULT_CONFIG:compression.type=producer}\n" +
			"  flush.ms=9223372036854775807 sensitive=false synonyms={}\n" +
			"  leader.replication.throttled.replicas= sensitive=false synonyms={}\n" +
			"  retention.ms=1000 sensitive=false synonyms={STATIC_BROKER_CONFIG:log.retention.ms=1000}\nAll configs for " +
			"topic plain are:\n"},
		{"kafka-configs --zookeeper",
			"Configs for topic 'orders' are cleanup.policy=compact,delete,retention.ms=1000\nConfigs for topic 'plain' are \n"},
		{"kafka-topics",
			"Topic: orders\tTopicId: gQK5ISQ1QRq_w4QxL2oBOg\tPartitionCount: 12\tReplicationFactor: 1\tConfigs: " +
				"cleanup.policy=compact,delete,retention.ms=1000\n" +
				"\tTopic: orders\tPartition: 0\tLeader: 1\tReplicas: 1\tIsr: 1\tElr: \tLastKnownElr: \n" +
				"Topic:plain\tPartitionCount:1\tReplicationFactor:1\tConfigs:\n\tTopic: plain\tPartition: 0\tLeader: " +
				"1\tReplicas: 1\tIsr: 1\n"},
	} {
		var s TopicSettings
		if err := s.Read(c.text); err != nil {
			t.Errorf("reading %s: %v", c.name, err)
			continue
		}
		if n := s.Partitions["orders"]; c.name == "kafka-topics" && n != 12 {
			t.Errorf("%s: orders has %d partitions", c.name, n)
		}
		if got := s.Described["orders"]; !maps.Equal(got,
			map[string]string{"cleanup.policy": "compact,delete", "retention.ms": "1000"}) {
			t.Errorf("%s: orders has %v", c.name, got)
		}
		if got, there := s.Described["plain"]; !there || len(got) > 0 || len(s.Described) != 2 || s.Given != nil {
			t.Errorf("%s: got %+v, want 2 described topics, plain without configs, and no given configs", c.name, s)
		}
	}
	var s TopicSettings
	if err := s.Read("# ours\norders:retention.ms=5\n\norders:cleanup.policy=compact,delete\n"); err != nil ||
		!maps.Equal(s.Given["orders"], map[string]string{"retention.ms": "5", "cleanup.policy": "compact,delete"}) {
		t.Errorf("the given configs: got %+v, %v, want retention.ms and cleanup.policy of orders", s, err)
	}
	for _, bad := range []string{"orders", "orders:retention.ms", ":a=b", "  retention.ms=1000",
		"Error while executing config command"} {
		if err := new(TopicSettings).Read(bad); err == nil {
			t.Errorf("%q was read", bad)
		}
	}
}

// Kafka's server.properties, which this run doesn't get, had a longer retention.
func TestRun_records_that_Kafka_still_had_are_kept(t *testing.T) {
	root := filepath.ToSlash(t.TempDir())
	const day = 24 * time.Hour
	stopped := time.UnixMilli(testNow).Add(6 * day)
	k := newKafkaDir(t, vfs.OS(), root+"/kafka", 1)
	ancient := func() []byte {
		return batch.NewBuilder().Append(stopped.Add(-30*day).UnixMilli(), nil, []byte("v")).Build()
	}
	k.partition("old", 0, 0, ancient())
	k.partition("young", 0, 1)
	k.partition("own", 0, 0, ancient())
	k.stop(true)
	testkit.Check(t, os.Chtimes(root+"/kafka/recovery-point-offset-checkpoint", stopped, stopped))
	for _, c := range []struct {
		static map[string]string
		old    map[string]string
	}{{nil, map[string]string{"retention.ms": "-1"}},
		{map[string]string{"log.retention.hours": "1"}, map[string]string{}}} {
		ours := root + "/ours" + c.static["log.retention.hours"]
		var settings []config.Setting
		for name, value := range c.static {
			settings = append(settings, config.Setting{Name: name, Value: value})
		}
		static, err := config.NewStatic(settings...)
		testkit.Check(t, err)
		_, out, err := adoptAll(t, vfs.OS(), func(o *Options) {
			o.Static, o.From, o.DataDirs, o.MetadataDir = static, []string{root + "/kafka"}, []string{ours}, ours
			o.TopicSettings.Described = map[string]map[string]string{"old": {}, "young": {}, "own": {"retention.ms": "5"}}
		})
		if err != nil {
			t.Fatalf("adopting: %v\n%s", err, out)
		}
		img, err := quorum.ReadImage(vfs.OS(), ours, 1)
		testkit.Check(t, err)
		for name, want := range map[string]map[string]string{"old": c.old, "young": {}, "own": {"retention.ms": "5"}} {
			if got := img.Configs(metadata.ConfigResource{Type: metadata.ResourceTopic, Name: name}); !maps.Equal(got, want) {
				t.Errorf("with %v %s has %v, want %v", c.static, name, got, want)
			}
		}
	}
}

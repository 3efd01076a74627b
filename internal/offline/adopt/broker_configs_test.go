package adopt

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kbin"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/vfs"
)

// twoKafkaBrokers creates /kafka1 with the topic a, and /kafka2 with the topic b. Each config is OWNER:KEY=VALUE, where
// OWNER is a topic, a broker's ID, or empty for the cluster.
func twoKafkaBrokers(t *testing.T, configs string) vfs.FS {
	t.Helper()
	fsys := vfs.NewMem(vfs.MemOptions{Now: func() time.Time { return time.UnixMilli(testNow) }})
	records := batch.NewBuilder()
	add := func(kind byte, fields []byte) {
		const version, noTags = 0, 0
		records.Append(testNow, nil, append(append([]byte{frameVersion, kind, version}, fields...), noTags))
	}
	for node, name := range map[int32]string{1: "a", 2: "b"} {
		k := newKafkaDir(t, fsys, fmt.Sprint("/kafka", node), int(node))
		k.partition(name, 0, 1)
		k.stop(true)

		id, replicas := topicID(name), kbin.AppendInt32(kbin.AppendCompactArrayLen(nil, 1), node)
		add(kindTopic, kbin.AppendUuid(kbin.AppendCompactString(nil, name), id))
		partition := append(append(kbin.AppendUuid(kbin.AppendInt32(nil, 0), id), replicas...), replicas...)
		partition = kbin.AppendCompactArrayLen(kbin.AppendCompactArrayLen(partition, 0), 0)
		add(kindPartition, kbin.AppendInt64(kbin.AppendInt32(partition, node), 0)) // the leader, and both epochs
	}
	for _, c := range strings.Fields(configs) {
		owner, pair, _ := strings.Cut(c, ":")
		key, value, _ := strings.Cut(pair, "=")
		fields := []byte{byte(metadata.ResourceBroker)}
		if owner == "a" || owner == "b" {
			fields[0] = byte(metadata.ResourceTopic)
		}
		for _, text := range []string{owner, key, value} {
			fields = kbin.AppendCompactString(fields, text)
		}
		add(kindConfig, fields)
	}
	put(t, fsys, "/kafka1/__cluster_metadata-0/00000000000000000000.log", records.Build())
	return fsys
}

// cleanupOf returns the effective cleanup.policy, retention.ms and retention.bytes of an imported topic.
func cleanupOf(t *testing.T, fsys vfs.FS, static *config.Static, topic string) string {
	t.Helper()
	l := ourImage(t, fsys).Layers(static, 1, topic)
	return fmt.Sprintf("[%s] %s %s", l.Effective(config.Topic, "cleanup.policy"),
		l.Effective(config.Topic, "retention.ms"), l.Effective(config.Topic, "retention.bytes"))
}

func TestRun_topics_keep_what_any_source_broker_kept(t *testing.T) {
	static, err := config.NewStatic(config.Setting{Name: "log.retention.hours", Value: "1"},
		config.Setting{Name: "log.retention.bytes", Value: "500"})
	testkit.Check(t, err)
	const fromFile = "[delete] 3600000 500"
	for name, c := range map[string]struct {
		configs string
		brokers int
		want    string
		says    string
	}{
		"no dynamic configs":     {"", 2, fromFile, ""},
		"a cluster-wide default": {":log.retention.ms=9000000", 2, "[delete] 9000000 500", ""},
		"a broker's own values": {
			":log.retention.ms=5 1:log.retention.ms=9000000 1:log.retention.bytes=-1 1:log.cleanup.policy=compact", 1,
			"[compact] 9000000 -1", "log.retention.ms=9000000 of broker 1 is imported as the default for all brokers"},
		"a shorter retention": {"1:log.retention.ms=5", 1, "[delete] 5 500", "log.retention.ms=5 of broker 1 is imported"},
		"a topic's own value": {"1:log.retention.ms=9000000 a:retention.ms=7", 1, "[delete] 7 500", "is imported"},
		"a broker that is no source": {"2:log.retention.ms=5", 1, fromFile,
			"configs of broker 2 are not imported: log.retention.ms\n"},
		"different limits": {"1:log.retention.ms=-1 2:log.retention.ms=5 1:log.retention.bytes=6 2:log.retention.bytes=700",
			2, "[delete] -1 700", `log.retention.bytes is "6" on broker 1, "700" on broker 2, so the largest limit applies`},
		"the other broker inherits more": {"1:log.retention.ms=5", 2, fromFile,
			"configs of broker 1 are not imported: log.retention.ms\n"},
		"different policies": {"1:log.cleanup.policy=compact", 2, "[delete] -1 -1", "no policy of their own"},
		"different policies, and a topic's own": {"1:log.cleanup.policy=compact a:cleanup.policy=delete", 2, fromFile,
			"retention.bytes: b\n"},
		"a limit that one broker ignored": {"1:log.cleanup.policy=compact a:retention.ms=7", 2, "[] 7 -1", "own"},
		"a limit that both applied": {"1:log.cleanup.policy=compact,delete a:retention.ms=7", 2,
			"[delete] 7 -1", "own"},
		"the same policy in another order": {"1:log.cleanup.policy=compact,delete 2:log.cleanup.policy=delete,compact", 2,
			"[compact,delete] 3600000 500", "is imported"},
		"other configs": {"1:log.roll.ms=5 1:listener.name.a.ssl.key.password=hidden", 1, fromFile,
			"configs of broker 1 are not imported: listener.name.a.ssl.key.password, log.roll.ms\n"},
	} {
		t.Run(name, func(t *testing.T) {
			fsys := twoKafkaBrokers(t, c.configs)
			_, out, err := adoptAll(t, fsys, func(o *Options) {
				o.Static, o.From = static, []string{"/kafka1", "/kafka2"}[:c.brokers]
			})
			expect.RequireNoError(t, "the import", err)
			expect.Equal(t, "policy, time and size of topic a", cleanupOf(t, fsys, static, "a"), c.want)
			if !strings.Contains(out, c.says) || strings.Contains(out, "note:") != (c.says != "") {
				t.Errorf("want a note with %q, or none if that is empty:\n%s", c.says, out)
			}
			expect.Equal(t, "the output has the password", strings.Contains(out, "hidden"), false)
		})
	}
}

// A later run can't change the defaults, because other topics have them.
func TestRun_a_later_run_puts_a_longer_retention_on_its_topics(t *testing.T) {
	for retention, want := range map[string]string{"-1": "[delete] -1 -1", "5": "[delete] 604800000 -1"} {
		fsys := twoKafkaBrokers(t, "2:log.retention.ms="+retention)
		for _, topic := range []string{"a", "b"} {
			_, _, err := adoptAll(t, fsys, func(o *Options) {
				o.From, o.Topics = []string{"/kafka1", "/kafka2"}, regexp.MustCompile(topic)
			})
			expect.RequireNoError(t, "importing "+topic, err)
		}
		expect.Equal(t, "the first topic", cleanupOf(t, fsys, nil, "a"), "[delete] 604800000 -1")
		expect.Equal(t, "the later topic", cleanupOf(t, fsys, nil, "b"), want)
	}
}

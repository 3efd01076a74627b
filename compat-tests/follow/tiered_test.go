package follow

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func startTiered(t *testing.T, flags ...string) *proc.Broker {
	return proc.Start(t, append(flags, "--tiered-storage", t.TempDir(), "--set", "remote.log.manager.task.interval.ms=100",
		"--set", "log.retention.check.interval.ms=100")...)
}

func (s side) awaitLocalStart(topic string, want int64) {
	s.t.Helper()
	testkit.Eventually(s.t, patience, func() error { return same(s.list(topic, s.ListLocalLogStartOffsets)[0], want) })
}

// tieringOf returns a topic's own settings of tiered storage.
func (s side) tieringOf(topic string) string {
	var settings []string
	for _, c := range testkit.Must(s.DescribeTopicConfigs(s.t.Context(), topic))[0].Configs {
		if c.Source == kmsg.ConfigSourceDynamicTopicConfig && strings.Contains("remote local", strings.Split(c.Key, ".")[0]) {
			settings = append(settings, c.Key+"="+c.MaybeValue())
		}
	}
	slices.Sort(settings)
	return fmt.Sprint(settings)
}

func TestTiered_source_and_target(t *testing.T) {
	t.Parallel()
	from := at(t, startTiered(t).Addr)
	from.create("archive", 1, "remote.storage.enable=true", "local.retention.ms=1")
	from.create("plain", 1)
	from.create("table", 1, "cleanup.policy=compact")
	from.write("archive", 0, 5)
	from.awaitLocalStart("archive", 5)

	const tiered = "[local.retention.ms=1 remote.storage.enable=true]"
	for _, c := range []struct {
		name   string
		broker *proc.Broker
		want   string
	}{
		{"no tier", proc.Start(t), "[] [] []"},
		{"a tier", startTiered(t), tiered + " [] []"},
		{"tiered by default", startTiered(t, "--set", "kbroker.log.remote.storage.enable=true"),
			tiered + " [remote.storage.enable=true] []"},
	} {
		t.Run(c.name, func(t *testing.T) {
			b, here := steered{t, c.broker}, at(t, c.broker.Addr)
			b.follow("start", "prod", "--from", from.addr, "--interval", "200ms")
			awaitSame(from, here, "archive")
			here.awaitLocalStart("archive", 0)
			b.follow("promote", "prod", "--quiet", "100ms")
			testkit.Check(t, same(here.tieringOf("archive")+" "+here.tieringOf("plain")+" "+here.tieringOf("table"), c.want))
			if strings.HasPrefix(c.want, tiered) {
				here.awaitLocalStart("archive", 5)
			}
			here.write("archive", 0, 1)
			testkit.Check(t, same(len(here.read("archive")), 6))
		})
	}
}

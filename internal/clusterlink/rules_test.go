package clusterlink

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/metadata/metadatatest"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/scenario"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// arguments are the NAME=VALUE words of a command. A value lists one item per partition of the topic t.
type arguments map[string]string

func (a arguments) number(name string) int64 {
	return testkit.Must(strconv.ParseInt("0"+a[name], 10, 64))
}

// offsets reads items such as 5, 5@2 with a leader epoch, and ? for an error.
func (a arguments) offsets(name string) map[partition]listed {
	all := map[partition]listed{}
	for n, item := range strings.FieldsFunc(a[name], func(r rune) bool { return r == ',' }) {
		var l listed
		if count, _ := fmt.Sscanf(item, "%d@%d", &l.offset, &l.leaderEpoch); count == 0 {
			l.err = kerr.LeaderNotAvailable
		}
		all[partition{Topic: "t", Partition: int32(n)}] = l
	}
	return all
}

func (a arguments) committed(name string) groupOffsets {
	all := groupOffsets{}
	for tp, l := range a.offsets(name) {
		all[tp] = committed{offset: l.offset}
	}
	return all
}

func (a arguments) groupView() groupView {
	v := groupView{source: a.committed("source"), local: a.committed("local"), ranges: map[partition]mirroredRange{}}
	for tp, end := range a.offsets("ends") {
		v.ranges[tp] = mirroredRange{a.offsets("sourcestarts")[tp].offset, a.offsets("starts")[tp].offset, end.offset,
			a["sealed"] != ""}
	}
	if v.moved = a["moved"] != ""; a["baseline"] != "" {
		v.baseline = metadata.Baseline{"t": a.number("baseline")}
	}
	return v
}

// TestScenarios runs the rules for promotions and groups. Times are in seconds.
func TestScenarios(t *testing.T) {
	scenario.Run(t, "testdata", func(t *testing.T) scenario.Driver {
		var p attempt
		return func(command string) []string {
			parsed := scenario.Parse(t, command)
			a := arguments(parsed.Named)
			outcome := func(err error) []string {
				if err == nil {
					return []string{"ok"}
				}
				return []string{strings.Split(err.Error(), ": This")[0]}
			}
			now := time.Unix(1000+a.number("at"), 0)
			switch parsed.Verb {
			case "promote":
				p = attempt{Promotion: metadata.Promotion{QuietMillis: a.number("quiet") * 1000,
					DirectQuietMillis: a.number("direct") * 1000}}
				return nil
			case "source":
				if a["stable"] == "" {
					a["stable"] = a["ends"]
				}
				return outcome(p.checkQuiet(now, a.offsets("stable"), a.offsets("ends")))
			case "local":
				return outcome(p.checkCaughtUp(a.offsets("ends")))
			case "reports":
				var reports []metadata.DrainReport
				for tp, l := range a.offsets("offsets") {
					reports = append(reports, drained(l.offset, (1000+a.offsets("written")[tp].offset)*1000))
				}
				return outcome(p.checkNoDirectWrites(now, reports))
			case "force":
				var producers []producerState
				for _, tp := range sortedPartitions(a.offsets("open")) {
					producers = append(producers, producerState{tp, 7, a.offsets("markers")[tp].offset > 0,
						a.offsets("open")[tp].offset})
				}
				local, source := a.offsets("local"), a.offsets("source")
				return append(splitTransactions(producers, local, source),
					"difference: "+strings.Split(forcedDifference(withEnds([]string{"t"}, local)[0], source), ": LEADER")[0]+".")
			case "group":
				v, commits := a.groupView(), "commit"
				next := v.offsetsToCommit(a["renew"] != "")
				for _, tp := range sortedPartitions(next) {
					commits += fmt.Sprintf(" %v=%d", tp, next[tp].offset)
				}
				return []string{commits, fmt.Sprintf("%v (problem: %t)", v.status(), v.status().State.IsProblem())}
			}
			t.Fatal("unknown command", command)
			return nil
		}
	})
}

func TestMirroredSettings(t *testing.T) {
	defaults := config.Layers{Static: metadatatest.Static(t)}
	for name, c := range map[string]struct {
		own, inherited map[string]string
		want           string
	}{
		"an own value that equals our default": {own: map[string]string{"cleanup.policy": "delete"},
			want: "map[cleanup.policy:delete] []"},
		"inherited values": {inherited: map[string]string{"cleanup.policy": "delete", "retention.ms": "5", "vendor.x": "1",
			"local.retention.ms": "1", "min.insync.replicas": "2"}, want: "map[retention.ms:5] []"},
		"Kafka 3.9's timestamps": {inherited: map[string]string{timestampAfter: noLimit, timestampBefore: noLimit,
			timestampDifference: noLimit}, want: "map[message.timestamp.after.max.ms:" + noLimit + "] []"},
		"the timestamp limit before Kafka 3.6": {own: map[string]string{timestampDifference: "9", timestampBefore: "8"},
			want: "map[message.timestamp.after.max.ms:9 message.timestamp.before.max.ms:8] []"},
		"unsupported values": {own: map[string]string{"vendor.x": "1", "remote.storage.enable": "true",
			"leader.replication.throttled.replicas": "*"}, inherited: map[string]string{"segment.bytes": "14"},
			want: "map[] [segment.bytes=14 vendor.x=1]"},
	} {
		entries := append(configEntries(kmsg.ConfigSourceDefaultConfig, c.inherited),
			configEntries(kmsg.ConfigSourceDynamicTopicConfig, c.own)...)
		if got := fmt.Sprint(mirroredSettings(entries, defaults, false)); got != c.want {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
	}
}

func TestSummary(t *testing.T) {
	items := strings.Split("a b c d e f g h i j", " ")
	expect.Equal(t, "summaries of 8 and 10 items", summary(items[:8], "")+" "+summary(items, ""),
		"abcdefgh abcdefghand 2 more")
}

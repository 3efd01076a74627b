package setup_test

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/kbroker/kbroker/internal/control"
	"github.com/kbroker/kbroker/internal/control/rest"
	"github.com/kbroker/kbroker/internal/localcluster"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestApply_keeps_old_records_or_warns(t *testing.T) {
	const day = 24 * time.Hour
	for name, c := range map[string]struct {
		age                      time.Duration
		config, brokerSetting    string
		wantUnlimited, wantsGone bool
	}{
		"last month's records stay":     {age: 30 * day, wantUnlimited: true},
		"records about to expire stay":  {age: 7*day - time.Minute, wantUnlimited: true},
		"recent records change nothing": {age: day},
		"compaction needs no change":    {age: 30 * day, config: "cleanup.policy: compact"},
		"append time needs no change":   {age: 30 * day, config: "message.timestamp.type: LogAppendTime"},
		"a long retention is no reason": {age: 30 * day, config: "retention.ms: 60d"},
		"the topic's retention warns":   {age: 30 * day, config: "retention.ms: 7d", wantsGone: true},
		"the broker's retention warns":  {age: 30 * day, brokerSetting: "log.retention.hours", wantsGone: true},
	} {
		t.Run(name, func(t *testing.T) {
			var log testkit.Output
			s := spec(write(t, fmt.Sprintf("topics: {name: t, config: {%s}, records: [{key: k, timestamp: %d}]}",
				c.config, time.Now().Add(-c.age).UnixMilli())), "memory:")
			s.Logger = slog.New(slog.NewTextHandler(&log, nil))
			if c.brokerSetting != "" {
				s.Settings[c.brokerSetting] = "168"
			}
			cluster, err := localcluster.Start(t.Context(), s)
			testkit.Check(t, err)
			defer cluster.Close()

			for _, when := range []string{"at startup", "after a reset"} {
				result := testkit.Must(cluster.Control().RetainTopic(t.Context(), control.TopicName{Topic: "t"}))
				if gone := result.Removed > 0; gone != c.wantsGone {
					t.Errorf("%s: retention deleted the record: %v, want %v", when, gone, c.wantsGone)
				}
				if unlimited := result.Topic.Config["retention.ms"] == "-1"; unlimited != c.wantUnlimited {
					t.Errorf("%s: the retention is unlimited: %v, want %v", when, unlimited, c.wantUnlimited)
				}
				report := testkit.Must(cluster.Control().Report(t.Context(), rest.Nothing{})).Text
				if warns := strings.Contains(report, "expired-on-arrival"); warns != c.wantsGone {
					t.Errorf("%s: the report warns: %v, want %v:\n%s", when, warns, c.wantsGone, report)
				}
				testkit.Must(cluster.Control().Reset(t.Context(), control.ResetRequest{}))
			}

			wantLogged := 0
			if c.wantsGone {
				wantLogged = 1
			}
			if n := strings.Count(log.String(), "retention will delete records"); n != wantLogged {
				t.Errorf("got %d warnings, want %d:\n%s", n, wantLogged, log.String())
			}
		})
	}
}

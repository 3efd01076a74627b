package lookup_test

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/kbroker/kbroker/internal/cli/lookup"
	"github.com/kbroker/kbroker/internal/control/faults"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestLeaderSizes_are_unknown_if_they_are_denied_or_slow(t *testing.T) {
	withShop(t, 0, 0, func(s shop) {
		orders := testkit.Must(kadm.NewClient(s.producer).ListTopics(s.t.Context()))["orders"]
		size := func(user string) int64 {
			return lookup.LeaderSizes(s.t.Context(), s.client(user), orders).Of("orders", 0)
		}
		expect.Equal(s.t, "admin sees a size", size("admin") > 0, true)
		expect.Equal(s.t, "size for a user without Describe on the cluster", size("reader"), -1)
		expect.Equal(s.t, "logged denials", s.log.Take("request denied"), nil)

		testkit.Must(s.brokers.Control().Fail(s.t.Context(), faults.Rule{API: "DescribeLogDirs", NoAnswer: true}))
		start := time.Now()
		expect.Equal(s.t, "size from an unresponsive broker", size("admin"), -1)
		expect.Equal(s.t, "time waited", time.Since(start), 3*time.Second)
	})
}

package control_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kbroker/kbroker/internal/localcluster"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestEachShard_repeats_its_work_only_if_the_coordinator_is_changing(t *testing.T) {
	for name, c := range map[string]struct {
		// results has the result of each attempt. The cluster changes after each but the last.
		results  []error
		want     string
		timesOut bool
	}{
		"a stable coordinator": {[]error{nil}, "<nil>", false},
		"a new coordinator":    {[]error{kerr.NotCoordinator, kerr.CoordinatorLoadInProgress, nil}, "<nil>", false},
		"no new coordinator":   {[]error{kerr.NotCoordinator}, "its coordinator is changing", true},
		"another error":        {[]error{kerr.InvalidGroupID}, kerr.InvalidGroupID.Description, false},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				cluster := testkit.Must(localcluster.Start(t.Context(), localcluster.Spec{Brokers: 1, InProcess: true,
					Settings: map[string]string{"offsets.topic.num.partitions": "1"}}))
				defer func() { testkit.Check(t, cluster.Close()) }()
				ctl := cluster.Control()
				testkit.Check(t, ctl.MakeOffsetsTopic(t.Context()))
				synctest.Wait()

				ctx, cancel := context.WithTimeout(t.Context(), time.Second)
				defer cancel()
				attempts := 0
				err := ctl.EachGroupShard(ctx, func() error {
					attempts++
					if attempts < len(c.results) {
						ctl.BrokersChanged()
					}
					return c.results[min(attempts, len(c.results))-1]
				})
				expect.Equal(t, "whether it has timed out", ctx.Err() != nil, c.timesOut)
				if !strings.Contains(fmt.Sprint(err), c.want) {
					t.Errorf("error: got %v, want %q in it", err, c.want)
				}
				if ctx.Err() == nil { // until the timeout, any event in the cluster causes another attempt
					expect.Equal(t, "attempts", attempts, len(c.results))
				}
			})
		})
	}
}

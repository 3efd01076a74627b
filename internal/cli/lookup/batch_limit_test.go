package lookup_test

import (
	"math"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/kbroker/kbroker/internal/cli/lookup"
	"github.com/kbroker/kbroker/internal/testutil/expect"
)

// configLookups counts a client's DescribeConfigs requests.
type configLookups struct{ atomic.Int32 }

func (l *configLookups) OnBrokerWrite(_ kgo.BrokerMetadata, key int16, _ int, _, _ time.Duration, _ error) {
	if key == kmsg.DescribeConfigs.Int16() {
		l.Add(1)
	}
}

func TestBatchLimit_omits_a_lookup_that_would_be_denied(t *testing.T) {
	withShop(t, 0, 0, func(s shop) {
		lookups := func(user string, opts ...kgo.Opt) int32 {
			var sent configLookups
			admin := kadm.NewClient(s.client(user, append(opts, kgo.WithHooks(&sent))...))
			new(lookup.BatchLimit).SetFromTopic(s.t.Context(), admin, "orders", math.MaxInt64)
			return sent.Load()
		}
		expect.Equal(s.t, "lookups without DESCRIBE_CONFIGS", lookups("monitor"), 0)
		expect.Equal(s.t, "lookups with DESCRIBE_CONFIGS", lookups("admin"), 1)
		expect.Equal(s.t, "lookups if no operations are reported", lookups("monitor", kgo.MaxVersions(kversion.V2_2_0())), 1)
	})
}

package franzgo

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// pauses has the longest pause that a broker has asked a client for.
type pauses struct{ longest atomic.Int64 }

func (p *pauses) OnBrokerThrottle(_ kgo.BrokerMetadata, d time.Duration, afterResponse bool) {
	if afterResponse && int64(d) > p.longest.Load() {
		p.longest.Store(int64(d))
	}
}

func TestQuotas_QUOTA_03_a_client_is_told_to_pause(t *testing.T) {
	t.Parallel()
	b := proc.Start(t)
	ctx := testkit.Within(t, time.Minute)
	p := &pauses{}
	cl := testkit.ClientOf(t, b.Addr, kgo.ClientID("app"), kgo.WithHooks(p), kgo.AllowAutoTopicCreation(),
		kgo.ProducerBatchCompression(kgo.NoCompression()))
	produce := func() {
		t.Helper()
		testkit.Produce(t, cl, &kgo.Record{Topic: "t", Value: make([]byte, 500_000)})
	}
	produce()
	if d := p.longest.Load(); d != 0 {
		t.Errorf("without a quota: %v", time.Duration(d))
	}
	quota := kadm.AlterClientQuotaEntry{Entity: kadm.ClientQuotaEntity{{Type: "client-id", Name: new("app")}},
		Ops: []kadm.AlterClientQuotaOp{{Key: "producer_byte_rate", Value: 45_000}}}
	set, err := kadm.NewClient(cl).AlterClientQuotas(ctx, []kadm.AlterClientQuotaEntry{quota})
	if err != nil || set[0].Err != nil {
		t.Fatalf("setting the quota: got %+v, %v, want no error", set, err)
	}
	// This takes what it may send in 11.1 seconds, of which 10 to 11 are free, whatever the machine's speed. The tests of
	// handlers check the exact pause.
	produce()
	if d := time.Duration(p.longest.Load()); d <= 0 || d > 2*time.Second {
		t.Errorf("told to pause for %v", d)
	}
	produce()
}

package broker

import (
	"log/slog"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/goleak"

	"github.com/kbroker/kbroker/internal/testutil/configtest"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// memberlist's probe of another member that has just stopped waits a second for a response, even if the prober has
// stopped, too.
func TestMain(m *testing.M) {
	goleak.VerifyTestMain(m, goleak.IgnoreAnyFunction("github.com/hashicorp/memberlist.(*Memberlist).probeNode"))
}

func started(t *testing.T, settings map[string]string) (*Broker, *testkit.Output) {
	t.Helper()
	lines := &testkit.Output{}
	b, err := Start(t.Context(), configtest.New(t, settings),
		slog.New(slog.NewTextHandler(lines, &slog.HandlerOptions{Level: slog.LevelDebug})))
	testkit.Check(t, err)
	t.Cleanup(func() {
		if err := b.Stop(); err != nil {
			t.Error(err)
		}
	})
	return b, lines
}

// alter changes settings of all brokers at run time.
func alter(t *testing.T, cl *kgo.Client, settings map[string]string) {
	t.Helper()
	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	res := kmsg.NewIncrementalAlterConfigsRequestResource()
	res.ResourceType = kmsg.ConfigResourceTypeBroker
	for name, value := range settings {
		c := kmsg.NewIncrementalAlterConfigsRequestResourceConfig()
		c.Name, c.Value = name, &value
		res.Configs = append(res.Configs, c)
	}
	req.Resources = append(req.Resources, res)
	resp, err := req.RequestWith(t.Context(), cl)
	if err != nil || resp.Resources[0].ErrorCode != 0 {
		t.Fatalf("IncrementalAlterConfigs: got %v, %v, want no error", resp, err)
	}
}

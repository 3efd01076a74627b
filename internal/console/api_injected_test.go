package console_test

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/internal/control/faults"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestRequests_mark_an_injected_error(t *testing.T) {
	withConsole(t, "orders:1", func(f *fixture) {
		rule := faults.Rule{API: "Heartbeat", Error: "GROUP_AUTHORIZATION_FAILED"}
		testkit.Must(f.brokers.Control().Fail(f.t.Context(), rule))
		for range 2 {
			testkit.Must(f.client.Broker(1).Request(f.t.Context(), &kmsg.HeartbeatRequest{Group: "billing"}))
		}
		f.expect("GET requests?api=Heartbeat&failed=1", `{"rows": [{"injected": null},
			{"errors": ["GROUP_AUTHORIZATION_FAILED"], "injected": "GROUP_AUTHORIZATION_FAILED"}]}`)
	})
}

package native_test

import (
	"strings"
	"testing"

	"github.com/kbroker/kbroker/kbrokertest"
)

func TestClientList_prints_the_others_and_fails_if_a_broker_does_not_report(t *testing.T) {
	t.Parallel()
	c := kbrokertest.StartCluster(t, 2, kbrokertest.Topic("orders", 1))
	s := shell{t, c.Addrs()[0]}
	s.want("", "client list --topic orders", "No client has produced to or fetched from topic orders in the last minute.")
	s.want("", "client --topic orders --json", `{"clients":[]}`)

	// The first request lists the brokers, and may go to either.
	c.Fail(t, kbrokertest.Fault{API: "DescribeCluster", Skip: 1, Error: "UNKNOWN_SERVER_ERROR"})
	var notices strings.Builder
	out, err := s.executeWith(t.Context(), &notices, "", "client", "--json", "-b", s.broker)
	if err == nil || !strings.Contains(err.Error(), "cannot list the clients of 1 broker") {
		t.Errorf("the error: got %v, want one that names the broker", err)
	}
	if !strings.Contains(out, `"clientId":"kbroker-tools"`) || !strings.Contains(out, `"missingBrokers":[{"broker":`) {
		t.Errorf("the output: want the command's own row and the missing broker, got %s", out)
	}
	if !strings.Contains(notices.String(), "are missing: UNKNOWN_SERVER_ERROR") {
		t.Errorf("the notices: want the reason, got %q", notices.String())
	}
}

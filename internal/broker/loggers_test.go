package broker

import (
	"strconv"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Changing the level of one part or of all changes what is logged. After a restart, the configured level applies again.
func TestLoggers_levels_change_at_run_time_CFGAPI_19(t *testing.T) {
	b, lines := started(t, map[string]string{"log-level": "error"})
	cl := testkit.ClientOf(t, b.Addrs()[0])
	set := func(name, level string) {
		t.Helper()
		req := kmsg.NewPtrIncrementalAlterConfigsRequest()
		res := kmsg.NewIncrementalAlterConfigsRequestResource()
		res.ResourceType, res.ResourceName = kmsg.ConfigResourceTypeBrokerLogger, "1"
		res.Configs = []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: name, Op: kmsg.IncrementalAlterConfigOpSet,
			Value: &level}}
		req.Resources = append(req.Resources, res)
		resp, err := cl.Broker(1).Request(t.Context(), req)
		testkit.Check(t, err)
		if code := resp.(*kmsg.IncrementalAlterConfigsResponse).Resources[0].ErrorCode; code != 0 {
			t.Fatalf("setting the level %s=%s: %v", name, level, kerr.ErrorForCode(code))
		}
	}
	const ofHandlers, ofBroker = "configs altered", "connection limits set"
	limits := 0
	logged := func(line string) bool { // whether a change of a connection limit is logged
		limits++
		before := strings.Count(lines.String(), line)
		alter(t, cl, map[string]string{"max.connections.per.ip": strconv.Itoa(1000 + limits)})
		return strings.Count(lines.String(), line) > before
	}
	if lines.String() != "" || logged(ofHandlers) {
		t.Errorf("at level error the log has %q", lines)
	}
	set("handlers", "INFO")
	if !logged(ofHandlers) || logged(ofBroker) {
		t.Errorf("with handlers=INFO the log has %q", lines)
	}
	set("root", "DEBUG")
	if !logged(ofHandlers) || !logged(ofBroker) {
		t.Errorf("with root=DEBUG the log has %q", lines)
	}
	set("broker", "INFO")
	if logged(ofBroker) {
		t.Errorf("with broker=INFO the log has %q", lines)
	}
	set("handlers", "ERROR")
	if logged(ofHandlers) {
		t.Errorf("with handlers=ERROR the log has %q", lines)
	}
}

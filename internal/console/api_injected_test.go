package console_test

import (
	"fmt"
	"net"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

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

// sendUnderFault adds a fault for Heartbeat, and sends one and then a ListGroups request without reading a response.
func (f *fixture) sendUnderFault(rule faults.Rule) net.Conn {
	rule.API = "Heartbeat"
	testkit.Must(f.brokers.Control().Fail(f.t.Context(), rule))
	conn := testkit.Must(f.brokers.Dial(f.t.Context(), "tcp", f.brokers.Addr(1)))
	f.t.Cleanup(func() { conn.Close() })
	testkit.Must(conn.Write(append(testkit.Frame("raw", &kmsg.HeartbeatRequest{Group: "billing"}, 1),
		testkit.Frame("raw", &kmsg.ListGroupsRequest{}, 2)...)))
	synctest.Wait()
	return conn
}

// numberOf returns the number of the only request of an API.
func (f *fixture) numberOf(api string) string {
	row := f.expect("GET requests?client=raw&api="+api, `{"rows": [{}]}`)["rows"].([]any)[0]
	return fmt.Sprint(row.(map[string]any)["number"])
}

func TestRequests_show_a_delayed_response_once_it_is_sent(t *testing.T) {
	withConsole(t, "", func(f *fixture) {
		f.sendUnderFault(faults.Rule{Delay: 3 * time.Second, Error: "GROUP_AUTHORIZATION_FAILED"})
		heartbeat, behind := f.numberOf("Heartbeat"), f.numberOf("ListGroups")
		f.expect("GET requests?client=raw", `{"rows": [{"api": "ListGroups", "unanswered": "waiting", "effects": null},
			{"api": "Heartbeat", "unanswered": "waiting", "effects": ["delay"], "pending": true, "errors": null}]}`)
		f.expect("GET request?number="+heartbeat, `{"request": {}, "response": null}`)

		time.Sleep(time.Minute)
		f.expect("GET request?number="+heartbeat, `{"took": 3e9, "unanswered": null, "effects": ["delay"], "response": {},
			"injected": "GROUP_AUTHORIZATION_FAILED"}`)
		f.expect("GET requests/revised?number=999&number="+behind, `[{"took": 3e9, "unanswered": null, "pending": null}]`)
		f.rejects(http.StatusBadRequest, "GET requests/revised?number=x")
	})
}

func TestRequests_show_no_response_that_was_not_sent(t *testing.T) {
	for name, c := range map[string]struct {
		rule faults.Rule
		want string
	}{
		"withheld":         {faults.Rule{NoAnswer: true}, `"unanswered": "withheld", "effects": ["noAnswer"]`},
		"client timed out": {faults.Rule{Delay: time.Hour}, `"unanswered": "disconnected", "effects": ["delay"]`},
		"closed before":    {faults.Rule{Close: faults.Before}, `"unanswered": "closed", "effects": ["close"]`},
		"closed after":     {faults.Rule{Close: faults.After}, `"unanswered": "closed", "effects": ["close"]`},
	} {
		t.Run(name, func(t *testing.T) {
			withConsole(t, "", func(f *fixture) {
				conn := f.sendUnderFault(c.rule)
				time.Sleep(time.Second)
				conn.Close()
				time.Sleep(2 * time.Hour)
				f.expect("GET request?number="+f.numberOf("Heartbeat"),
					`{"response": null, "errors": null, "pending": null, `+c.want+`}`)
				f.expectColumn("GET requests?client=raw&q=heartbeat", "api", "Heartbeat") // although it is a poll
				if c.rule.Close == "" {
					f.expect("GET request?number="+f.numberOf("ListGroups"),
						`{"response": null, "unanswered": "disconnected", "took": 1e9}`)
				}
			})
		})
	}
}

func TestRequests_mark_an_injected_throttle(t *testing.T) {
	withConsole(t, "", func(f *fixture) {
		f.sendUnderFault(faults.Rule{Throttle: time.Second})
		f.expect("GET request?number="+f.numberOf("Heartbeat"), `{"effects": ["throttle"], "response": {}}`)
	})
}

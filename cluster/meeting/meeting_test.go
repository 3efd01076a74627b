package meeting

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/released"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

var older, younger = Cluster{Key: "z", FoundedMillis: 1}, Cluster{Key: "a", FoundedMillis: 2}

// broker returns a registration that has seen the brokers a, b and c. Each trait changes it.
func broker(name string, state State, traits ...string) Registration {
	r := Registration{Name: name, Process: name, State: state, Sees: []string{"a", "b", "c"}}
	for _, trait := range traits {
		switch trait {
		case "silent":
			r.Sees = nil
		case "records":
			r.HasRecords = true
		case "topics":
			r.Topics = 2
		case "obstacle":
			r.Obstacle = "has no key"
		case "older":
			r.Cluster = older
		case "younger":
			r.Cluster = younger
		case "ready":
			r.Ready = true
		}
	}
	return r
}

func TestDecide(t *testing.T) {
	type all = []Registration // the deciding broker comes first
	for name, c := range map[string]struct {
		brokers all
		want    Action
		reason  string
	}{
		"a broker without others runs alone": {
			all{broker("a", Waiting)}, RunAlone, ""},
		"an obstacle allows running alone": {
			all{broker("a", Waiting, "obstacle")}, RunAlone, ""},
		"the first name founds": {
			all{broker("a", Waiting), broker("b", Waiting)}, Found, ""},
		"a later name waits": {
			all{broker("b", Waiting), broker("a", Waiting)}, Continue, "a is about"},
		"topics come before the name": {
			all{broker("b", Waiting, "topics"), broker("a", Waiting)}, Found, ""},
		"records come before topics": {
			all{broker("b", Waiting, "records"), broker("a", Waiting, "topics")}, Found, ""},
		"topics yield to records": {
			all{broker("a", Waiting, "topics"), broker("b", Waiting, "records")}, Continue, "b is about"},
		"a stale broker is no reason to found": {
			all{broker("a", Waiting), broker("b", Waiting, "silent")}, Continue, "expire"},
		"a stale cluster isn't joined": {
			all{broker("a", Waiting), broker("b", Member, "older", "silent")}, Continue, "expire"},
		"a serving broker must stop first": {
			all{broker("a", Waiting), broker("b", Standalone)}, Continue, "yet to stop"},
		"a joining broker must finish first": {
			all{broker("a", Waiting), broker("b", Joining, "older")}, Continue, "yet to stop"},
		"a member is joined": {
			all{broker("a", Waiting, "topics"), broker("b", Member, "older")}, Join, ""},
		"of two clusters, the older is joined": {
			all{broker("a", Waiting), broker("b", Member, "younger"), broker("c", Member, "older")}, Join, ""},
		"records are never discarded": {
			all{broker("a", Waiting, "records"), broker("b", Member, "older")}, Reject, "can't be merged"},
		"an own obstacle rejects": {
			all{broker("a", Waiting, "obstacle"), broker("b", Member, "older")}, Reject, "has no key"},
		"another's obstacle rejects": {
			all{broker("a", Waiting), broker("b", Standalone, "obstacle")}, Reject, "has no key"},
		"no second cluster beside old data": {
			all{broker("a", Waiting), broker("b", Separate)}, Reject, "separate clusters"},

		"a standalone broker stops for a new one": {
			all{broker("a", Standalone), broker("b", Waiting)}, Stop, "b has"},
		"but not for a stale one": {
			all{broker("a", Standalone), broker("b", Waiting, "silent")}, Continue, ""},
		"nor for one that will be rejected": {
			all{broker("a", Standalone), broker("b", Waiting, "obstacle")}, Continue, ""},
		"nor if it couldn't be in a cluster": {
			all{broker("a", Standalone, "obstacle"), broker("b", Waiting)}, Continue, ""},
		"it always stops for one that serves": {
			all{broker("a", Standalone, "obstacle"), broker("b", Standalone, "obstacle")}, Stop, "b has"},

		"joining continues": {
			all{broker("a", Joining, "older"), broker("b", Member, "older")}, Continue, ""},
		"joining ends without a member": {
			all{broker("a", Joining, "older"), broker("b", Joining, "older")}, Stop, "no longer"},
		"a member needs no other": {
			all{broker("a", Member, "older")}, Continue, ""},
		"the younger cluster yields": {
			all{broker("a", Member, "younger"), broker("b", Member, "older", "ready")}, Reject, "older cluster"},
		"but only to one that works": {
			all{broker("a", Member, "younger"), broker("b", Member, "older")}, Continue, ""},
		"the older cluster stays": {
			all{broker("a", Member, "older"), broker("b", Member, "younger", "ready")}, Continue, ""},
		"old data stays what it is": {
			all{broker("a", Separate), broker("b", Member, "older", "ready")}, Continue, ""},
	} {
		t.Run(name, func(t *testing.T) {
			got := Decide(c.brokers[0], c.brokers[1:])
			expect.Equal(t, "the action", got.Action, c.want)
			if !strings.Contains(got.Reason, c.reason) {
				t.Errorf("the reason: got %q, want it to contain %q", got.Reason, c.reason)
			}
			if c.want == Join {
				expect.Equal(t, "the cluster to join", got.Cluster, older)
			}
		})
	}
}

func TestDecide_exactly_one_of_the_waiting_brokers_founds(t *testing.T) {
	traits := []string{"", "topics", "records"}
	for n := range 27 {
		a, b, c := broker("a", Waiting, traits[n%3]), broker("b", Waiting, traits[n/3%3]), broker("c", Waiting, traits[n/9])
		founders := 0
		for _, order := range [][]Registration{{a, b, c}, {b, c, a}, {c, a, b}} {
			if Decide(order[0], order[1:]).Action == Found {
				founders++
			}
		}
		expect.Equal(t, "the founders among "+traits[n%3]+","+traits[n/3%3]+","+traits[n/9], founders, 1)
	}
}

func TestProblem_names_the_running_brokers_of_other_clusters(t *testing.T) {
	others := []Registration{broker("b", Member, "older"), broker("c", Member, "younger"), broker("d", Separate),
		broker("e", Separate, "silent"), broker("f", Waiting)}
	names := func(self Registration, others []Registration) string {
		text, _, _ := strings.Cut(Problem(self, others), " have the same")
		return text
	}
	expect.Equal(t, "a member's problem", names(broker("a", Member, "older"), others), "this broker and c, d")
	expect.Equal(t, "an old broker's problem", names(broker("a", Separate), others), "this broker and b, c, d, f")
	expect.Equal(t, "the problem of one cluster", names(broker("a", Member, "older"), others[:1]), "")
}

// The field cluster is also the content of the file cluster-meeting.
func TestReleased_registration_keeps_its_form(t *testing.T) {
	want := broker("kafka-1@10.0.0.1:9092", Member, "records", "topics", "obstacle", "older", "ready")
	want.Gossip = "kafka-1:7946"
	var got Registration
	testkit.Check(t, json.Unmarshal(released.Form(t, "registration.json", testkit.Must(json.Marshal(want))), &got))
	released.Same(t, "registration.json", got, want)
	released.Filled(t, want)
}

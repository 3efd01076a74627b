package meeting

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/released"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

var older, younger = Cluster{Key: "z", FoundedMillis: 1}, Cluster{Key: "a", FoundedMillis: 2}

// broker returns a registration that has seen the brokers a, b and c. Each trait changes it.
func broker(name string, state State, traits ...string) Registration {
	r := Registration{Name: name, Process: name, State: state, Sees: []string{"a", "b", "c"}, PrefersServed: true}
	for _, trait := range traits {
		switch trait {
		case "silent":
			r.Sees = nil
		case "doesn't see c":
			r.Sees = []string{"a", "b"}
		case "version 13":
			r.PrefersServed = false
		case "served":
			r.Served = true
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
		case "ID 0":
			r.NodeID, r.FixedID = new(int32(0)), true
		case "ID 1":
			r.NodeID, r.FixedID = new(int32(1)), true
		case "ran as 1":
			r.NodeID = new(int32(1))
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
		"the broker that served comes before a lower ID": {
			all{broker("b", Waiting, "served", "ID 1"), broker("a", Waiting, "ID 0")}, Found, ""},
		"but yields to topics": {
			all{broker("a", Waiting, "served"), broker("b", Waiting, "topics")}, Continue, "b is about"},
		"the lowest ID comes before the name": {
			all{broker("b", Waiting, "ID 0"), broker("a", Waiting, "ID 1")}, Found, ""},
		"only a configured ID counts": {
			all{broker("a", Waiting), broker("b", Waiting, "ran as 1")}, Found, ""},
		"beside an earlier version, the name decides": {
			all{broker("a", Waiting), broker("b", Waiting, "served"), broker("c", Waiting, "version 13")}, Found, ""},
		"but only once the other candidate sees that version": {
			all{broker("a", Waiting), broker("b", Waiting, "served", "doesn't see c"), broker("c", Waiting, "version 13")},
			Continue, "b has yet to see"},
		"and until the other candidate has seen it leave": {
			all{broker("b", Waiting, "served", "doesn't see c"), broker("a", Waiting)}, Continue, "a has yet to see"},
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

		"a duplicate is rejected": {
			all{broker("a", Waiting, "ID 0", "records"), broker("b", Standalone, "ID 0")}, RejectDuplicate, "broker ID 0"},
		"and nobody stops for it": {
			all{broker("b", Standalone, "ID 0"), broker("a", Waiting, "ID 0", "records")}, Continue, ""},
		"another ID is no duplicate": {
			all{broker("b", Standalone, "ID 0"), broker("a", Waiting, "ID 1")}, Stop, "a has"},
		"the default ID is taken too": {
			all{broker("a", Waiting, "ID 1"), broker("b", Standalone, "ran as 1")}, RejectDuplicate, "broker ID 1"},
		"a broker without a configured ID gets another": {
			all{broker("a", Standalone, "ID 1"), broker("b", Waiting, "ran as 1")}, Stop, "b has"},
		"a member keeps its ID": {
			all{broker("a", Waiting, "ID 1"), broker("b", Member, "ID 1", "older")}, RejectDuplicate, "broker ID 1"},
		"a replacement waits for a killed broker to expire": {
			all{broker("a", Waiting, "ID 1"), broker("b", Standalone, "ID 1", "silent")}, Continue, "expire"},
		"of two waiting brokers, the one with records keeps the ID": {
			all{broker("b", Waiting, "ID 1", "records"), broker("a", Waiting, "ID 1")}, RunAlone, ""},
		"and the other is the duplicate": {
			all{broker("a", Waiting, "ID 1"), broker("b", Waiting, "ID 1", "records")}, RejectDuplicate, "broker b"},
		"a duplicate doesn't keep others from founding": {
			all{broker("a", Waiting, "ID 0"), broker("b", Waiting, "ID 1"), broker("c", Waiting, "ID 1", "obstacle")},
			Found, ""},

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
	traits := []string{"", "topics", "records", "served", "version 13"}
	for n := range 125 {
		ofA, ofB, ofC := traits[n%5], traits[n/5%5], traits[n/25]
		a, b, c := broker("a", Waiting, ofA), broker("b", Waiting, ofB, "ID 1"), broker("c", Waiting, ofC, "ID 0")
		founders := 0
		for _, order := range [][]Registration{{a, b, c}, {b, c, a}, {c, a, b}} {
			founds := Decide(order[0], order[1:]).Action == Found
			if !order[0].PrefersServed {
				founds = slices.MinFunc(order, compareByName).Name == order[0].Name
			}
			if founds {
				founders++
			}
		}
		expect.Equal(t, "the founders among "+ofA+","+ofB+","+ofC, founders, 1)
	}
}

func TestExpectedBrokers_omits_those_that_will_not_join(t *testing.T) {
	self := broker("a", Member, "older", "ID 0")
	expected := []Registration{broker("b", Joining, "older", "ID 1"), broker("c", Waiting)}
	rest := []Registration{broker("d", Waiting, "ID 0"), broker("e", Waiting, "ID 1"), broker("f", Waiting, "records"),
		broker("g", Waiting, "obstacle"), broker("h", Waiting, "silent"), broker("i", Member, "younger")}
	expect.Equal(t, "the expected brokers", ExpectedBrokers(self, append(expected, rest...)), 3)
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
	first := broker("kafka-1@10.0.0.1:9092", Member, "records", "topics", "obstacle", "older", "ready", "version 13")
	first.Gossip = "kafka-1:7946"
	withID := broker("kafka-1@10.0.0.1:9092", Standalone, "ID 1", "version 13")
	plaintext := broker("kafka-1@10.0.0.1:9092", Standalone, "ready", "version 13")
	plaintext.Plaintext = []string{"kafka-1:9092"}
	secured := broker("kafka-1@10.0.0.1:9092", Standalone, "ready", "version 13")
	secured.Secured = true
	served := broker("kafka-1@10.0.0.1:9092", Waiting, "served")

	for name, want := range map[string]Registration{"registration.json": first, "registration-id.json": withID,
		"registration-plaintext.json": plaintext, "registration-secured.json": secured,
		"registration-served.json": served} {
		var got Registration
		testkit.Check(t, json.Unmarshal(released.Form(t, name, testkit.Must(json.Marshal(want))), &got))
		released.Same(t, name, got, want)
	}
	released.Filled(t, first, withID, plaintext, secured, served)
}

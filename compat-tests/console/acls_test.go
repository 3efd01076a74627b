package console

import (
	"bytes"
	"net/url"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"github.com/kbroker/kbroker/compat-tests/proc"
)

// guarded starts a broker in production, with the topics orders and salaries, which the groups billing and payroll
// read. admin may do everything, alice may read orders and billing, and bob nothing.
func guarded(t *testing.T, args ...string) *proc.Broker {
	b := proc.Start(t, append([]string{"--profile", "production", "--topic", "orders:1", "--topic", "salaries:1",
		"--user", "admin:secret", "--user", "alice:secret", "--user", "bob:secret", "--set", "super.users=User:admin",
		"--set", "offsets.topic.num.partitions=1",
		"--set", "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer"}, args...)...)
	cl := client(t, b.Addr, kgo.SASL(plain.Auth{User: "admin", Pass: "secret"}.AsMechanism()))
	produce(t, cl, &kgo.Record{Topic: "orders", Value: []byte("one")},
		&kgo.Record{Topic: "salaries", Value: []byte("two")})
	admin, offsets := kadm.NewClient(cl), kadm.Offsets{}
	offsets.AddOffset("orders", 0, 0, -1)
	offsets.AddOffset("salaries", 0, 0, -1)
	for _, group := range []string{"billing", "payroll"} {
		check(t, admin.CommitAllOffsets(t.Context(), group, offsets))
	}
	_, err := admin.CreateACLs(t.Context(), kadm.NewACLs().Allow("User:alice").AllowHosts("*").Topics("orders").
		Groups("billing").Operations(kadm.OpRead).ResourcePatternType(kadm.ACLPatternLiteral))
	check(t, err)
	return b
}

// changes has a call of each kind that changes something.
var changes = map[string]object{
	"POST topics":                        {"name": "new"},
	"DELETE topic?topic=orders":          nil,
	"POST topic/settings?topic=orders":   {"name": "retention.ms", "value": "1"},
	"POST topic/partitions?topic=orders": {"count": 2},
	"POST topic/empty?topic=orders":      {},
	"POST records?topic=orders":          {},
	"POST group/offsets?group=payroll":   {"moves": []object{{"topic": "orders", "to": 1}}},
	"POST group/offsets?group=billing":   {"moves": []object{{"topic": "salaries", "to": 1}}},
	"POST group/evict?group=payroll":     {"member": "m"},
	"DELETE group?group=billing":         nil,
}

func TestProduction_shows_nothing_unless_it_is_told_to(t *testing.T) {
	c := callerOf(t, proc.Start(t, "--profile", "production"))
	c.refused("GET /ui", nil, 403, "--ui read")
	c.refused("GET topics", nil, 403, "--ui read")
}

func TestProduction_read_changes_nothing(t *testing.T) {
	c := callerOf(t, guarded(t, "--ui", "read"))
	c.refused("GET topics", nil, 401, "users")
	c.refused("GET /ui", nil, 401, "users")
	for call, body := range changes {
		c.as("admin").refused(call, body, 403, "--ui write")
	}
	if got := c.as("admin").values("topic=salaries"); got != "two" {
		t.Errorf("found %q", got)
	}
}

func TestProduction_callers_have_their_own_ACLs(t *testing.T) {
	b := guarded(t, "--ui", "write", "--control", "on")
	c := callerOf(t, b)
	admin, alice, bob := c.as("admin"), c.as("alice"), c.as("bob")
	for call, body := range changes {
		alice.refused(call, body, 403, "User:alice does not have the")
		if status, _ := admin.try(call, body, "Origin", "https://site.example"); status != 403 {
			t.Errorf("%s from another site: %d", call, status)
		}
		if status, _ := admin.try(call, body, "Content-Type", "text/plain"); status != 415 {
			t.Errorf("%s as a form sends it: %d", call, status)
		}
	}
	for _, call := range []string{"GET topic?topic=salaries", "GET topic?topic=absent", "GET topic/settings?topic=orders",
		"GET topic/problems?topic=salaries",
		"GET topic/readers?topic=salaries", "POST records/search?topic=salaries", "GET records/download?topic=salaries",
		"GET record?topic=salaries&partition=0&offset=0", "GET record/bytes?topic=salaries&partition=0&offset=0",
		"GET records/download?topic=salaries&partition=0&offset=0", "GET group?group=payroll",
		"GET group/plan?group=payroll&to=end", "GET group/plan?group=billing&topic=salaries&to=end", "GET requests",
		"GET request?number=1", "GET clients", "GET disks", "GET users", "GET rights"} {
		alice.refused(call, object{}, 403, "User:alice does not have the")
	}
	alice.await("GET /ui", nil, `"user":"alice"`, `"total":1`) // the responses inlined in the page
	for _, call := range []string{"GET topics?internal=1", "GET groups", "GET group?group=billing",
		"GET group/plan?group=billing&to=end", "GET topic/readers?topic=orders"} {
		got := alice.must(call, nil)
		if !bytes.Contains(got, []byte("orders")) || bytes.Contains(got, []byte("salaries")) ||
			bytes.Contains(got, []byte("payroll")) {
			t.Errorf("alice's %s has %s", call, got)
		}
	}
	if got := alice.must("GET groups?q=salaries", nil); !bytes.Contains(got, []byte(`"total":0`)) {
		t.Errorf("alice finds %s", got)
	}
	bob.await("GET topics", nil, `"total":0`)
	admin.await("GET rights?q=alice+topic", nil, `"total":1`, `"operation":"READ"`)

	// A user who may write to a topic cannot copy records into it that they may not read.
	cl := client(t, b.Addr, kgo.SASL(plain.Auth{User: "admin", Pass: "secret"}.AsMechanism()))
	_, err := kadm.NewClient(cl).CreateACLs(t.Context(),
		kadm.NewACLs().Allow("User:alice").AllowHosts("*").Topics("orders").
			Operations(kadm.OpWrite).ResourcePatternType(kadm.ACLPatternLiteral))
	check(t, err)
	alice.refused("POST records?topic=orders",
		object{"value": object{"form": "before"}, "again": object{"topic": "salaries"}},
		403, "READ permission on topic salaries")
	alice.must("POST records?topic=orders", object{"value": object{"form": "before"}, "again": object{"topic": "orders"}})
	if got := alice.values("topic=orders"); got != "one one" {
		t.Errorf("orders has %q", got)
	}
}

func TestPage_has_a_users_name_as_text(t *testing.T) {
	const name = "</script><b>"
	c := callerOf(t, proc.Start(t, "--user", name+":secret")).as(url.PathEscape(name))
	if got := c.await("GET /ui", nil, `"user":"\u003c/script`); bytes.Contains(got, []byte("<b>")) {
		t.Errorf("the page ends with %s", got[len(got)-500:])
	}
}

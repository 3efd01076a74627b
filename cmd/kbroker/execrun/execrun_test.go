package execrun

import (
	"context"
	"encoding/json"
	"reflect"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func flagsOf(commandLine string) Flags {
	flags := Flags{}
	for flag := range strings.FieldsSeq(commandLine) {
		name, value, _ := strings.Cut(flag, "=")
		flags[name] = append(flags[name], value)
	}
	return flags
}

func TestFlags_decide_whether_a_run_satisfies_a_member_and_what_the_member_inherits(t *testing.T) {
	const run = "listen=:1 topic=a:3 setup=/s set=x=1 set=listeners=A://:2 kafka-version=3.9"
	for _, c := range []struct {
		wanted    string
		satisfied bool
		inherited string
	}{
		{"", true, "topic=a:3 setup=/s set=x=1 kafka-version=3.9"},
		{"topic=b", true, "topic=a:3 setup=/s set=x=1 kafka-version=3.9"},
		{"topic=a:3 setup=/s kafka-version=3.9", true, "set=x=1"},
		{"topic=a:1", false, "setup=/s set=x=1 kafka-version=3.9"},
		{"setup=/t", false, "topic=a:3 set=x=1 kafka-version=3.9"},
		{"override=x=2", false, "topic=a:3 setup=/s kafka-version=3.9"},
		{"set=y=1", false, "topic=a:3 setup=/s set=x=1 kafka-version=3.9"},
		{"security-protocol=SSL", false, "topic=a:3 setup=/s set=x=1 kafka-version=3.9"},
	} {
		if got := flagsOf(run).satisfies(flagsOf(c.wanted)); got != c.satisfied {
			t.Errorf("the run satisfies %q: %t, want %t", c.wanted, got, c.satisfied)
		}
		if got := flagsOf(run).inheritedBy(flagsOf(c.wanted)); !reflect.DeepEqual(got, flagsOf(c.inherited)) {
			t.Errorf("a member with %q inherits %v, want %s", c.wanted, got, c.inherited)
		}
	}
}

// fakeBroker describes itself by whether it was lent before.
type fakeBroker struct{}

func (fakeBroker) Lend(_ context.Context, _ []string, wasLent bool) (json.RawMessage, error) {
	return json.RawMessage(strconv.FormatBool(wasLent)), nil
}

func (fakeBroker) Findings(context.Context) Findings {
	return Findings{Warnings: []string{"of a loan"}}
}

func startRun(t *testing.T) *Run {
	r := testkit.Must(Listen(t.Context(), nil, fakeBroker{}))
	t.Cleanup(r.Close)
	return r
}

func TestRun_lends_its_broker_to_one_member_at_a_time(t *testing.T) {
	r := startRun(t)
	borrow := func(who, want string) *Member {
		t.Helper()
		m := testkit.Must(Borrow(t.Context(), r.Invitation(), nil))
		if string(m.Broker) != want {
			t.Errorf("the %s member got the broker %q, want %q", who, m.Broker, want)
		}
		return m
	}

	first := borrow("first", "false")
	borrow("concurrent", "").Leave(Findings{})
	first.Leave(Findings{})
	killed := borrow("next", "true")

	killed.conn.Close()
	testkit.Await(t, time.Minute, "the broker of a killed member is lent again", func() bool {
		m := testkit.Must(Borrow(t.Context(), r.Invitation(), nil))
		defer m.Leave(Findings{})
		return m.Broker != nil
	})
}

func TestRun_collects_the_findings_of_members_that_have_its_secret(t *testing.T) {
	r := startRun(t)
	if _, err := Join(t.Context(), "x"+r.Invitation(), nil); err == nil || r.HadMembers() {
		t.Errorf("joining with a wrong secret: got error %v and HadMembers=%t, want an error and false", err, r.HadMembers())
	}

	m := testkit.Must(Join(t.Context(), r.Invitation(), nil))
	if m.Broker != nil || !r.HadMembers() {
		t.Errorf("joining without borrowing: got the broker %q and HadMembers=%t, want none and true",
			m.Broker, r.HadMembers())
	}

	for range 2 {
		testkit.Must(Borrow(t.Context(), r.Invitation(), nil)).Leave(Findings{})
	}
	go m.Leave(Findings{ScenarioTookEffect: true, Warnings: []string{"of its own broker"}})
	want := Findings{ScenarioTookEffect: true, Warnings: []string{"of a loan", "of its own broker"}}
	if got := r.Findings(); !reflect.DeepEqual(got, want) {
		t.Errorf("the run has the findings %+v, want %+v", got, want)
	}
}

func TestRun_keeps_a_limited_number_of_warnings(t *testing.T) {
	r := startRun(t)
	for range 3 {
		testkit.Must(Join(t.Context(), r.Invitation(), nil)).Leave(Findings{Warnings: make([]string, maxWarnings-1)})
	}
	if got := len(r.Findings().Warnings); got != maxWarnings {
		t.Errorf("the run has kept %d warnings, want %d", got, maxWarnings)
	}
}

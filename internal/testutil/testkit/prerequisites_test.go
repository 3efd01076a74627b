package testkit

import (
	"runtime"
	"testing"
)

// outcome records how a test ends.
type outcome struct {
	testing.TB
	result string
}

func (o *outcome) Skip(...any)           { o.end("skipped") }
func (o *outcome) Fatalf(string, ...any) { o.end("failed") }

func (o *outcome) end(result string) {
	o.result = result
	runtime.Goexit()
}

func outcomeOf(t *testing.T, test func(testing.TB)) string {
	o, ended := &outcome{TB: t, result: "ran"}, make(chan struct{})
	go func() {
		defer close(ended)
		test(o)
	}()
	<-ended
	return o.result
}

func TestAMissingPrerequisiteFailsOnlyAJobThatRequiresIt(t *testing.T) {
	t.Setenv("CI", "true") // anyone's CI sets it
	for _, c := range []struct{ required, program, privilege string }{
		{"", "skipped", "skipped"}, {"software", "failed", "skipped"}, {"all", "failed", "failed"},
	} {
		t.Setenv(requireVariable, c.required)
		if got := outcomeOf(t, func(t testing.TB) { NeedPrograms(t, "no-such-program") }); got != c.program {
			t.Errorf("with %q, a test without its program has %s, want %s", c.required, got, c.program)
		}
		if got := outcomeOf(t, func(t testing.TB) { MissingPrivilege(t, "no mounts") }); got != c.privilege {
			t.Errorf("with %q, a test without its privilege has %s, want %s", c.required, got, c.privilege)
		}
	}
}

package expect

import (
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp/cmpopts"
	"github.com/twmb/franz-go/pkg/kerr"
)

// recorder is a test that only records its failure.
type recorder struct {
	message string
	ended   bool
}

func (r *recorder) Helper()                           {}
func (r *recorder) Errorf(format string, args ...any) { r.message = fmt.Sprintf(format, args...) }
func (r *recorder) FailNow()                          { r.ended = true }

func TestAFailureSaysWhatWasCheckedWhatItGotAndWhatItWanted(t *testing.T) {
	wrapped := fmt.Errorf("reading: %w", io.EOF)
	for _, c := range []struct {
		name    string
		check   func(T)
		message string // empty if the check passes
		ends    bool
	}{
		{name: "equal numbers", check: func(t T) { Equal(t, "offset", int64(3), 3) }},
		{name: "different numbers", check: func(t T) { Equal(t, "offset", 2, 3) }, message: "offset: got 2, want 3"},
		{name: "different strings", check: func(t T) { Equal(t, "topic", "", "a") }, message: `topic: got "", want "a"`},
		{name: "equal with an option", check: func(t T) { Equal(t, "ISR", nil, []int{}, cmpopts.EquateEmpty()) }},
		{name: "a required value", check: func(t T) { RequireEqual(t, "open", false, true) },
			message: "open: got false, want true", ends: true},
		{name: "a wrapped error", check: func(t T) { RequireErrorIs(t, "read", wrapped, io.EOF) }},
		{name: "a missing error", check: func(t T) { ErrorIs(t, "read", nil, io.EOF) },
			message: `read: got no error, want the error "EOF"`},
		{name: "an unexpected error", check: func(t T) { RequireNoError(t, "read", io.EOF) },
			message: `read: got the error "EOF", want no error`, ends: true},
		{name: "an error with the text", check: func(t T) { ErrorContains(t, "read", wrapped, "reading") }},
		{name: "an error without the text", check: func(t T) { ErrorContains(t, "read", io.EOF, "disk") },
			message: `read: got the error "EOF", want an error that contains "disk"`},
		{name: "no error code", check: func(t T) { ErrorCode(t, "Fetch", 0, nil) }},
		{name: "a missing error code", check: func(t T) { ErrorCode(t, "Fetch", 0, kerr.OffsetOutOfRange) },
			message: "Fetch: got error code NONE (0), want OFFSET_OUT_OF_RANGE (1)"},
	} {
		t.Run(c.name, func(t *testing.T) {
			var r recorder
			c.check(&r)
			if r.message != c.message {
				t.Errorf("the message is %q, want %q", r.message, c.message)
			}
			if r.ended != c.ends {
				t.Errorf("the test was ended: %t, want %t", r.ended, c.ends)
			}
		})
	}
}

func TestEqual_names_the_unexported_field_that_differs(t *testing.T) {
	type state struct{ leader, epoch int }
	var r recorder
	Equal(&r, "state", state{leader: 1, epoch: 4}, state{leader: 1, epoch: 5})

	// go-cmp varies its white space on purpose.
	got := strings.Join(strings.Fields(r.message), " ")
	if want := "- epoch: 5, + epoch: 4,"; !strings.Contains(got, want) {
		t.Errorf("the message is %q, want one that contains %q", got, want)
	}
}

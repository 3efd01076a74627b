// Package expect reports failed comparisons in one form: what was checked, what it got and what it wanted. go-cmp
// prints the differences between composite values.
//
//	expect.Equal(t, "high watermark after the follower's fetch", p.HighWatermark(), 3)
//
// The functions whose names start with Require end the test. The others let it continue, and report whether the check
// has passed.
package expect

import (
	"errors"
	"reflect"
	"strings"

	"github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/kerr"
)

// T is the part of testing.TB that rapid.T also has.
type T interface {
	Helper()
	Errorf(format string, args ...any)
	FailNow()
}

// allFields makes go-cmp compare unexported fields too.
var allFields = cmp.Exporter(func(reflect.Type) bool { return true })

// Equal checks that got equals want, including unexported fields. A nil slice or map differs from an empty one, unless
// the options say otherwise.
func Equal[V any](t T, what string, got, want V, options ...cmp.Option) bool {
	// go-cmp is too slow for the large buffers and the many iterations of passing tests.
	if reflect.DeepEqual(got, want) {
		return true
	}
	diff := cmp.Diff(want, got, allFields, cmp.Options(options))
	if diff == "" {
		return true
	}

	t.Helper()
	value := reflect.ValueOf(got)
	switch {
	case value.Kind() == reflect.Bool, value.CanInt(), value.CanUint(), value.CanFloat():
		t.Errorf("%s: got %v, want %v", what, got, want)
	case value.Kind() == reflect.String && !strings.Contains(value.String(), "\n"):
		t.Errorf("%s: got %q, want %q", what, any(got), any(want))
	default:
		t.Errorf("%s (-want +got):\n%s", what, diff)
	}
	return false
}

// ErrorIs checks that got is or wraps want. If want is nil, it checks that there is no error.
func ErrorIs(t T, what string, got, want error) bool {
	if errors.Is(got, want) {
		return true
	}
	t.Helper()
	t.Errorf("%s: got %s, want %s", what, describe(got), describe(want))
	return false
}

// ErrorContains checks that there is an error, and that its message contains a text.
func ErrorContains(t T, what string, got error, text string) bool {
	if got != nil && strings.Contains(got.Error(), text) {
		return true
	}
	t.Helper()
	t.Errorf("%s: got %s, want an error that contains %q", what, describe(got), text)
	return false
}

// ErrorCode checks the error code of a Kafka response, and prints codes by their names. want is nil for NONE.
func ErrorCode(t T, what string, got int16, want *kerr.Error) bool {
	var wantCode int16
	if want != nil {
		wantCode = want.Code
	}
	if got == wantCode {
		return true
	}
	t.Helper()
	t.Errorf("%s: got error code %s (%d), want %s (%d)", what, codeName(got), got, codeName(wantCode), wantCode)
	return false
}

// RequireEqual is like Equal, but ends the test if the check fails.
func RequireEqual[V any](t T, what string, got, want V, options ...cmp.Option) {
	t.Helper()
	if !Equal(t, what, got, want, options...) {
		t.FailNow()
	}
}

// RequireErrorIs is like ErrorIs, but ends the test if the check fails.
func RequireErrorIs(t T, what string, got, want error) {
	t.Helper()
	if !ErrorIs(t, what, got, want) {
		t.FailNow()
	}
}

// RequireNoError ends the test if an operation has failed.
func RequireNoError(t T, what string, err error) {
	if err != nil {
		t.Helper()
		RequireErrorIs(t, what, err, nil)
	}
}

func describe(err error) string {
	if err == nil {
		return "no error"
	}
	return `the error "` + err.Error() + `"`
}

func codeName(code int16) string {
	if code == 0 {
		return "NONE"
	}
	return kerr.TypedErrorForCode(code).Message
}

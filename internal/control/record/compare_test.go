package record

import (
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/base/jsontext"
	"github.com/kbroker/kbroker/internal/testutil/expect"
)

func TestIsUnedited_accepts_only_what_jq_changes(t *testing.T) {
	for _, c := range []struct {
		original, shown string
		want            bool
	}{
		{`{"a": 1, "b": "\u00fc"}`, `{"b":"ü","a":1}`, true},
		{`[1.10, 1e2, -0.0]`, `[1.1, 100, 0]`, true},
		{`[1.5E3, 1E-2]`, `[1500, 0.01]`, true},
		{`9007199254740993`, `9007199254740992`, true},
		{`1234567890123456789`, `1234567890123456800`, true},
		{`1e1000`, `1.7976931348623157e+308`, true},
		{`1234567890123456789`, `1234567890123456788`, false},
		{`[1, 2]`, `[2, 1]`, false},
		{`{"a": null}`, `{}`, false},
		{`1`, `"1"`, false},
		{`{} x`, `{}`, false},
	} {
		expect.Equal(t, c.original+" as "+c.shown, isUnedited([]byte(c.original), []byte(c.shown)), c.want)
	}
}

// An import compares each record, so a tree for each would take most of its time.
func TestIsUnedited_allocates_little_for_sorted_fields(t *testing.T) {
	original := []byte("[" + strings.Repeat(`{"sku":"a","n":1},`, 1000) + "{}]")
	sorted := []byte("[" + strings.Repeat(`{"n":1,"sku":"a"},`, 1000) + "{}]")
	allocations := testing.AllocsPerRun(10, func() { expect.Equal(t, "unedited", isUnedited(original, sorted), true) })
	if allocations > 200 {
		t.Errorf("allocations for 1,000 objects: got %v, want at most 200", allocations)
	}
}

func TestRestoreDigits_follows_a_number_that_an_edit_has_moved(t *testing.T) {
	const a, b, rounded = "1234567890123456789", "1234567890123456790", "1234567890123456800"
	for _, c := range []struct{ original, shown, want string }{
		{`{"a":` + a + `,"b":1}`, `{"b": 2, "a": ` + rounded + `}`, `{"b": 2, "a": ` + a + `}`},
		{`{"a":` + a + `}`, `{"a":` + b + `}`, `{"a":` + b + `}`},
		{`[1,` + a + `]`, `[` + rounded + `]`, `[` + a + `]`},
		{`[` + a + `,` + b + `,1]`, `[` + rounded + `,` + rounded + `,2]`, `[` + a + `,` + b + `,2]`},
		{`[` + a + `,` + b + `]`, `[` + b + `]`, `[` + b + `]`},
	} {
		got, err := restoreDigits([]byte(c.original), []byte(c.shown))
		expect.RequireNoError(t, c.shown, err)
		expect.Equal(t, c.shown, string(got), c.want)
	}
	_, err := restoreDigits([]byte(`[`+a+`,`+b+`]`), []byte(`[`+rounded+`]`))
	expect.ErrorContains(t, "one of two numbers that are rounded alike", err, "may be a rounded "+a)
}

func FuzzRestoreDigits(f *testing.F) {
	f.Add([]byte(`{"a":[1234567890123456789,{}]}`), []byte(` {"a": [1234567890123456800, []]}`))
	f.Fuzz(func(t *testing.T, original, shown []byte) {
		if !jsontext.Valid(original) || !jsontext.Valid(shown) {
			return
		}
		if got, err := restoreDigits(original, shown); err == nil && !isUnedited(got, shown) {
			t.Errorf("%s became %s, which differs by more than rounding", shown, got)
		}
	})
}

package console

import (
	"math"
	"math/rand/v2"
	"strings"
	"testing"
	"time"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/kbroker/kbroker/internal/testutil/expect"
)

// highlighted returns a datum's text as the page shows it, with its marks in angle quotes.
func highlighted(d datum) string {
	units, text, done := utf16.Encode([]rune(d.Text)), "", 0
	for _, m := range d.Marks {
		text += string(utf16.Decode(units[done:m[0]])) + "«" + string(utf16.Decode(units[m[0]:m[1]])) + "»"
		done = m[1]
	}
	if d.Skipped {
		text = "…" + text
	}
	return text + string(utf16.Decode(units[done:]))
}

func TestExcerpt_marks_the_matches_and_starts_shortly_before_the_first(t *testing.T) {
	dashes := func(n int) string { return strings.Repeat("-", n) }
	for _, c := range []struct{ what, search, raw, want string }{
		{"no search", "", "abc", "abc"},
		{"any case", "failed", "FAILED, Failed", "«FAILED», «Failed»"},
		{"a late match", "x", dashes(1000) + "x-", "…" + dashes(contextBytes) + "«x»-"},
		{"a match at the limit", "xy", "xy" + dashes(rowBytes-3) + "xy", "«xy»" + dashes(rowBytes-3) + "«x»"},
		{"characters whose lowercase is shorter or longer", "x", "İȺ😀 X", "İȺ😀 «X»"},
		{"escapes", "ü", `"\ud83d\ude00\\u00fc\n\/\u00dc"`, `"\ud83d\ude00\\u00fc\n\/«\u00dc»"`},
		{"quotes as a column shows them", `a "b"`, `["\n", "a \"B\"", "a \u0022b\u0022"]`,
			`["\n", "«a \"B\"»", "«a \u0022b\u0022»"]`},
		{"a backslash as a column shows it", `C:\temp`, `{"dir": "c:\\temp"}`, `{"dir": "«c:\\temp»"}`},
		{"no start inside an escape", "x", `\u00fc` + dashes(contextBytes-2) + "x", "…" + dashes(contextBytes-2) + "«x»"},
		{"either spacing of a colon", `"a": 1`, `[{"a":1},{"a": 1}]`, `[{«"a":1»},{«"a": 1»}]`},
		{"bytes", "0xcafe", strings.Repeat("\x00", 100) + "\xca\xfe\x01",
			"…" + strings.Repeat("0", contextBytes) + "«cafe»01"},
		{"text among bytes", "ok", "\xff\xfeOK", "fffe«4f4b»"},
		{"a byte of a character", "0xbc", "aüb", "a«ü»b"},
	} {
		d := content{raw: []byte(c.raw)}.render().excerpt(rowBytes, newSearchTerm(c.search))
		expect.Equal(t, c.what, highlighted(d), c.want)
	}
}

func TestShowOpened_limits_the_marks_and_shows_a_match_beyond_its_text(t *testing.T) {
	term := newSearchTerm("x")
	many := content{raw: []byte(strings.Repeat("x ", openedBytes))}.showOpened(term)
	expect.Equal(t, "the number of marks", len(many.Marks), maxMatches)
	expect.Equal(t, "the excerpt of a match that is shown", many.Excerpt, nil)

	for _, start := range []string{strings.Repeat("-", openedBytes), strings.Repeat("\x00", hexBytes)} {
		if d := (content{raw: []byte(start + "x")}).showOpened(term); d.Excerpt == nil || len(d.Excerpt.Marks) != 1 {
			t.Errorf("a match after %d bytes of %s: got the excerpt %+v, want one with a mark", len(start), d.Form, d.Excerpt)
		}
	}
}

// A row has a mark if and only if the search matches, and its marks lie within its text.
func FuzzExcerpt(f *testing.F) {
	emojis := strings.Repeat(`\ud83d\ude00`, 30)
	for _, raw := range []string{`{"a": "M\u00fcller \\u00fc"}`, "\xffü\xc3", `ü\`, emojis + "Ü"} {
		for _, search := range []string{"ü", "u00", "0xc3", `\`, "\xff"} {
			f.Add(search, []byte(raw))
		}
	}
	f.Fuzz(func(t *testing.T, search string, raw []byte) {
		term := newSearchTerm(search)
		d := content{raw: raw}.render().excerpt(rowBytes, term)
		if want := term != nil && term.in(raw); (len(d.Marks) > 0) != want || !utf8.ValidString(d.Text) {
			t.Fatalf("%q in %q: got %+v, want valid UTF-8, and marks: %t", search, raw, d, want)
		}
		for _, m := range d.Marks {
			if m[0] >= m[1] || m[1] > len(utf16.Encode([]rune(d.Text))) {
				t.Fatalf("%q in %q: the mark %v is empty or outside of %q", search, raw, m, d.Text)
			}
		}
	})
}

func TestSearchTerm_matches_a_text_if_and_only_if_it_marks_something(t *testing.T) {
	parts := []string{"a", "N", "ü", `"`, `\`, "\n", "/", `\n`, `\"`, `\\`, `\/`, `\u0041`, `\u00dc`, `\u0022`, `\u`, "😀",
		`\ud83d\ude00`, `\ud83d`, "\xc3"}
	rng := rand.New(rand.NewPCG(1, 2))
	join := func(n int) (s string) {
		for range n {
			s += parts[rng.IntN(len(parts))]
		}
		return s
	}
	for range 50_000 {
		search, data := join(1+rng.IntN(2)), []byte(join(rng.IntN(6)))
		if term := newSearchTerm(search); term != nil && term.in(data) != (len(term.find(data)) > 0) {
			t.Fatalf("searching %q in %q: in is %t, but find returns %v", search, data, term.in(data), term.find(data))
		}
	}
}

func TestAppendTimestamp_is_like_a_layout_with_milliseconds(t *testing.T) {
	for _, millis := range []int64{-1, 0, 7, 1772375400120, 1772375400999, math.MinInt64, math.MaxInt64} {
		want := time.UnixMilli(millis).UTC().Format("2006-01-02T15:04:05.000Z")
		expect.Equal(t, "the timestamp", string(appendTimestamp(nil, millis)), want)
	}
}

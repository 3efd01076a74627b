package console

import (
	"bytes"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
)

func checkVerbatim(t *testing.T, raw []byte) {
	got := appendField(nil, "value", content{raw: raw})
	want := appendConverted([]byte(`,"value":`), "value", content{raw: raw})
	if !bytes.Equal(got, want) {
		t.Fatalf("%q is downloaded as %q, want %q", raw, got, want)
	}
}

// randomJSON returns a value with parts that a download must escape or encode, and with some invalid ones.
func randomJSON(rng *rand.Rand, depth int) string {
	pick := func(choices ...string) string { return choices[rng.IntN(len(choices))] }
	several := func(separator string, one func() string) string {
		parts := make([]string, rng.IntN(4))
		for i := range parts {
			parts[i] = one()
		}
		return strings.Join(parts, separator)
	}
	str := func() string {
		return `"` + several("", func() string {
			if rng.IntN(3) > 0 {
				return pick("a", "base64", "ü", "注", "😀", " ", ",", ";", `\"`, `\\`, `\n`, `\/`)
			}
			return pick("=", "+", "-", "@", `\u0062ase64`, `\u202e`, `\ud83d\ude00`, `\ud83d`, `\u12`, `\x`, "\u202e", "\u200d",
				"\u00a0", "\u0085", "\ufeff", "\ufffd", "\U000e0001", "\x7f", "\t", "\n", "\x00", "\xff", "\xed\xa0\x80")
		}) + `"`
	}
	switch kind := rng.IntN(2 + 2*depth); kind {
	case 0:
		return "{" + several(",", func() string { return str() + ":" + randomJSON(rng, depth+1) }) + "}"
	case 1:
		return "[" + several(",", func() string { return randomJSON(rng, depth+1) }) + "]"
	case 2:
		return pick("", "-") + pick("0", "7", "07", "", "12345678901234", "999999999999999", "9007199254740993") +
			pick("", "", "", ".5", ".", ".10000000000000001", "e5", "E400")
	case 3:
		return pick("true", "false", "null", "nul", "truee", " 1")
	}
	return str()
}

func TestAppendField_copies_only_what_a_conversion_would_leave_unchanged(t *testing.T) {
	const documents, syntax = 200_000, `{}[]",:\ -.0e`
	rng, copied := rand.New(rand.NewPCG(1, 2)), 0
	for range documents {
		raw := []byte(randomJSON(rng, 0))
		switch at := rng.IntN(len(raw)); rng.IntN(8) {
		case 0:
			raw = raw[:at]
		case 1:
			raw = slices.Delete(raw, at, at+1)
		case 2:
			raw = slices.Insert(raw, at+1, syntax[rng.IntN(len(syntax))])
		}
		checkVerbatim(t, raw)
		if len(raw) > len("{}") && isVerbatim(raw) {
			copied++
		}
	}
	if copied < documents/20 {
		t.Errorf("only %d of %d documents were copied", copied, documents)
	}
}

func TestIsVerbatim_accepts_usual_records_up_to_its_depth(t *testing.T) {
	nested := func(depth int) string { return strings.Repeat("[", depth) + strings.Repeat("]", depth) }
	for raw, want := range map[string]bool{
		`{"at":"2026-03-01","to":"a@b","n":[1,-2.5,true,null],"text":"Größe \"XL\"\n\u00fc"}`: true,

		nested(maxVerbatimDepth):     true,
		nested(maxVerbatimDepth + 1): false,
	} {
		expect.Equal(t, raw, isVerbatim([]byte(raw)), want)
	}
}

func FuzzVerbatim(f *testing.F) {
	for _, raw := range []string{`{"a":[-0.5,true,"ü\n, -"]}`, `{"\u0062ase64":"a\"base64"}`, `[9007199254740993]`} {
		f.Add([]byte(raw))
	}
	f.Fuzz(checkVerbatim)
}

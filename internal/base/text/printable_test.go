package text

import (
	"strings"
	"testing"
	"unicode/utf8"
)

func TestIsPrintable_finds_a_hidden_character_at_any_position(t *testing.T) {
	parts := []string{"é", "注", "😀", "\ufffd", "\u0085", "\u202e", "\u2028", "\xe6\xb3"}
	for b := range 256 {
		parts = append(parts, string([]byte{byte(b)}))
	}
	for _, part := range parts {
		want := utf8.ValidString(part) && !strings.ContainsFunc(part, isHidden)
		for at := range 20 {
			for _, filler := range []string{" ", "~"} {
				s := strings.Repeat(filler, at) + part + strings.Repeat(filler, 19-at)
				if IsPrintable(s) != want || IsPrintable([]byte(s)) != want {
					t.Errorf("IsPrintable(%q) is not %t", s, want)
				}
			}
		}
	}
}

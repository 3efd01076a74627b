package text

import (
	"bytes"
	"math/rand/v2"
	"strings"
	"testing"
	"unicode"
)

func TestAppendLower_is_like_ToLower(t *testing.T) {
	parts := []string{"É", "İ", "\u212a", "注", "\xe6\xb3"}
	for b := range 256 {
		parts = append(parts, string([]byte{byte(b)}))
	}
	for _, part := range parts {
		for at := range 20 {
			s := []byte(strings.Repeat("Z", at) + part + strings.Repeat("@A[", 6))
			if got := AppendLower(nil, s); !bytes.Equal(got, bytes.ToLower(s)) {
				t.Errorf("AppendLower(%q) = %q", s, got)
			}
		}
	}
}

func TestContainsLower_is_like_Contains_after_ToLower(t *testing.T) {
	pieces := []string{"a", "A", "i", "I", "k", "K", "s", "İ", "ı", "\u212a", "ſ", "É", "é", "注",
		"\xc4", "\xe2\x84", "\xc1", "\ufffd", "@", "`", "[", "{", " ", "\x00", "1", "\x11", "--------",
		strings.Repeat("a", maxScannedPart-1)}
	rng := rand.New(rand.NewPCG(1, 2))
	for range 200_000 {
		var s []byte
		for range rng.IntN(14) {
			s = append(s, pieces[rng.IntN(len(pieces))]...)
		}
		var part []byte
		for range rng.IntN(4) {
			part = append(part, strings.ToLower(pieces[rng.IntN(len(pieces))])...)
		}
		lower := bytes.ToLower(s)
		if from := rng.IntN(len(lower) + 1); rng.IntN(2) == 0 {
			part = lower[from : from+rng.IntN(len(lower)-from+1)]
		}
		if got, want := ContainsLower(s, part), bytes.Contains(lower, part); got != want {
			t.Fatalf("ContainsLower(%q, %q) = %t, want %t", s, part, got, want)
		}
	}
}

func TestLowersToASCII_knows_all_such_characters(t *testing.T) {
	for r := rune(unicode.MaxASCII + 1); r <= unicode.MaxRune; r++ {
		if unicode.ToLower(r) <= unicode.MaxASCII && !lowersToASCII([]byte(string(r))) {
			t.Errorf("%U is missing", r)
		}
	}
}

package jsontext

import "testing"

func TestUnescape(t *testing.T) {
	for text, want := range map[string]string{
		`"\uc8fc\uBB38 \ud83d\ude00 \u003c\/"`:    `"주문 😀 </"`,
		`"\\u00e9 \\\u00e9"`:                      `"\\u00e9 \\é"`,
		`"\u0022 \u005c \u000a \n \" \ufffd"`:     `"\u0022 \u005c \u000a \n \" \ufffd"`,
		`\ud83d \ude00\ud83d\u00e9 \u12 \uzzzz \`: `\ud83d \ude00\ud83dé \u12 \uzzzz \`,
	} {
		if got := string(Unescape([]byte(text))); got != want {
			t.Errorf("%s: got %s, want %s", text, got, want)
		}
	}
}

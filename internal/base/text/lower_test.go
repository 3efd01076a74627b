package text

import (
	"bytes"
	"strings"
	"testing"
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

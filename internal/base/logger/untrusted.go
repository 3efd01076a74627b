package logger

import (
	"strings"
	"unicode/utf8"

	"github.com/kbroker/kbroker/internal/base/text"
)

// maxUntrustedBytes is enough for any topic name and for the usual distinguished names. Clients can send far longer
// names.
const maxUntrustedBytes = 512

// Untrusted prepares a client's text for a log line: it escapes what isn't printable, and truncates the rest. The
// result is a copy, because the text may point into a request buffer that is reused.
func Untrusted(s string) string {
	shown := text.Printable(s[:min(len(s), maxUntrustedBytes+utf8.UTFMax)]) // enough to notice the excess
	if len(shown) <= maxUntrustedBytes {
		return strings.Clone(shown)
	}
	return strings.ToValidUTF8(shown[:maxUntrustedBytes], "") + "..."
}

package jsontext

import "strings"

// WithoutComments blanks out // and /* */ comments, which Java accepts and .avsc files often start with.
func WithoutComments(text string) string {
	if !strings.Contains(text, "/*") && !strings.Contains(text, "//") {
		return text
	}
	out := []byte(text)
	for i, quoted := 0, false; i < len(out); i++ {
		length := 0
		switch rest := text[i:]; {
		case quoted && rest[0] == '\\':
			i++
		case rest[0] == '"':
			quoted = !quoted
		case quoted:
		case strings.HasPrefix(rest, "//"):
			if length = strings.IndexAny(rest, "\r\n"); length < 0 {
				length = len(rest)
			}
		case strings.HasPrefix(rest, "/*"):
			length = strings.Index(rest[2:], "*/") + 4
			if length < 4 {
				return string(out)
			}
		}
		for j := i; j < i+length; j++ {
			if out[j] != '\n' {
				out[j] = ' '
			}
		}
		i += max(length-1, 0)
	}
	return string(out)
}

package subject

import (
	"errors"
	"strings"
)

// checkPattern rejects syntax that Java and Go's regexp package both accept but interpret differently, because clients
// would get different principals than in Kafka. Syntax that only Java accepts is rejected later, by regexp.Compile.
func checkPattern(p string) error {
	class := -1 // index of the first member of the open character class
	for i := 0; i < len(p); i++ {
		switch rest := p[i:]; {
		case strings.HasPrefix(rest, `\Q`):
			quoted, _, _ := strings.Cut(rest, `\E`)
			i += len(quoted) + 1
		case rest[0] == '\\':
			i++
			if isDigit(p, i) && p[i] != '0' {
				return errors.New("back-references (\\1 to \\9) aren't supported")
			}
		case class >= 0 && strings.HasPrefix(rest, "&&"):
			return errors.New("character class intersections aren't supported; use one class, such as [a-wyz] for [a-z&&[^x]]")
		case class >= 0 && rest[0] == '[':
			return errors.New("nested character classes aren't supported; use one class, such as [a-dm-p], and \\[ for a " +
				"bracket")
		case rest[0] == '[':
			class = i + 1
			if strings.HasPrefix(rest, "[^") {
				class++
			}
		case class >= 0 && rest[0] == ']' && i > class:
			class = -1
		case class < 0 && strings.HasPrefix(rest, "(?"):
			if flags := rest[2:]; strings.Contains(flags[:len(flags)-len(strings.TrimLeft(flags, "imsU-"))], "U") {
				return errors.New("the regular expression flag (?U) isn't supported; use Unicode classes such as \\p{L}")
			}
		}
	}
	return nil
}

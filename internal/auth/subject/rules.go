package subject

import (
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"
)

// Rules holds the parsed ssl.principal.mapping.rules (KIP-371). A rule is either RULE:PATTERN/REPLACEMENT/, optionally
// followed by L or U for lower or upper case, or DEFAULT, which leaves the name unchanged. The first rule that matches
// the entire name applies. The zero value is DEFAULT.
type Rules struct{ rules []rule }

type rule struct {
	whole, part *regexp.Regexp // both are nil for the DEFAULT rule
	replacement []replacementPart
	// matchesEmptySuffix is set if the pattern also matches the empty string at the end of a name. Java treats that as a
	// further match, and so appends the replacement once more.
	matchesEmptySuffix bool
	convert            func(string) string
}

// replacementPart is a part of a replacement: a reference to a capture group, or literal text if group is negative.
type replacementPart struct {
	text  string
	group int
}

const (
	rulePrefix  = "RULE:"
	defaultRule = "DEFAULT"
)

// ParseRules parses ssl.principal.mapping.rules. Patterns use the syntax of Go's regexp package, which supports Java's
// syntax except for lookahead, lookbehind, nested character classes and back-references.
func ParseRules(s string) (Rules, error) {
	var all Rules
	for rest := strings.TrimSpace(s); rest != ""; {
		if after, found := strings.CutPrefix(rest, defaultRule); found {
			all.rules = append(all.rules, rule{})
			rest = after
		} else if after, found := strings.CutPrefix(rest, rulePrefix); found {
			pattern, after, ended := cutSlash(after)
			replacement, after, replaced := cutSlash(after)
			if !ended || !replaced {
				return Rules{}, fmt.Errorf(
					"the rule %q is incomplete; expected DEFAULT or RULE:PATTERN/REPLACEMENT/[L|U]",
					rest)
			}
			r, err := newRule(pattern, replacement)
			if err != nil {
				return Rules{}, err
			}
			if strings.HasPrefix(after, "L") {
				r.convert = strings.ToLower
			} else if strings.HasPrefix(after, "U") {
				r.convert = strings.ToUpper
			}
			if r.convert != nil {
				after = after[1:]
			}
			all.rules = append(all.rules, r)
			rest = after
		} else if !strings.HasPrefix(rest, ",") {
			return Rules{}, fmt.Errorf("%q is not a rule; expected DEFAULT or RULE:PATTERN/REPLACEMENT/[L|U]",
				rest)
		}
		rest = strings.TrimSpace(rest)
		if next, more := strings.CutPrefix(rest, ","); more {
			rest = strings.TrimSpace(next)
		} else if rest != "" {
			return Rules{}, fmt.Errorf("unexpected %q after a rule; separate rules with commas", rest)
		}
	}
	return all, nil
}

// cutSlash splits s at its first unescaped slash.
func cutSlash(s string) (before, after string, found bool) {
	for i := 0; i < len(s); i++ {
		switch s[i] {
		case '\\':
			i++
		case '/':
			return s[:i], s[i+1:], true
		}
	}
	return s, "", false
}

func newRule(pattern, replacement string) (r rule, err error) {
	if err := checkPattern(pattern); err != nil {
		return r, fmt.Errorf("invalid pattern %q: %w", pattern, err)
	}
	if r.part, err = regexp.Compile(strings.ReplaceAll(pattern, `\/`, `/`)); err != nil {
		return r, fmt.Errorf("invalid pattern %q: %w", pattern, err)
	}
	if r.whole, err = regexp.Compile(`^(?:` + r.part.String() + `)$`); err != nil {
		return r, fmt.Errorf("invalid pattern %q: %w", pattern, err)
	}
	r.matchesEmptySuffix = !strings.HasPrefix(pattern, "^") && r.part.MatchString("")
	if r.replacement, err = parseReplacement(replacement, r.part); err != nil {
		return r, fmt.Errorf("invalid replacement %q: %w", replacement, err)
	}
	return r, nil
}

// parseReplacement parses a replacement as Java does: $1 is the first group, ${name} is a named group, and a backslash
// escapes the next character. A reference to a group number that doesn't exist is literal text.
func parseReplacement(s string, pattern *regexp.Regexp) (parts []replacementPart, err error) {
	text := strings.Builder{}
	add := func(group int) {
		if text.Len() > 0 {
			parts = append(parts, replacementPart{text.String(), -1})
			text.Reset()
		}
		parts = append(parts, replacementPart{"", group})
	}
	for i := 0; i < len(s); i++ {
		switch {
		case s[i] == '\\' && i+1 < len(s):
			i++
			text.WriteByte(s[i])
		case s[i] == '\\':
			return nil, errors.New("the replacement ends with a backslash; write \\\\ for a literal backslash")
		case s[i] != '$':
			text.WriteByte(s[i])
		case strings.HasPrefix(s[i:], "${"):
			name, _, closed := strings.Cut(s[i+2:], "}")
			group := pattern.SubexpIndex(name)
			if !closed || group < 0 {
				return nil, fmt.Errorf("the rule's pattern has no capture group named %q", name)
			}
			add(group)
			i += len("${}") + len(name) - 1
		default:
			group, digits := leadingGroup(s[i+1:], pattern.NumSubexp())
			switch {
			case digits > 0:
				add(group)
				i += digits
			case isDigit(s, i+1) && pattern.NumSubexp() > 0:
				text.WriteByte('$')
			default:
				return nil, errors.New("$ must be followed by the number of a capture group in the pattern; write $1 for the " +
					"first group, or \\$ for a dollar sign")
			}
		}
	}
	if text.Len() > 0 {
		parts = append(parts, replacementPart{text.String(), -1})
	}
	return parts, nil
}

// leadingGroup returns the longest group number that s starts with, and how many digits it has, or 0 digits if there is
// none. If there is no group 12, "12" is group 1 followed by "2".
func leadingGroup(s string, lastGroup int) (group, digits int) {
	for isDigit(s, digits) {
		digits++
	}
	for ; digits > 0; digits-- {
		if n, err := strconv.Atoi(s[:digits]); err == nil && n <= lastGroup {
			return n, digits
		}
	}
	return 0, 0
}

func isDigit(s string, i int) bool { return i < len(s) && '0' <= s[i] && s[i] <= '9' }

// Apply maps a subject to a user name. It returns false if no rule matches.
func (r Rules) Apply(name string) (string, bool) {
	if len(r.rules) == 0 {
		return name, true
	}
	for i := range r.rules {
		if user, ok := r.rules[i].apply(name); ok {
			return user, true
		}
	}
	return "", false
}

func (r *rule) apply(name string) (string, bool) {
	if r.part == nil {
		return name, true
	}
	if !r.whole.MatchString(name) {
		return "", false
	}
	var b strings.Builder
	done := 0
	for _, at := range r.part.FindAllStringSubmatchIndex(name, -1) {
		b.WriteString(name[done:at[0]])
		r.replace(&b, name, at)
		done = at[1]
		if done == len(name) && at[0] < done && r.matchesEmptySuffix {
			r.replace(&b, name, nil)
		}
	}
	b.WriteString(name[done:])
	if r.convert != nil {
		return r.convert(b.String()), true
	}
	return b.String(), true
}

// replace writes the replacement for a match, whose groups are at the given offsets in name.
func (r *rule) replace(b *strings.Builder, name string, at []int) {
	for _, p := range r.replacement {
		if p.group < 0 {
			b.WriteString(p.text)
		} else if 2*p.group+1 < len(at) && at[2*p.group] >= 0 {
			b.WriteString(name[at[2*p.group]:at[2*p.group+1]])
		}
	}
}

package jsonschema

import (
	"fmt"
	"regexp"
	"regexp/syntax"
	"strings"
	"sync"
	"time"
	"unicode"

	"github.com/dlclark/regexp2/v2"

	"github.com/kbroker/kbroker/internal/registry/schema/internal/jsontree"
	"github.com/kbroker/kbroker/internal/registry/schema/internal/verdict"
)

const (
	// maxPatternBytes is the length of the longest pattern that can be evaluated.
	maxPatternBytes = 16 << 10
	// maxFoldingPatternBytes is the maximum length of a case-insensitive pattern with non-ASCII characters. Such
	// patterns are slow to compile.
	maxFoldingPatternBytes = 256
	// maxPatternSize limits the total size of a schema's compiled patterns, in instructions. An instruction takes about 40
	// bytes.
	maxPatternSize = 1 << 20
	// backtrackingTime is the time limit for one match of the backtracking engine. It also limits the total backtracking
	// time for one record or comparison: once that total is exceeded, no further match starts.
	backtrackingTime = time.Second
)

// pattern is a regular expression in ECMAScript's syntax. Go's engine runs in linear time, so it is used where it gives
// the same result. A backtracking engine with a time limit handles all other patterns.
type pattern struct {
	text string
	// linear is the pattern compiled for Go's engine, or nil if that engine can't be used. size is the number of
	// instructions in linear.
	linear *regexp.Regexp
	size   int
	// backtracking compiles the pattern on first use.
	backtracking func() (*regexp2.Regexp, error)
}

// cost returns the number of steps that matching s may take.
func (p *pattern) cost(s string) int {
	return 1 + int(min(int64(len(s))*int64(max(p.size, 1))/32, 1<<30))
}

// match reports whether s contains a match, or returns an error if that cannot be determined. spent is the time that
// the caller's backtracking has taken so far.
func (p *pattern) match(s string, spent *time.Duration) (bool, error) {
	if p.linear != nil && !strings.ContainsFunc(s, isUnusualSpace) {
		return p.linear.MatchString(s), nil
	}
	engine, err := p.backtracking()
	if err != nil && p.linear != nil {
		return p.linear.MatchString(s), nil
	}
	if err != nil {
		return false, fmt.Errorf("the pattern %s cannot be evaluated: %s", jsontree.Excerpt(p.text),
			jsontree.Excerpt(err.Error()))
	}
	if *spent < backtrackingTime {
		start := time.Now()
		matched, err := engine.MatchString(s)
		*spent += time.Since(start)
		if err == nil {
			return matched, nil
		}
	}
	return false, fmt.Errorf("the pattern %s needs too much backtracking (the limit is %v)", jsontree.Excerpt(p.text),
		backtrackingTime)
}

// isUnusualSpace reports whether Go and ECMAScript may disagree on whether "." or \s matches r.
func isUnusualSpace(r rune) bool {
	if r <= unicode.MaxASCII {
		return r == '\r' || r == '\v'
	}
	return unicode.IsSpace(r) || r == '\uFEFF'
}

// compileBacktracking compiles a pattern for the backtracking engine. It tries ECMAScript's Unicode mode, which JSON
// Schema asks for, and then ECMAScript's more tolerant legacy mode. The last resort is a mode with Java's extensions,
// which Confluent's serializers accept. The legacy mode is skipped if it would misread the pattern.
func compileBacktracking(text string) (engine *regexp2.Regexp, err error) {
	if len(text) > maxPatternBytes {
		return nil, errPatternTooLarge
	}
	if len(text) > maxFoldingPatternBytes && foldsWideRanges(translate(text)) {
		return nil, errPatternTooLarge
	}

	modes := []regexp2.RegexOptions{regexp2.ECMAScript | regexp2.Unicode, regexp2.ECMAScript, regexp2.RE2}
	if hasEscape(text, "pPAzZQ") {
		modes = []regexp2.RegexOptions{modes[0], regexp2.RE2}
	}
	for _, mode := range modes {
		engine, err = regexp2.Compile(text, mode)
		if err == nil {
			engine.MatchTimeout = backtrackingTime
			break
		}
	}
	return engine, err
}

var errPatternTooLarge = fmt.Errorf("the pattern is too long: the limit is %d bytes, or %d bytes for a "+
	"case-insensitive pattern with non-ASCII letters", maxPatternBytes, maxFoldingPatternBytes)

// hasEscape reports whether a pattern has a backslash before one of the letters.
func hasEscape(text, letters string) bool {
	for i := 0; i+1 < len(text); i++ {
		if text[i] == '\\' {
			i++
			if strings.IndexByte(letters, text[i]) >= 0 {
				return true
			}
		}
	}
	return false
}

type patternSet struct {
	byText map[string]*pattern
	size   int
}

func (p *parser) pattern(text string, at *verdict.Path) *pattern {
	set := &p.patterns
	if known := set.byText[text]; known != nil {
		return known
	}
	if set.byText == nil {
		set.byText = map[string]*pattern{}
	}
	result := &pattern{text: text,
		backtracking: sync.OnceValues(func() (*regexp2.Regexp, error) { return compileBacktracking(text) })}
	set.byText[text] = result
	translated := translate(text)
	if len(text) > maxPatternBytes || p.err != nil || foldsWideRanges(translated) {
		return result
	}
	tree, err := syntax.Parse(translated, syntax.Perl)
	// Go's engine can't be used where the two syntaxes disagree: in ECMAScript, [] and [^] are complete character classes
	// and [[:alpha:]] is not a POSIX class, and Go has no surrogate pairs.
	linear := err == nil && !strings.Contains(text, "[]") && !strings.Contains(text, "[^]") &&
		!strings.Contains(text, "[:") && !strings.Contains(strings.ToLower(text), `\ud`)
	if linear {
		result.size = instructions(tree)
	}
	// A Unicode class such as \p{L} expands to hundreds of ranges, even in a pattern that fails to parse.
	set.size += max(result.size, len(text)) + 200*strings.Count(strings.ToLower(text), `\p`)
	switch {
	case set.size > maxPatternSize:
		p.fail(at, "the schema's patterns are too large: they compile to more than %d instructions in total; use fewer or "+
			"simpler regular expressions", maxPatternSize)
	case linear:
		result.linear, _ = regexp.Compile(translated) // cannot fail: the pattern has been parsed
	// Don't validate a pattern with \p or \P, because Java has classes that are unknown here, such as \p{javaLowerCase}.
	case p.strict && !hasEscape(text, "pP"):
		if _, err := result.backtracking(); err != nil {
			p.failIfNew(at, "%q is not a valid regular expression: %s", jsontree.Excerpt(text), jsontree.Excerpt(err.Error()))
		}
	}
	return result
}

// translate rewrites ECMAScript's \uXXXX escapes in Go's syntax.
func translate(text string) string {
	var out strings.Builder
	for i := 0; i < len(text); i++ {
		switch rest := text[i:]; {
		case strings.HasPrefix(rest, `\u`) && len(rest) >= 6 && strings.Trim(rest[2:6], "0123456789abcdefABCDEF") == "":
			out.WriteString(`\x{` + rest[2:6] + `}`)
			i += 5
		case rest[0] == '\\' && len(rest) > 1:
			out.WriteString(rest[:2])
			i++
		default:
			out.WriteByte(rest[0])
		}
	}
	return out.String()
}

// foldsWideRanges reports whether a pattern may ignore case in a range beyond ASCII, which is slow because Go expands
// such a range character by character. ECMAScript has no flags inside a pattern.
func foldsWideRanges(text string) bool {
	folds := false
	for _, group := range strings.Split(text, "(?")[1:] {
		flags := group[:len(group)-len(strings.TrimLeft(group, "imsU"))]
		folds = folds || strings.Contains(flags, "i")
	}
	return folds && (strings.Contains(text, `\x{`) || strings.ContainsFunc(text, func(r rune) bool { return r > 0x7F }))
}

// instructions estimates the size of a compiled pattern.
func instructions(tree *syntax.Regexp) int {
	size := 1
	if tree.Op == syntax.OpLiteral {
		size = len(tree.Rune)
	}
	for _, sub := range tree.Sub {
		size += instructions(sub)
	}
	if tree.Op == syntax.OpRepeat {
		size *= max(tree.Min, tree.Max, 1)
	}
	return min(size, maxPatternSize+1)
}

package jsonschema

import (
	"errors"
	"regexp"
	"regexp/syntax"
	"strings"

	"github.com/kbroker/kbroker/internal/registry/schema/internal/jsontree"
	"github.com/kbroker/kbroker/internal/registry/schema/internal/verdict"
)

const (
	// maxPatternBytes is the length of a pattern that is checked.
	maxPatternBytes = 16 << 10
	// maxPatternSize is the size of all compiled patterns of a schema together, in instructions of about 40 bytes.
	maxPatternSize = 1 << 20
)

type pattern struct {
	text string
	// compiled is nil if Go can't express the pattern.
	compiled *regexp.Regexp
	size     int
}

// cost returns the steps that matching s may take.
func (p *pattern) cost(s string) int {
	return 1 + int(min(int64(len(s))*int64(p.size)/32, 1<<30))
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
	result := &pattern{text: text}
	set.byText[text] = result
	if len(text) > maxPatternBytes || p.err != nil {
		return result
	}
	translated := translate(text)
	if foldsWideRanges(translated) {
		return result
	}
	tree, err := syntax.Parse(translated, syntax.Perl)
	if err != nil {
		var cause *syntax.Error
		if errors.As(err, &cause) && (cause.Code == syntax.ErrMissingParen || cause.Code == syntax.ErrMissingBracket ||
			cause.Code == syntax.ErrUnexpectedParen || cause.Code == syntax.ErrMissingRepeatArgument ||
			cause.Code == syntax.ErrTrailingBackslash) {
			p.mistake(at, "%q is no regular expression: %s", jsontree.Excerpt(text), cause.Code)
		}
	} else {
		result.size = instructions(tree)
	}
	// A class of Unicode, such as \p{L}, is a table of hundreds of ranges, also in a pattern that fails.
	set.size += result.size + 200*strings.Count(strings.ToLower(text), `\p`)
	if set.size > maxPatternSize {
		p.refuse(at, "its patterns are too large together (allowed: %d instructions)", maxPatternSize)
	} else if err == nil {
		result.compiled, _ = regexp.Compile(translated)
	}
	return result
}

// translate rewrites ECMAScript's \uXXXX, which Go writes differently.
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

// foldsWideRanges reports whether a pattern may ignore case in a range beyond ASCII, which Go parses letter by letter.
// ECMAScript has no flags inside a pattern.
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

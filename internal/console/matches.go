package console

import (
	"bytes"
	"cmp"
	"slices"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/kbroker/kbroker/internal/base/jsontext"
)

// maxMatches is how many matches are marked in a key or value.
const maxMatches = 100

// match is a range of bytes that a search term matches.
type match struct{ start, end int }

// mark is a range of a datum's text that the page highlights. It counts UTF-16 code units, as JavaScript does.
type mark [2]int

// find returns the first matches in data, in order and without overlaps. There is one if and only if n.in(data), except
// that a nil term has none.
func (n *searchTerm) find(data []byte) []match {
	if n == nil {
		return nil
	}
	var found []match
	if n.binary != nil {
		found = occurrences(data, n.binary)
	}
	plain := jsontext.Unescape(data)
	if len(plain) != len(data) {
		found = append(found, n.findText(plain, data, nextUnescaped)...)
	}
	if shown := jsontext.UnescapeAll(data); len(shown) != len(plain) {
		found = append(found, n.findText(shown, data, nextShown)...)
	}
	found = append(found, n.findText(data, data, nextRune)...)

	slices.SortFunc(found, func(a, b match) int { return cmp.Compare(a.start, b.start) })
	var merged []match
	for _, m := range found {
		if last := len(merged) - 1; last >= 0 && m.start <= merged[last].end {
			merged[last].end = max(merged[last].end, m.end)
		} else {
			merged = append(merged, m)
		}
	}
	return merged[:min(len(merged), maxMatches)]
}

// findText searches text, and returns the matches as ranges of source, from which next derives text. Lowercasing can
// change the length of a character, but not the number of characters, so positions are translated by counting them.
func (n *searchTerm) findText(text, source []byte, next stepper) (found []match) {
	lower := bytes.ToLower(text)
	for _, form := range n.forms {
		var lowerAt, sourceAt, behind int
		translate := func(to int) int {
			behind += utf8.RuneCount(lower[lowerAt:to])
			lowerAt = to
			for behind > 0 && sourceAt < len(source) {
				size, runes := next(source[sourceAt:])
				sourceAt += size
				behind -= runes
			}
			return sourceAt
		}
		for _, m := range occurrences(lower, form) {
			found = append(found, match{translate(m.start), translate(m.end)})
		}
	}
	return found
}

func occurrences(data, part []byte) (found []match) {
	for at := 0; len(found) < maxMatches; {
		i := bytes.Index(data[at:], part)
		if i < 0 {
			break
		}
		at += i + len(part)
		found = append(found, match{at - len(part), at})
	}
	return found
}

// stepper returns the size of the first unit of a non-empty text, and the number of characters that it stands for.
type stepper func(text []byte) (size, runes int)

func nextRune(text []byte) (size, runes int) {
	_, size = utf8.DecodeRune(text)
	return size, 1
}

// nextUnescaped steps through text as jsontext.Unescape reads it.
func nextUnescaped(text []byte) (size, runes int) {
	if text[0] != '\\' {
		return nextRune(text)
	}
	if _, length, ok := jsontext.UnnecessaryEscape(text); ok {
		return length, 1
	}
	if bytes.HasPrefix(text, []byte(`\\`)) {
		return 2, 2 // the second backslash doesn't start an escape
	}
	return 1, 1
}

// nextShown steps through text as jsontext.UnescapeAll reads it.
func nextShown(text []byte) (size, runes int) {
	if _, length, ok := jsontext.Escape(text); ok {
		return length, 1
	}
	return nextRune(text)
}

// characterStart returns the first offset at or after at that is inside neither a character nor its JSON escape.
func characterStart(text []byte, at int) (start int) {
	for start < at {
		size, _ := nextUnescaped(text[start:])
		start += size
	}
	return start
}

// runeStart returns the offset of the character that contains the byte at this offset.
func runeStart(text []byte, at int) int {
	for start := at; start < len(text) && start >= max(0, at-utf8.UTFMax+1); start-- {
		if utf8.RuneStart(text[start]) {
			return start
		}
	}
	return at
}

// clip returns the parts of the matches that lie between two offsets, relative to the first.
func clip(matches []match, from, to int) (clipped []match) {
	for _, m := range matches {
		if start, end := max(m.start, from), min(m.end, to); start < end {
			clipped = append(clipped, match{start - from, end - from})
		}
	}
	return clipped
}

func hexMarks(matches []match) (marks []mark) {
	for _, m := range matches {
		marks = append(marks, mark{2 * m.start, 2 * m.end})
	}
	return marks
}

// textMarks converts matches in text. A match of bytes may cover only part of a character; its mark covers all of it.
func textMarks(text []byte, matches []match) (marks []mark) {
	var at, units int
	unitsBefore := func(to int) int {
		for at < to {
			r, size := utf8.DecodeRune(text[at:])
			at += size
			units += utf16.RuneLen(r)
		}
		return units
	}
	for _, m := range matches {
		marks = append(marks, mark{unitsBefore(runeStart(text, m.start)), unitsBefore(m.end)})
	}
	return marks
}

package console

import (
	"bytes"
	"encoding/hex"
	"slices"
	"strings"
	"unicode"

	"github.com/kbroker/kbroker/internal/base/jsontext"
	"github.com/kbroker/kbroker/internal/base/text"
	"github.com/kbroker/kbroker/internal/registry/serde"
)

// searchTerm is a case-insensitive search text. A hexadecimal text such as "0x00ff" also matches the corresponding
// bytes.
type searchTerm struct {
	// forms are the variants of the text to search for: in lower case, with and without a space after each JSON colon.
	forms [][]byte
	// characters has those of all forms.
	characters string
	binary     []byte
}

// newSearchTerm returns nil for an empty text, which matches everything.
func newSearchTerm(text string) *searchTerm {
	if text = strings.TrimSpace(text); text == "" {
		return nil
	}
	n, lower := &searchTerm{}, strings.ToLower(text)
	if digits, ok := strings.CutPrefix(lower, "0x"); ok {
		if b, err := hex.DecodeString(strings.ReplaceAll(digits, " ", "")); err == nil && len(b) > 0 {
			n.binary = b
		}
	}
	plain := strings.ToLower(string(jsontext.Unescape([]byte(text))))
	compact := strings.ReplaceAll(plain, `": `, `":`)
	forms := []string{lower, plain, compact, strings.ReplaceAll(compact, `":`, `": `)}
	slices.Sort(forms)
	for _, form := range slices.Compact(forms) {
		n.forms = append(n.forms, []byte(form))
		n.characters += form
	}
	return n
}

func (n *searchTerm) in(b []byte) bool {
	if n == nil {
		return true
	}
	if n.inBytes(b) || n.inText(b) {
		return true
	}

	// Unescaping can only add a match that includes an escaped character. Most escapes have none that is sought.
	var inUnnecessary, inNecessary bool
	for r := range jsontext.EscapedRunes(b) {
		switch {
		case !strings.ContainsRune(n.characters, unicode.ToLower(r)):
		case jsontext.NeedsEscape(r):
			inNecessary = true
		default:
			inUnnecessary = true
		}
	}
	if inUnnecessary && n.inText(jsontext.Unescape(b)) {
		return true
	}
	return inNecessary && n.inText(jsontext.UnescapeAll(b)) // as a column shows its strings
}

func (n *searchTerm) inBytes(b []byte) bool { return n.binary != nil && bytes.Contains(b, n.binary) }

func (n *searchTerm) inText(b []byte) bool {
	return slices.ContainsFunc(n.forms, func(form []byte) bool { return text.ContainsLower(b, form) })
}

func (n *searchTerm) inContent(c content) bool {
	if c.chosen != nil {
		return n.inContent(*c.chosen)
	}
	if c.number != nil {
		// The bytes aren't searched as text, because a search for 5 would find the number 53, whose last byte is "5".
		return n.in(c.number.text) || n.inBytes(c.raw)
	}
	return n.in(c.raw) || (c.readable() != nil && n.in(c.readable()))
}

// rulesOut reports whether a key or value is searched only as it is stored, and doesn't match. That holds for most
// records of a search, and preparing their content would take longer than searching it.
func (n *searchTerm) rulesOut(r *record, part serde.Part, raw []byte, as *format) bool {
	return n != nil && as.isAutomatic() && !mayHaveSchemaID(raw, r.schemaHeaders(part)) && !n.in(raw)
}

// recordFilter selects records. All conditions that are set must match.
type recordFilter struct {
	key, value *searchTerm
	// header matches a substring of a header's name or value.
	header *searchTerm
	// pair is set if that search has the form NAME=VALUE. header then matches only values, such as Base64 with padding.
	pair           *headerPair
	fields         []fieldFilter
	keyAs, valueAs format
}

// headerPair matches a header that has this name, and a value that contains the term.
type headerPair struct {
	name  string
	value *searchTerm
}

func (p *headerPair) matches(name, value []byte) bool {
	return strings.EqualFold(string(name), p.name) && p.value.in(value)
}

func (c *call) recordFilter() (f recordFilter, err error) {
	f = recordFilter{key: newSearchTerm(c.query.Get("key")), value: newSearchTerm(c.query.Get("q"))}
	if f.keyAs, err = c.format("keyAs"); err != nil {
		return f, err
	}
	if f.valueAs, err = c.format("valueAs"); err != nil {
		return f, err
	}
	if f.fields, err = parseEach("filters", c.query["filter"], parseFieldFilter); err != nil {
		return f, err
	}

	header := c.query.Get("header")
	f.header = newSearchTerm(header)
	if name, value, ok := strings.Cut(header, "="); ok {
		f.pair = &headerPair{name: strings.TrimSpace(name), value: newSearchTerm(value)}
	}
	return f, nil
}

// headerTerms returns the terms that are searched for in the name and in the value of a header.
func (f *recordFilter) headerTerms(name, value []byte) (inName, inValue *searchTerm) {
	switch {
	case f.pair == nil:
		return f.header, f.header
	case f.pair.matches(name, value):
		return nil, f.pair.value
	}
	return nil, f.header
}

func (f *recordFilter) searchesHeaders() bool { return f.header != nil }

// matchingHeader returns the first header of a record that matches the search.
func (f *recordFilter) matchingHeader(r *record) (name, value []byte, ok bool) {
	for name, value := range r.headers.All() {
		var matches bool
		if f.pair == nil {
			matches = f.header.in(name)
		} else {
			matches = f.pair.matches(name, value)
		}
		if matches || f.header.in(value) {
			return name, value, true
		}
	}
	return nil, nil, false
}

// matchRecord returns the key and value of a record, and whether it matches f.
func (c *call) matchRecord(f *recordFilter, r *record) (key, value content, ok bool) {
	if f.key.rulesOut(r, serde.Key, r.key, &f.keyAs) || f.value.rulesOut(r, serde.Value, r.value, &f.valueAs) {
		return key, value, false
	}
	if f.searchesHeaders() {
		if _, _, ok := f.matchingHeader(r); !ok {
			return key, value, false
		}
	}
	key = c.decodeKey(r).as(f.keyAs)
	if !f.key.inContent(key) {
		return key, value, false
	}
	value = c.decodeValue(r).as(f.valueAs)
	return key, value, f.value.inContent(value) && matchFields(f.fields, key, value)
}

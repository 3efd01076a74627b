package sasl

import (
	"errors"
	"fmt"
	"strings"
)

// JAAS is an entry of a JAAS configuration, in the format of sasl.jaas.config:
//
//	MODULE required NAME="VALUE" NAME="VALUE";
type JAAS struct {
	// Module is the Java login module. It determines the entry's mechanism.
	Module string
	// Options are the options by name. They may be secret.
	Options map[string]string
}

// The login modules of the supported mechanisms.
const (
	PlainModule = "org.apache.kafka.common.security.plain.PlainLoginModule"
	ScramModule = "org.apache.kafka.common.security.scram.ScramLoginModule"
	OAuthModule = "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule"
)

// maxJAASEntries limits how many entries ParseJAAS reads.
const maxJAASEntries = 100

// ParseJAAS parses the entries of a JAAS configuration. It handles quotes, escapes and comments as Kafka does (with
// Java's StreamTokenizer). Errors never contain option values, which may be secret.
func ParseJAAS(text string) ([]JAAS, error) {
	t := tokenizer{text: text}
	var entries []JAAS
	for {
		module := t.next()
		if module.kind == tokenEnd {
			if len(entries) == 0 {
				return nil, errors.New("the JAAS configuration is empty")
			}
			return entries, nil
		}
		if module.kind != tokenWord {
			return nil, errors.New("the JAAS configuration must start with the name of a login module")
		}
		if len(entries) == maxJAASEntries {
			return nil, fmt.Errorf("the JAAS configuration has more than %d login modules", maxJAASEntries)
		}
		e, err := t.entry(module.text)
		if err != nil {
			return nil, err
		}
		entries = append(entries, e)
	}
}

func (t *tokenizer) entry(module string) (JAAS, error) {
	e := JAAS{Module: module, Options: map[string]string{}}
	switch flag := t.next(); strings.ToLower(flag.text) {
	case "required", "requisite", "sufficient", "optional":
	default:
		return e,
			errors.New("the JAAS login module must be followed by required, requisite, sufficient or optional")
	}
	for n := 1; ; n++ {
		name := t.next()
		switch {
		case name.kind == tokenEnd || name.kind == '}':
			return e, errors.New("the JAAS entry doesn't end with a semicolon")
		case name.kind == ';':
			return e, nil
		case name.kind != tokenWord:
			return e, fmt.Errorf(`option %d of the login module has no valid name; write NAME="VALUE"`, n)
		}
		if t.next().kind != '=' {
			return e, fmt.Errorf(`option %d of the login module has no value; write NAME="VALUE"`, n)
		}
		value := t.next()
		if value.kind != tokenWord {
			return e, fmt.Errorf("option %d of the login module has a malformed value; enclose it in double quotes", n)
		}
		e.Options[name.text] = value.text
	}
}

// token is a word, a string in quotes, or a single character.
type token struct {
	kind rune // tokenWord, tokenNumber, tokenEnd, or the character itself
	text string
}

const (
	tokenEnd rune = -iota - 1
	tokenWord
	tokenNumber // an unquoted number, which Kafka doesn't accept as a value
)

// tokenizer splits text into tokens. It works on bytes, and treats all non-ASCII bytes as word characters.
type tokenizer struct {
	text string
	at   int
}

func (t *tokenizer) next() token {
	for t.at < len(t.text) {
		c := t.text[t.at]
		switch {
		case c <= ' ':
			t.at++
		case c == '/':
			t.comment()
		case c == '"' || c == '\'':
			return token{tokenWord, t.quoted(c)}
		case isDigit(c) || c == '.':
			return token{kind: tokenNumber, text: t.word(func(c byte) bool { return isDigit(c) || c == '.' })}
		case isLetter(c):
			return token{tokenWord, t.word(func(c byte) bool { return isLetter(c) || isDigit(c) || c == '.' })}
		default:
			t.at++
			return token{kind: rune(c)}
		}
	}
	return token{kind: tokenEnd}
}

func isDigit(c byte) bool { return c >= '0' && c <= '9' }

func isLetter(c byte) bool {
	return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || c >= 0x80 || c == '-' || c == '_' || c == '$' || c == '*'
}

func (t *tokenizer) word(belongs func(byte) bool) string {
	begin := t.at
	for t.at < len(t.text) && belongs(t.text[t.at]) {
		t.at++
	}
	return t.text[begin:t.at]
}

// comment skips a comment. A comment extends from /* to */, or from any other slash to the end of the line.
func (t *tokenizer) comment() {
	rest, end := t.text[t.at:], "\n"
	if strings.HasPrefix(rest, "/*") {
		rest, end = rest[2:], "*/"
	}
	if i := strings.Index(rest, end); i >= 0 {
		t.at = len(t.text) - len(rest) + i + len(end)
		return
	}
	t.at = len(t.text)
}

// quoted reads a string up to its closing quote, or to the end of the line.
func (t *tokenizer) quoted(quote byte) string {
	var b strings.Builder
	for t.at++; t.at < len(t.text); t.at++ {
		switch c := t.text[t.at]; c {
		case quote:
			t.at++
			return b.String()
		case '\n', '\r':
			return b.String()
		case '\\':
			t.at++
			if t.at < len(t.text) {
				t.escaped(&b)
			}
		default:
			b.WriteByte(c)
		}
	}
	return b.String()
}

// escapes maps the letter after a backslash to the character that it represents.
var escapes = map[byte]byte{'a': 7, 'b': '\b', 'f': '\f', 'n': '\n', 'r': '\r', 't': '\t', 'v': '\v'}

// escaped reads an escape sequence after its backslash: a letter in escapes, up to three octal digits (0 to 377), or
// any other character, which represents itself.
func (t *tokenizer) escaped(b *strings.Builder) {
	octal := func(i int) bool { return i < len(t.text) && t.text[i] >= '0' && t.text[i] <= '7' }
	c := t.text[t.at]
	if !octal(t.at) {
		if e, ok := escapes[c]; ok {
			c = e
		}
		b.WriteByte(c)
		return
	}
	longest := 2
	if c <= '3' {
		longest = 3
	}
	n := rune(c - '0')
	for i := 1; i < longest && octal(t.at+1); i++ {
		t.at++
		n = 8*n + rune(t.text[t.at]-'0')
	}
	b.WriteRune(n)
}

package sasl

import (
	"errors"
	"fmt"
	"strings"
)

// maxJAASSections limits how many sections ParseJAASFile reads.
const maxJAASSections = 100

// ParseJAASFile parses a JAAS file, as specified by the Java system property java.security.auth.login.config:
//
//	SECTION {
//	  MODULE required NAME="VALUE" NAME="VALUE";
//	  MODULE required;
//	};
//
// It returns the entries by section. ${NAME} in a value is replaced by the Java system property that the property
// callback returns. Errors never contain option values, which may be secret.
func ParseJAASFile(text string, property func(name string) (value string, set bool)) (map[string][]JAAS, error) {
	t := tokenizer{text: text}
	sections := map[string][]JAAS{}
	for {
		name := t.next()
		switch {
		case name.kind == tokenEnd:
			return sections, nil
		case name.kind != tokenWord || t.next().kind != '{':
			return nil, fmt.Errorf("section %d must start with its name and an opening brace", len(sections)+1)
		case len(sections) == maxJAASSections:
			return nil, fmt.Errorf("the JAAS file has more than %d sections", maxJAASSections)
		}
		if _, twice := sections[name.text]; twice {
			return nil, fmt.Errorf("duplicate section %.100s in the JAAS file", name.text)
		}
		entries, err := t.section(property)
		if err != nil {
			return nil, fmt.Errorf("section %.100s: %w", name.text, err)
		}
		sections[name.text] = entries
	}
}

// section reads the entries of a section, up to its closing brace and semicolon.
func (t *tokenizer) section(property func(string) (string, bool)) ([]JAAS, error) {
	entries := []JAAS{}
	for {
		module := t.next()
		switch {
		case module.kind == '}':
			if t.next().kind != ';' {
				return nil, errors.New("the closing brace isn't followed by a semicolon")
			}
			return entries, nil
		case module.kind != tokenWord:
			return nil, errors.New("expected a login module or a closing brace in the JAAS section")
		case len(entries) == maxJAASEntries:
			return nil, fmt.Errorf("the JAAS section has more than %d login modules", maxJAASEntries)
		}
		e, err := t.entry(module.text)
		if err != nil {
			return nil, err
		}
		for name, value := range e.Options {
			if e.Options[name], err = expand(value, property); err != nil {
				return nil, err
			}
		}
		entries = append(entries, e)
	}
}

// expand replaces ${NAME} with a system property and ${/} with a slash. ${{...}} is left unchanged, as in Java.
func expand(value string, property func(string) (string, bool)) (string, error) {
	var b strings.Builder
	for {
		before, rest, found := strings.Cut(value, "${")
		name, after, closed := strings.Cut(rest, "}")
		switch {
		case !found || !closed:
			b.WriteString(value)
			return b.String(), nil
		case strings.HasPrefix(name, "{"):
			b.WriteString(before + "${" + name + "}")
		case name == "/":
			b.WriteString(before + "/")
		default:
			is, set := property(name)
			if !set {
				return "", errors.New("a value contains a ${NAME} placeholder, but no such Java system property is set; " +
					"define it with -DNAME=VALUE in KAFKA_OPTS")
			}
			b.WriteString(before + is)
		}
		value = after
	}
}

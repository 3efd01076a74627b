package text

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"unicode/utf16"
	"unicode/utf8"
)

// Property is an entry of a Java properties file.
type Property struct {
	Key, Value string
	// Line is the 1-based number of the line on which the entry starts.
	Line int
}

// blanks are the characters that Java treats as white space in properties files.
const blanks = " \t\f"

// ParseProperties parses a properties file as Java does: key=value, key:value or key value, comments with # or !, lines
// continued with a backslash, and escapes. Unlike Java, which reads Latin-1, it reads UTF-8. Invalid UTF-8 is an error,
// except in comments. Error messages quote keys but never values, which may be secret.
func ParseProperties(s string) ([]Property, error) {
	var all []Property
	lines := strings.Split(strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(s), "\n")
	for i := 0; i < len(lines); i++ {
		number := i + 1
		line := strings.TrimLeft(lines[i], blanks)
		if line == "" || line[0] == '#' || line[0] == '!' {
			continue
		}
		for continues(line) {
			line = line[:len(line)-1]
			i++
			if i >= len(lines) {
				break
			}
			line += strings.TrimLeft(lines[i], blanks)
		}
		key, value := cutProperty(line)
		if !utf8.ValidString(line) {
			return nil,
				fmt.Errorf(`line %d: %.100q isn't valid UTF-8. Save the file as UTF-8, or use \uXXXX escapes`,
					number, key)
		}
		p := Property{Line: number}
		var err, err2 error
		p.Key, err = unescape(key)
		p.Value, err2 = unescape(value)
		if err = errors.Join(err, err2); err != nil {
			return nil, fmt.Errorf("line %d: %.100q: %w", number, key, err)
		}
		all = append(all, p)
	}
	return all, nil
}

// continues reports whether a line ends with an odd number of backslashes, so that the next line continues it.
func continues(line string) bool {
	return (len(line)-len(strings.TrimRight(line, `\`)))%2 == 1
}

// cutProperty splits a line at the first '=', ':' or space that isn't escaped.
func cutProperty(line string) (key, value string) {
	end := len(line)
	for i := 0; i < len(line); i++ {
		if line[i] == '\\' {
			i++
			continue
		}
		if strings.IndexByte("=:"+blanks, line[i]) >= 0 {
			end = i
			break
		}
	}
	key, value = line[:end], strings.TrimLeft(line[end:], blanks)
	if value != "" && (value[0] == '=' || value[0] == ':') {
		value = strings.TrimLeft(value[1:], blanks)
	}
	return key, value
}

var errEscape = errors.New(`invalid escape: \u must be followed by four hexadecimal digits. ` +
	`Write a backslash as \\, or use / in a path`)

// unescape replaces Java's escapes. A backslash before any other character is dropped.
func unescape(s string) (string, error) {
	if !strings.Contains(s, `\`) {
		return s, nil
	}
	var b strings.Builder
	for i := 0; i < len(s); i++ {
		if s[i] != '\\' || i+1 == len(s) {
			b.WriteByte(s[i])
			continue
		}
		i++
		switch s[i] {
		case 't':
			b.WriteByte('\t')
		case 'n':
			b.WriteByte('\n')
		case 'r':
			b.WriteByte('\r')
		case 'f':
			b.WriteByte('\f')
		case 'u':
			r, ok := codeUnit(s[i+1:])
			if !ok {
				return "", errEscape
			}
			i += 4
			if next, found := strings.CutPrefix(s[i+1:], `\u`); found && utf16.IsSurrogate(r) {
				low, _ := codeUnit(next)
				if pair := utf16.DecodeRune(r, low); pair != utf8.RuneError {
					r = pair
					i += len(`\u`) + 4
				}
			}
			b.WriteRune(r)
		default:
			b.WriteByte(s[i])
		}
	}
	return b.String(), nil
}

// codeUnit parses the four hexadecimal digits at the start of s.
func codeUnit(s string) (rune, bool) {
	if len(s) < 4 {
		return 0, false
	}
	n, err := strconv.ParseUint(s[:4], 16, 16)
	return rune(n), err == nil
}

package kafka

import (
	"fmt"
	"regexp"
	"strings"
)

// separatorPattern compiles a separator that Kafka's tools read as a regular expression. It returns nil if the
// separator is of no use as a pattern, and so is literal: a single character such as |, a pattern that matches the
// empty string, or an invalid one.
func separatorPattern(name, separator string) (*regexp.Regexp, error) {
	if len(separator) <= 1 || regexp.QuoteMeta(separator) == separator {
		return nil, nil
	}
	e, err := regexp.Compile(separator)
	if err == nil && !e.MatchString("") {
		return e, nil
	}
	mayBeValidInJava := strings.Contains(separator, "(?") || strings.Contains(separator[:len(separator)-1], `\`)
	if err != nil && mayBeValidInJava {
		return nil, fmt.Errorf("%s is %q: %w. Use a pattern without lookaround and backreferences", name, separator, err)
	}
	return nil, nil
}

// splitLikeJava splits text at a pattern or, if that is nil, at a literal separator. It drops the empty parts at the
// end, but empty text is one empty part.
func splitLikeJava(text, separator string, pattern *regexp.Regexp) (parts []string) {
	if pattern != nil {
		parts = pattern.Split(text, -1)
	} else {
		parts = strings.Split(text, separator)
	}
	for text != "" && len(parts) > 0 && parts[len(parts)-1] == "" {
		parts = parts[:len(parts)-1]
	}
	return parts
}

package config

import (
	"fmt"
	"iter"
	"slices"
	"strings"
)

// unknownProperty returns the error for a property that Kafka doesn't have. It suggests the most similar one.
func unknownProperty(s Setting) error {
	hint := ". Run 'kbroker config --all' to list the properties"
	if k, ok := Lookup(Topic, s.Name); ok && len(k.Synonyms) > 0 {
		hint = fmt.Sprintf(". It is a topic config; the broker property that sets its default is %q", k.Synonyms[0])
	} else if near := suggestProperty(s.Name); near != s.Name && near != "" {
		hint = fmt.Sprintf("; did you mean %q?", near)
	}
	return fmt.Errorf("%s: unknown broker property %q%s", s.Origin.place(), s.Name, hint)
}

// badProperty returns the error for a property with an invalid value. It names the type and the valid values.
func badProperty(k *Key, s Setting, err error) error {
	expected := "type " + strings.ToLower(k.Type.String())
	if k.Valid != "" {
		expected += ", valid values " + k.Valid
	}
	return fmt.Errorf("%s: %w (%s)", s.Origin.place(), err, expected)
}

// hintTypos is the maximum edit distance of a suggested property.
const hintTypos = 3

// nearest returns the broker property that is most similar to name, or "" if none is within typos edits.
func nearest(name string, typos int) string {
	return nearestOf(name, typos, func(yield func(string) bool) {
		for _, k := range table(Broker) {
			if !yield(k.Name) {
				return
			}
		}
	})
}

// Nearest returns the element of names that is most similar to a mistyped name, or "" if none is similar.
func Nearest(name string, names []string) string {
	return nearestOf(name, min(maxTypos, (len(name)-1)/2), slices.Values(names))
}

func nearestOf(name string, typos int, names iter.Seq[string]) string {
	best, distance := "", typos+1
	for candidate := range names {
		if d := editDistance(name, candidate, distance); d < distance {
			best, distance = candidate, d
		}
	}
	return best
}

// editDistance returns the Levenshtein distance between a and b, capped at limit.
func editDistance(a, b string, limit int) int {
	if len(a)-len(b) >= limit || len(b)-len(a) >= limit {
		return limit
	}
	row := make([]int, len(b)+1)
	for j := range row {
		row[j] = j
	}
	for i := 1; i <= len(a); i++ {
		diagonal := row[0]
		row[0] = i
		for j := 1; j <= len(b); j++ {
			next := min(row[j], row[j-1]) + 1
			if a[i-1] == b[j-1] {
				next = min(next, diagonal)
			} else {
				next = min(next, diagonal+1)
			}
			diagonal, row[j] = row[j], next
		}
	}
	return min(row[len(b)], limit)
}

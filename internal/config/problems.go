package config

import (
	"fmt"
	"iter"
	"slices"
	"strings"
)

// unknownProperty returns the error for a property that Kafka doesn't have. It suggests the most similar one.
func unknownProperty(s Setting) error {
	hint := ""
	if k, ok := Lookup(Topic, s.Name); ok && len(k.Synonyms) > 0 {
		hint = fmt.Sprintf("; the default for topics is %q", k.Synonyms[0])
	} else if near := meantProperty(s.Name); near != s.Name && near != "" {
		hint = fmt.Sprintf("; did you mean %q?", near)
	}
	return fmt.Errorf("%s: Kafka has no broker property %q%s (allowed: those that kbroker config --all lists)",
		s.Origin.place(), s.Name, hint)
}

// badProperty returns the error for a property with a value that isn't allowed. It names the allowed values.
func badProperty(k *Key, s Setting, err error) error {
	allowed := strings.ToLower(k.Type.String())
	if k.Valid != "" {
		allowed += ", " + k.Valid
	}
	return fmt.Errorf("%s: %w (allowed: %s)", s.Origin.place(), err, allowed)
}

// hintTypos is by how many letters a suggested property may differ from the given one.
const hintTypos = 3

// nearest returns the broker property that is most similar to name; "" if all differ by more letters than typos.
func nearest(name string, typos int) string {
	return nearestOf(name, typos, func(yield func(string) bool) {
		for _, k := range table(Broker) {
			if !yield(k.Name) {
				return
			}
		}
	})
}

// Nearest returns which of names a mistyped name probably means; "" if none is similar.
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

// editDistance returns how many letters must be changed, inserted or deleted to turn a into b, but limit at most.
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

package tlskeys

import (
	"cmp"
	"slices"
	"strings"
)

// hiddenPath stands for a path in a message that needs no authentication.
const hiddenPath = "[file]"

// WithoutPaths returns the message of an error about key files, without the paths of those files.
func WithoutPaths(err error, paths ...string) string {
	longestFirst := func(a, b string) int { return cmp.Compare(len(b), len(a)) } // one path may start with another
	var replacements []string
	for _, path := range slices.SortedFunc(slices.Values(paths), longestFirst) {
		// A bare name such as "key" reveals no directory, and may be a word of the message.
		if strings.ContainsAny(path, `/\.`) {
			replacements = append(replacements, path, hiddenPath)
		}
	}
	return strings.NewReplacer(replacements...).Replace(err.Error())
}

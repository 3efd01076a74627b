package httpapi

import "strings"

const remedySeparator = ". To resolve this: "

// WithRemedy returns an element of ClusterStatus.Problems that names its own remedy, unless that is empty.
func WithRemedy(problem, remedy string) string {
	if remedy == "" {
		return problem
	}
	return problem + remedySeparator + remedy
}

// CutRemedy is the inverse of WithRemedy.
func CutRemedy(s string) (problem, remedy string, found bool) { return strings.Cut(s, remedySeparator) }

package clusterlink

import (
	"encoding/json"
	"fmt"
	"strings"
)

const (
	// maxListed is the maximum number of items that are listed in a message.
	maxListed = 8
	// maxNamesListed is the maximum number of users or topics in a note that lists names.
	maxNamesListed = 50
)

func asJSON(v any) string {
	b, _ := json.Marshal(v) // fails only for NaN and infinity; the result is then empty
	return string(b)
}

// firstOf returns at most limit items, followed by an entry that says how many were omitted.
func firstOf(items []string, limit int) []string {
	if len(items) <= limit {
		return items
	}
	return append(items[:limit:limit], fmt.Sprintf("and %d more", len(items)-limit))
}

// summary joins at most maxListed items for a message, and says how many were omitted.
func summary(items []string, separator string) string {
	return strings.Join(firstOf(items, maxListed), separator)
}

// nameList joins at most maxNamesListed names for a note.
func nameList(names []string) string { return strings.Join(firstOf(names, maxNamesListed), ", ") }

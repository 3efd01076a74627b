package rest

import (
	"strconv"
	"strings"
)

// mediaType returns a media type without its parameters, in lower case.
func mediaType(value string) string {
	name, _, _ := strings.Cut(value, ";")
	return strings.ToLower(strings.TrimSpace(name))
}

// negotiate chooses the response's media type from the Accept headers. If none is acceptable, ok is false and chosen is
// the type to use for the error response.
func negotiate(accept []string) (chosen string, ok bool) {
	list := strings.Join(accept, ",")
	if strings.TrimSpace(list) == "" {
		return versionedType, true
	}
	best := 0.0
	for _, offer := range []string{versionedType, unversionedType, jsonType} {
		if q := quality(list, offer); q > best {
			chosen, best = offer, q
		}
	}
	if best == 0 {
		return versionedType, false
	}
	return chosen, true
}

// quality returns the weight of a media type in an Accept list. An exact match ranks slightly above a wildcard of the
// same weight.
func quality(list, offer string) (found float64) {
	for item := range strings.SplitSeq(list, ",") {
		q := 1.0
		for parameter := range strings.SplitSeq(item, ";") {
			if value, ok := strings.CutPrefix(strings.TrimSpace(parameter), "q="); ok {
				q, _ = strconv.ParseFloat(value, 64)
			}
		}
		switch mediaType(item) {
		case offer:
			return q
		case "*/*", "*", "application/*":
			found = max(found, q*0.9999)
		}
	}
	return found
}

package restored

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strings"
)

// Each restored replica counts as in sync, so brokers with different data would form a healthy-looking cluster and
// drop records. A restored broker therefore starts only once a majority of the restored brokers have its ID. Two
// majorities overlap, so brokers of at most one restore ever start.

// request is a call of the backup service, so that older brokers respond without an ID and log no error.
const request = "\xb0" + `{"restore_id":true}`

// Request returns the request for another broker's ID.
func Request() []byte { return []byte(request) }

// IsRequest reports whether another broker's request is the result of Request.
func IsRequest(b []byte) bool { return string(b) == request }

type response struct {
	ID *string `json:"restore_id"`
}

// Response returns the response of a broker whose data has the given ID.
func Response(id string) []byte {
	b, _ := json.Marshal(response{&id}) // it has only a string
	return b
}

// ParseResponse returns the ID in a response. ok is false if the broker doesn't know its ID yet.
func ParseResponse(b []byte) (id string, ok bool) {
	var r response
	if json.Unmarshal(bytes.TrimSpace(b), &r) != nil || r.ID == nil {
		return "", false
	}
	return *r.ID, true
}

// Agreement is the result of Identity.Compare.
type Agreement struct {
	// Reached means that the broker may start. Impossible means that it never may.
	Reached, Impossible bool
	// Differences lists the brokers with another ID, for a message.
	Differences string
	// Unknown are the brokers that have not responded.
	Unknown []int32
}

// Compare decides whether a broker may start. ids has the IDs of the brokers that have responded, including its own.
func (id Identity) Compare(ids map[int32]string) (a Agreement) {
	same := 0
	var differences []string
	for _, broker := range id.Brokers {
		switch other, known := ids[broker]; {
		case !known:
			a.Unknown = append(a.Unknown, broker)
		case other == id.ID:
			same++
		case strings.HasPrefix(other, IDPrefix):
			differences = append(differences, fmt.Sprintf("broker %d was restored from %s", broker, other))
		default:
			differences = append(differences, fmt.Sprintf("broker %d was not restored", broker))
		}
	}
	majority := len(id.Brokers)/2 + 1
	a.Reached, a.Impossible = same >= majority, same+len(a.Unknown) < majority
	a.Differences = strings.Join(differences, ", ")
	return a
}

// IDPrefix starts every Identity.ID.
const IDPrefix = "backup "

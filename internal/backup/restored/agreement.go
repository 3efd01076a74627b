package restored

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strings"

	"github.com/kbroker/kbroker/cluster/metadata"
)

// Every restored replica is considered in sync, so brokers that were restored with different data would form a cluster
// that looks healthy but loses records. A restored broker therefore starts only once a majority of the restored brokers
// have the same restore ID (Identity.ID) as it has. Any two majorities overlap, so brokers with different restore IDs
// can never both start.

// request asks another broker for its restore ID. It has the format of a call to the backup service, so that older
// brokers log no error and simply respond without an ID.
const request = "\xb0" + `{"restore_id":true}`

// Request returns the request for another broker's restore ID.
func Request() []byte { return []byte(request) }

// IsRequest reports whether b, a request from another broker, is a request for the restore ID.
func IsRequest(b []byte) bool { return string(b) == request }

type response struct {
	ID *string `json:"restore_id"`
}

// Response returns the response of a broker whose data has the given restore ID.
func Response(id string) []byte {
	b, _ := json.Marshal(response{&id}) // cannot fail for a string
	return b
}

// ParseResponse returns the restore ID in a response. ok is false if the broker doesn't know its restore ID yet.
func ParseResponse(b []byte) (id string, ok bool) {
	var r response
	if json.Unmarshal(bytes.TrimSpace(b), &r) != nil || r.ID == nil {
		return "", false
	}
	return *r.ID, true
}

// Agreement is the result of Identity.Compare.
type Agreement struct {
	// Reached is set if a majority of the brokers have this broker's restore ID, so that it may start. Impossible is set
	// if too many brokers have a different ID for such a majority to form.
	Reached, Impossible bool
	// Differences describes the brokers with a different restore ID, for an error message.
	Differences string
	// Unknown are the brokers that have not responded.
	Unknown []int32
}

// Compare decides whether a broker may start. ids holds the restore IDs of the brokers that have responded, including
// its own.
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

// IDPrefix is the prefix of every Identity.ID.
const IDPrefix = metadata.RestoredFormationPrefix

package journal

import (
	"net/http"
	"strings"
	"sync/atomic"

	"github.com/kbroker/kbroker/internal/control/message"
	"github.com/kbroker/kbroker/internal/control/rest"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// bulkAPIs are the APIs that carry record batches. Adding one of their requests to the journal takes about as long as
// handling the request.
var bulkAPIs = [...]int16{int16(kmsg.Produce), int16(kmsg.Fetch), int16(kmsg.ShareFetch), int16(kmsg.ShareAcknowledge)}

// bulk tracks whether requests of the bulkAPIs are being recorded.
type bulk struct {
	recorded atomic.Bool
	// missed is a bit set of the bulkAPIs that have had unrecorded requests since the journal was cleared.
	missed atomic.Uint32
}

// RecordAll makes the journal also log the requests of bulkAPIs, such as Produce and Fetch.
func (j *Journal) RecordAll() { j.bulk.recorded.Store(true) }

// Wants reports whether requests of an API are to be recorded.
func (j *Journal) Wants(key int16) bool {
	bit := uint32(0)
	switch key {
	case int16(kmsg.Produce):
		bit = 1
	case int16(kmsg.Fetch):
		bit = 2
	case int16(kmsg.ShareFetch):
		bit = 4
	case int16(kmsg.ShareAcknowledge):
		bit = 8
	default:
		return true
	}
	if j.bulk.recorded.Load() {
		return true
	}
	if key == int16(kmsg.Fetch) && j.positions.Load() != nil { // see WatchPositions
		return true
	}
	if j.bulk.missed.Load()&bit == 0 {
		j.bulk.missed.Or(bit)
	}
	return false
}

// Unrecorded lists the APIs of which requests have arrived before RecordAll, and since the journal was cleared.
func (j *Journal) Unrecorded() []string { return j.missed(&filter{}) }

// missed lists the APIs whose requests could match the filter but weren't recorded.
func (j *Journal) missed(f *filter) (apis []string) {
	missed := j.bulk.missed.Load()
	for i, key := range bulkAPIs {
		ofGroup := key == int16(kmsg.ShareFetch) || key == int16(kmsg.ShareAcknowledge)
		if missed&(1<<i) != 0 && (f.api == nil || *f.api == key) && (f.Group == "" || ofGroup) {
			apis = append(apis, message.APIName(key))
		}
	}
	return apis
}

// incomplete returns the error for a count that would miss unrecorded requests.
func incomplete(apis []string) error {
	return &rest.Problem{Status: http.StatusConflict, Text: "earlier " + strings.Join(apis, ", ") +
		" requests were not recorded; clear the request log (DELETE /v1/requests, or ClearRequests) before sending the " +
		"requests that you want to count"}
}

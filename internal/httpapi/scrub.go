package httpapi

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"

	"github.com/kbroker/kbroker/cluster/scrub"
	"github.com/kbroker/kbroker/internal/base/text"
)

// maxScrubID is the maximum length of a pass's ID. maxScrubBodyBytes allows for a few hundred partition names.
const (
	maxScrubID        = 64
	maxScrubBodyBytes = 64 << 10
	// maxOfferBodyBytes is the most that a broker accepts from another one.
	maxOfferBodyBytes = 64 << 20
)

// Scrub runs the passes that kbroker cluster scrub requests.
type Scrub interface {
	// Advance passes the step to all brokers. An error is the reason for rejecting it, with an HTTP status.
	Advance(ctx context.Context, step scrub.Step) (response ScrubResponse, status int, err error)
	// Offer passes the offer to the broker that it names. An error is as for Advance.
	Offer(ctx context.Context, offer scrub.Offer) (progress scrub.OfferProgress, status int, err error)
	// Stats returns this broker's metrics, and how many of its replicas are damaged.
	Stats() (stats scrub.Stats, damaged int)
}

// ScrubResponse is the response to POST /scrub, whose body is a scrub.Step.
type ScrubResponse struct {
	Brokers []BrokerScrub `json:"brokers"`
}

// BrokerScrub is the state of a pass on one broker.
type BrokerScrub struct {
	Broker int32 `json:"broker"`
	// Error is why the state of this broker's replicas is unknown.
	Error string `json:"error,omitempty"`
	scrub.Progress
}

// DescribeOffsets returns the damaged offsets for a message, as in "offsets 40..59, 70..79".
func DescribeOffsets(d scrub.Damage) string {
	if len(d.Offsets) == 0 {
		return "the transaction index or bytes between batches"
	}
	ranges := make([]string, len(d.Offsets))
	for i, r := range d.Offsets {
		ranges[i] = r.String()
	}
	return "offsets " + text.Some(ranges, 3)
}

func (s *Server) scrub(w http.ResponseWriter, r *http.Request) {
	var step scrub.Step
	if !decodeScrubRequest(w, r, maxScrubBodyBytes, &step) {
		return
	}
	if strings.TrimSpace(step.ID) == "" || len(step.ID) > maxScrubID || step.Rate < 0 {
		writeText(w, http.StatusBadRequest,
			fmt.Sprintf("invalid request: id must have 1 to %d bytes, and rate must not be negative", maxScrubID))
		return
	}
	response, status, err := s.deps.Scrub.Advance(r.Context(), step)
	if err != nil {
		writeText(w, status, err.Error())
		return
	}
	document, err := json.MarshalIndent(response, "", "  ")
	writeJSON(w, document, err)
}

func (s *Server) offerRepair(w http.ResponseWriter, r *http.Request) {
	var offer scrub.Offer
	if !decodeScrubRequest(w, r, maxOfferBodyBytes, &offer) {
		return
	}
	if strings.TrimSpace(offer.ID) == "" || len(offer.ID) > maxScrubID {
		writeText(w, http.StatusBadRequest, fmt.Sprintf("invalid request: id must have 1 to %d bytes", maxScrubID))
		return
	}
	progress, status, err := s.deps.Scrub.Offer(r.Context(), offer)
	if err != nil {
		writeText(w, status, err.Error())
		return
	}
	document, err := json.MarshalIndent(progress, "", "  ")
	writeJSON(w, document, err)
}

// decodeScrubRequest decodes a request's body, or responds with an error and returns false.
func decodeScrubRequest(w http.ResponseWriter, r *http.Request, maxBytes int64, into any) bool {
	decoder := json.NewDecoder(http.MaxBytesReader(w, r.Body, maxBytes))
	decoder.DisallowUnknownFields()
	err := decoder.Decode(into)
	if err != nil {
		writeText(w, http.StatusBadRequest, "invalid request: "+err.Error())
	}
	return err == nil
}

func (s *Server) collectScrub(m metricWriter) {
	if s.deps.Scrub == nil {
		return
	}
	stats, damaged := s.deps.Scrub.Stats()
	m.gauge("kbroker_log_damaged_replicas",
		"Replicas on this broker with a missing or corrupt segment that has not been repaired.", float64(damaged))
	m.counter("kbroker_scrub_repaired_replicas_total", "Damaged replicas that this broker has repaired.",
		float64(stats.Repaired))
	m.counter("kbroker_scrub_verified_bytes_total", "Bytes of segments that the scrubber has verified.",
		float64(stats.VerifiedBytes))
	m.gauge("kbroker_scrub_last_pass_timestamp_seconds",
		"When the scrubber last finished verifying all replicas; 0 if it hasn't yet.",
		float64(stats.LastPassMillis)/1000)
	if stats.Coverage != nil {
		m.gauge("kbroker_scrub_oldest_unverified_age_seconds",
			"The longest time that a segment may have gone without verification. Absent if --scrub-rate is off.",
			float64(stats.Coverage.OldestUnverifiedMillis)/1000)
	}
}

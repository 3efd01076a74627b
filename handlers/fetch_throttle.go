package handlers

import (
	"github.com/kbroker/kbroker/internal/auth/quota"
	"github.com/kbroker/kbroker/wire"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// maxFetchBytes caps maxBytes at the client's burst size, which is roughly its byte rate quota times the total length
// of the quota windows. A larger response could never be sent without exceeding the quota (rule QUOTA-06 in
// kafka-rules.md).
func (h *Handlers) maxFetchBytes(r *wire.Request, maxBytes int64) int64 {
	if !h.quotas.Limits(quota.Fetched) || r.Internal() {
		return maxBytes
	}
	if burst, ok := h.quotas.MaxBurst(quota.Fetched, quotaClient(r)); ok && burst < float64(maxBytes) {
		return int64(burst)
	}
	return maxBytes
}

// respondIfThrottled charges the records that were read to the client's quotas. If a quota is exceeded, it sends an
// empty response with the throttle time instead of the records, and returns true.
func (f *fetchCall) respondIfThrottled() bool {
	quotas := f.h.quotas
	if !quotas.Limits(quota.Fetched, quota.Time) || f.r.Internal() {
		return false
	}

	var bytes float64
	for i := range f.rows {
		if row := &f.rows[i]; row.hasRecords() {
			bytes += float64(row.read.Records.Bytes + encodedFetchRow)
		}
	}
	client := quotaClient(f.r)
	wait := max(quotas.Use(quota.Fetched, client, bytes), f.h.chargeRequestTime(f.r, client))
	if wait == 0 {
		return false
	}

	// Refund the records, because the client fetches them again later (QUOTA-04).
	f.r.Charged()
	quotas.Use(quota.Fetched, client, -bytes)

	// Throttling would prevent the client from ever fetching a batch that is larger than its burst size (see
	// maxFetchBytes). Such a batch is sent if the client is currently within its quota, and is charged afterwards.
	burst, limited := quotas.MaxBurst(quota.Fetched, client)
	exceedsBurst := limited && bytes > burst
	if exceedsBurst && quotas.Use(quota.Fetched, client, 0) == 0 {
		f.r.Throttle(quotas.Use(quota.Fetched, client, bytes))
		return false
	}

	f.release()
	f.r.Throttle(wait)
	sessionID, code := f.ctx.finishEmpty()
	if code != 0 {
		f.respondError(code, nil)
		return true
	}
	resp := kmsg.NewPtrFetchResponse()
	resp.SessionID = sessionID
	f.r.Reply(resp)
	return true
}

// finishEmpty returns the session ID for a response without partitions. Such a response leaves the session unchanged. A
// nonzero code is a top-level error.
func (c *fetchContext) finishEmpty() (id int32, code int16) {
	s := c.session
	if s == nil {
		return 0, 0
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.epoch != c.epoch { // a newer request has arrived for this session (SESS-13)
		return 0, kerr.InvalidFetchSessionEpoch.Code
	}
	return s.id, 0
}

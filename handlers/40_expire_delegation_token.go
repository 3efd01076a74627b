package handlers

import (
	"github.com/kbroker/kbroker/wire"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// ExpireDelegationToken (key 40) changes a token's expiry time. With a negative period, it removes the token
// immediately.
func (h *Handlers) expireDelegationToken(r *wire.Request) {
	req := r.Body.(*kmsg.ExpireDelegationTokenRequest)
	resp := req.ResponseKind().(*kmsg.ExpireDelegationTokenResponse)
	resp.ExpiryTimestamp, resp.ErrorCode = h.changeToken(r, req.HMAC, req.ExpiryPeriodMillis)
	r.Reply(resp)
}

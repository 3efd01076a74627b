package handlers

import (
	"github.com/kbroker/kbroker/wire"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// RenewDelegationToken (key 39) extends a token's expiry time, up to its maximum lifetime.
func (h *Handlers) renewDelegationToken(r *wire.Request) {
	req := r.Body.(*kmsg.RenewDelegationTokenRequest)
	resp := req.ResponseKind().(*kmsg.RenewDelegationTokenResponse)
	resp.ExpiryTimestamp, resp.ErrorCode = h.changeToken(r, req.HMAC,
		h.tokenPeriod("delegation.token.expiry.time.ms", req.RenewTimeMillis))
	r.Reply(resp)
}

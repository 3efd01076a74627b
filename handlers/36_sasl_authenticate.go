package handlers

import (
	"github.com/kbroker/kbroker/wire"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// SASLAuthenticate (key 36) reaches this handler only on a listener without SASL. The request gets ILLEGAL_SASL_STATE,
// and the connection stays open.
func (h *Handlers) saslAuthenticate(r *wire.Request) {
	resp := r.Body.(*kmsg.SASLAuthenticateRequest).ResponseKind().(*kmsg.SASLAuthenticateResponse)
	resp.ErrorCode, resp.ErrorMessage = kerr.IllegalSaslState.Code,
		text("SaslAuthenticate request received after successful authentication")
	r.Reply(resp)
}

package handlers

import (
	"github.com/kbroker/kbroker/wire"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// SASLHandshake (key 17) reaches this handler only on a listener without SASL. The request gets ILLEGAL_SASL_STATE, and
// the connection stays open.
func (h *Handlers) saslHandshake(r *wire.Request) {
	resp := r.Body.(*kmsg.SASLHandshakeRequest).ResponseKind().(*kmsg.SASLHandshakeResponse)
	resp.ErrorCode = kerr.IllegalSaslState.Code
	r.Reply(resp)
}

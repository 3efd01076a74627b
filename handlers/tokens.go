package handlers

import (
	"strings"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/auth"
	"github.com/kbroker/kbroker/wire"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Tokens derives the secrets (HMACs) of delegation tokens. Package tokens implements it.
type Tokens interface {
	Secret(id string) []byte
	// Find returns the ID of the token with this secret; ok is false if there is none.
	Find(secret []byte) (id string, ok bool)
}

// checkTokenRequest rejects clients that aren't authenticated, or have authenticated with a delegation token. Kafka
// checks this before it checks whether tokens are enabled (rules DTOK-01, DTOK-02 in kafka-rules.md).
func checkTokenRequest(r *wire.Request) error {
	s := r.Conn.Session()
	authenticated := s.Mechanism != "" || s.Certificate
	if !authenticated || s.Token != "" {
		return kerr.DelegationTokenRequestNotAllowed
	}
	return nil
}

// changeToken renews or expires the token with this secret, and returns its expiry time.
func (h *Handlers) changeToken(r *wire.Request, secret []byte, millis int64) (expiresMillis int64, code int16) {
	if err := checkTokenRequest(r); err != nil {
		return -1, kerr.DelegationTokenRequestNotAllowed.Code
	}
	if h.Tokens == nil {
		return 0, kerr.DelegationTokenAuthDisabled.Code
	}
	id, ok := h.Tokens.Find(secret)
	if !ok {
		return 0, kerr.DelegationTokenNotFound.Code
	}
	result, err := h.submitWithin(maxAdminWait,
		metadata.ChangeToken{ID: id, By: r.Conn.Session().Principal.String(), Millis: millis})
	if err != nil {
		code, _ = h.topLevelError(err)
		return 0, code
	}
	return result.(int64), 0
}

// tokenPeriod returns the requested period in milliseconds, capped at the value of the given broker config. If the
// requested period is not positive, it returns the config's value.
func (h *Handlers) tokenPeriod(setting string, wanted int64) int64 {
	millis := h.Static.Long(setting)
	if wanted > 0 {
		millis = min(millis, wanted)
	}
	return millis
}

// splitPrincipal returns the two parts of TYPE:NAME.
func splitPrincipal(s string) (kind, name string) {
	kind, name, _ = strings.Cut(s, ":")
	return kind, name
}

// mayDescribeToken reports whether ACLs allow the client to describe a token. The token's owner and renewers don't need
// this permission.
func (h *Handlers) mayDescribeToken(r *wire.Request, t *metadata.Token) bool {
	return h.hasPermission(r, kmsg.ACLOperationDescribe, kmsg.ACLResourceTypeDelegationToken, t.ID) ||
		h.hasPermission(r, kmsg.ACLOperationDescribeTokens, kmsg.ACLResourceTypeUser, t.Owner)
}

// principalOrClient returns the principal with the given type and name, or the client's own principal if either is
// missing.
func principalOrClient(kind, name *string, client auth.Principal) auth.Principal {
	if kind == nil || name == nil || *name == "" {
		return client
	}
	return auth.Principal{Type: *kind, Name: *name}
}

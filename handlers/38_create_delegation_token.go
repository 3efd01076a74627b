package handlers

import (
	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/auth"
	"github.com/kbroker/kbroker/wire"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// CreateDelegationToken (key 38) creates a token for the client, or for another user (KIP-373).
func (h *Handlers) createDelegationToken(r *wire.Request) {
	req := r.Body.(*kmsg.CreateDelegationTokenRequest)
	resp := req.ResponseKind().(*kmsg.CreateDelegationTokenResponse)
	client := r.Conn.Session().Principal
	owner := principalOrClient(req.OwnerPrincipalType, req.OwnerPrincipalName, client)
	resp.PrincipalType, resp.PrincipalName = owner.Type, owner.Name
	resp.TokenRequesterPrincipalType, resp.TokenRequesterPrincipalName = client.Type, client.Name
	resp.HMAC = []byte{}
	op := metadata.CreateToken{Owner: owner.String(), Requester: client.String()}
	if rejected := h.authorizeCreateToken(r, owner, req.Renewers); rejected != nil {
		resp.ErrorCode = rejected.Code
		resp.IssueTimestamp, resp.ExpiryTimestamp, resp.MaxTimestamp = -1, -1, -1
		r.Reply(resp)
		return
	}
	if h.Tokens == nil {
		resp.ErrorCode = kerr.DelegationTokenAuthDisabled.Code
		r.Reply(resp)
		return
	}
	for _, renewer := range req.Renewers {
		op.Renewers = append(op.Renewers, renewer.PrincipalType+":"+renewer.PrincipalName)
	}
	op.LifeMillis = h.tokenPeriod("delegation.token.max.lifetime.ms", req.MaxLifetimeMillis)
	op.RenewMillis = h.tokenPeriod("delegation.token.expiry.time.ms", 0)
	result, err := h.submitWithin(maxAdminWait, op)
	if err != nil {
		resp.ErrorCode, _ = h.topLevelError(err)
		r.Reply(resp)
		return
	}
	t := result.(metadata.Token)
	resp.IssueTimestamp, resp.ExpiryTimestamp, resp.MaxTimestamp = t.IssuedMillis, t.ExpiresMillis, t.MaxMillis
	resp.TokenID, resp.HMAC = t.ID, h.Tokens.Secret(t.ID)
	r.Reply(resp)
}

// authorizeCreateToken returns an error if the client isn't allowed to create a token for owner.
func (h *Handlers) authorizeCreateToken(r *wire.Request, owner auth.Principal,
	renewers []kmsg.CreateDelegationTokenRequestRenewer) *kerr.Error {
	if checkTokenRequest(r) != nil {
		return kerr.DelegationTokenRequestNotAllowed
	}
	if owner != r.Conn.Session().Principal &&
		!h.may(r, kmsg.ACLOperationCreateTokens, kmsg.ACLResourceTypeUser, owner.String()) {
		return kerr.DelegationTokenAuthorizationFailed
	}
	for _, renewer := range renewers {
		if renewer.PrincipalType != auth.UserType {
			return kerr.InvalidPrincipalType
		}
	}
	return nil
}

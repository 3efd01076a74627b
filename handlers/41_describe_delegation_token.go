package handlers

import (
	"slices"
	"strings"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/wire"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// DescribeDelegationToken (key 41) lists the tokens that the client is authorized to describe, with their HMACs.
func (h *Handlers) describeDelegationToken(r *wire.Request) {
	req := r.Body.(*kmsg.DescribeDelegationTokenRequest)
	resp := req.ResponseKind().(*kmsg.DescribeDelegationTokenResponse)
	switch {
	case checkTokenRequest(r) != nil:
		resp.ErrorCode = kerr.DelegationTokenRequestNotAllowed.Code
	case h.Tokens == nil:
		resp.ErrorCode = kerr.DelegationTokenAuthDisabled.Code
	default:
		for _, t := range h.tokensFor(r, req.Owners) {
			resp.TokenDetails = append(resp.TokenDetails, h.tokenDetails(t))
		}
	}
	r.Reply(resp)
}

// tokensFor returns the tokens that the client is authorized to describe, sorted by ID. If owners isn't nil, it returns
// only the tokens whose owner or renewers include a principal in owners.
func (h *Handlers) tokensFor(r *wire.Request,
	owners []kmsg.DescribeDelegationTokenRequestOwner) (list []metadata.Token) {
	if owners != nil && len(owners) == 0 {
		return nil
	}
	client := r.Conn.Session().Principal.String()
	wanted := func(t *metadata.Token) bool {
		return owners == nil || slices.ContainsFunc(owners, func(o kmsg.DescribeDelegationTokenRequestOwner) bool {
			return t.CanBeRenewedBy(o.PrincipalType + ":" + o.PrincipalName)
		})
	}
	for t := range h.Metadata.Image().Tokens() {
		if wanted(&t) && (t.CanBeRenewedBy(client) || h.mayDescribeToken(r, &t)) {
			list = append(list, t)
		}
	}
	slices.SortFunc(list, func(a, b metadata.Token) int { return strings.Compare(a.ID, b.ID) })
	return list
}

func (h *Handlers) tokenDetails(t metadata.Token) kmsg.DescribeDelegationTokenResponseTokenDetail {
	d := kmsg.NewDescribeDelegationTokenResponseTokenDetail()
	d.PrincipalType, d.PrincipalName = splitPrincipal(t.Owner)
	d.TokenRequesterPrincipalType, d.TokenRequesterPrincipalName = splitPrincipal(t.Requester)
	d.IssueTimestamp, d.ExpiryTimestamp, d.MaxTimestamp = t.IssuedMillis, t.ExpiresMillis, t.MaxMillis
	d.TokenID, d.HMAC = t.ID, h.Tokens.Secret(t.ID)
	for _, renewer := range t.Renewers {
		row := kmsg.NewDescribeDelegationTokenResponseTokenDetailRenewer()
		row.PrincipalType, row.PrincipalName = splitPrincipal(renewer)
		d.Renewers = append(d.Renewers, row)
	}
	return d
}

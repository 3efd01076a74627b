package handlers

import (
	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/wire"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	noAuthorizer = "No Authorizer is configured."
	// clusterAuthMessage is the message for CLUSTER_AUTHORIZATION_FAILED. Kafka's own message is not used because it
	// exposes internal details.
	clusterAuthMessage = "Cluster authorization failed."
)

// authorizeAlterACLs returns an error if the client isn't authorized to change ACLs, or if there is no authorizer.
func (h *Handlers) authorizeAlterACLs(r *wire.Request) error {
	switch {
	case !h.mayCluster(r, kmsg.ACLOperationAlter):
		return metadata.NewAPIError(kerr.ClusterAuthorizationFailed, clusterAuthMessage)
	case h.Authorizer == nil:
		return metadata.NewAPIError(kerr.SecurityDisabled, noAuthorizer)
	}
	return nil
}

// CreateACLs (key 30) adds ACLs. Each ACL succeeds or fails on its own. Adding an ACL that already exists is not an
// error.
func (h *Handlers) createACLs(r *wire.Request) {
	req := r.Body.(*kmsg.CreateACLsRequest)
	op := metadata.CreateACLs{ACLs: make([]metadata.ACL, 0, len(req.Creations))}
	for _, c := range req.Creations {
		if unknownACL(c.ResourceType, c.ResourcePatternType, c.Operation, c.PermissionType) {
			r.Close(errUnknownACL)
			return
		}
		op.ACLs = append(op.ACLs, metadata.ACL{
			ACLPattern: metadata.ACLPattern{ResourceType: int8(c.ResourceType), PatternType: int8(c.ResourcePatternType),
				Name: c.ResourceName},
			ACLEntry: metadata.ACLEntry{Principal: c.Principal, Host: c.Host, Operation: int8(c.Operation),
				Permission: int8(c.PermissionType)},
		})
	}
	results := make([]*metadata.APIError, len(op.ACLs))
	err := h.authorizeAlterACLs(r)
	if err == nil && len(op.ACLs) > 0 {
		var result any
		if result, err = h.submitChange(r, maxAdminWait, op); err == nil {
			results = result.([]*metadata.APIError)
		}
	}
	resp := req.ResponseKind().(*kmsg.CreateACLsResponse)
	for _, rejected := range results {
		row := kmsg.NewCreateACLsResponseResult()
		switch {
		case err != nil:
			row.ErrorCode, row.ErrorMessage = h.topLevelError(err)
		case rejected != nil:
			row.ErrorCode, row.ErrorMessage = codeAndMessage(rejected)
		default:
			row.ErrorMessage = text("")
		}
		resp.Results = append(resp.Results, row)
	}
	r.Reply(resp)
}

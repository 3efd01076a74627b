package handlers

import (
	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/wire"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// DeleteACLs (key 31) deletes the ACLs that match the given filters, and returns the deleted ACLs.
func (h *Handlers) deleteACLs(r *wire.Request) {
	req := r.Body.(*kmsg.DeleteACLsRequest)
	op := metadata.DeleteACLs{Filters: make([]metadata.ACLFilter, 0, len(req.Filters))}
	for _, f := range req.Filters {
		if unknownACL(f.ResourceType, f.ResourcePatternType, f.Operation, f.PermissionType) {
			r.Close(errUnknownACL)
			return
		}
		op.Filters = append(op.Filters, metadata.ACLFilter{
			ResourceType: int8(f.ResourceType), PatternType: int8(f.ResourcePatternType), Name: f.ResourceName,
			Principal: f.Principal, Host: f.Host, Operation: int8(f.Operation), Permission: int8(f.PermissionType),
		})
	}
	results := make([]metadata.DeletedACLs, len(op.Filters))
	err := h.authorizeAlterACLs(r)
	if err == nil && len(op.Filters) > 0 {
		var result any
		if result, err = h.submitChange(r, maxAdminWait, op); err == nil {
			results = result.([]metadata.DeletedACLs)
		}
	}
	resp := req.ResponseKind().(*kmsg.DeleteACLsResponse)
	for _, deleted := range results {
		row := kmsg.NewDeleteACLsResponseResult()
		if err != nil {
			row.ErrorCode, row.ErrorMessage = h.topLevelError(err)
		} else {
			row.ErrorCode, row.ErrorMessage = codeAndMessage(deleted.Err)
		}
		for _, a := range deleted.ACLs {
			match := kmsg.NewDeleteACLsResponseResultMatchingACL()
			match.ResourceType, match.ResourceName = kmsg.ACLResourceType(a.ResourceType), a.Name
			match.ResourcePatternType = kmsg.ACLResourcePatternType(a.PatternType)
			match.Principal, match.Host = a.Principal, a.Host
			match.Operation, match.PermissionType = kmsg.ACLOperation(a.Operation), kmsg.ACLPermissionType(a.Permission)
			row.MatchingACLs = append(row.MatchingACLs, match)
		}
		resp.Results = append(resp.Results, row)
	}
	r.Reply(resp)
}

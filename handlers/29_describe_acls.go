package handlers

import (
	"errors"
	"slices"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/wire"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// errUnknownACL is the reason for closing a connection whose request has the value 0 (UNKNOWN) in an ACL field. Kafka
// can't parse such a request (rule ACL-14 in kafka-rules.md).
var errUnknownACL = errors.New(
	"invalid ACL request: a resource type, pattern type, operation or permission type is UNKNOWN (0)")

func unknownACL(resource kmsg.ACLResourceType, pattern kmsg.ACLResourcePatternType, operation kmsg.ACLOperation,
	permission kmsg.ACLPermissionType) bool {
	return resource == 0 || pattern == 0 || operation == 0 || permission == 0
}

// DescribeACLs (key 29) lists the ACLs that match a filter. Without an authorizer it returns SECURITY_DISABLED.
// MirrorMaker relies on that error code.
func (h *Handlers) describeACLs(r *wire.Request) {
	req := r.Body.(*kmsg.DescribeACLsRequest)
	if unknownACL(req.ResourceType, req.ResourcePatternType, req.Operation, req.PermissionType) {
		r.Close(errUnknownACL)
		return
	}
	resp := req.ResponseKind().(*kmsg.DescribeACLsResponse)
	resp.ErrorMessage = text("")
	switch {
	case !h.mayCluster(r, kmsg.ACLOperationDescribe):
		resp.ErrorCode, resp.ErrorMessage = kerr.ClusterAuthorizationFailed.Code, text(clusterAuthMessage)
	case h.Authorizer == nil:
		resp.ErrorCode, resp.ErrorMessage = kerr.SecurityDisabled.Code, text("No Authorizer is configured on the broker")
	default:
		resp.Resources = describedACLs(h.Metadata.Image(), metadata.ACLFilter{
			ResourceType: int8(req.ResourceType), PatternType: int8(req.ResourcePatternType), Name: req.ResourceName,
			Principal: req.Principal, Host: req.Host, Operation: int8(req.Operation), Permission: int8(req.PermissionType),
		})
	}
	r.Reply(resp)
}

func describedACLs(img *metadata.Image, f metadata.ACLFilter) (rows []kmsg.DescribeACLsResponseResource) {
	var last metadata.ACLPattern
	for _, a := range slices.SortedFunc(img.ACLs(f), metadata.ACL.Compare) {
		if a.ACLPattern != last {
			last = a.ACLPattern
			row := kmsg.NewDescribeACLsResponseResource()
			row.ResourceType, row.ResourceName = kmsg.ACLResourceType(a.ResourceType), a.Name
			row.ResourcePatternType = kmsg.ACLResourcePatternType(a.PatternType)
			rows = append(rows, row)
		}
		acl := kmsg.NewDescribeACLsResponseResourceACL()
		acl.Principal, acl.Host = a.Principal, a.Host
		acl.Operation, acl.PermissionType = kmsg.ACLOperation(a.Operation), kmsg.ACLPermissionType(a.Permission)
		row := &rows[len(rows)-1]
		row.ACLs = append(row.ACLs, acl)
	}
	return rows
}

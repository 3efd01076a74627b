package handlers

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/internal/testutil/expect"
)

func readingACL(topic, principal string) kmsg.CreateACLsRequestCreation {
	acl := kmsg.NewCreateACLsRequestCreation()
	acl.ResourceType, acl.ResourceName, acl.Principal, acl.Host = kmsg.ACLResourceTypeTopic, topic, principal, "*"
	acl.Operation, acl.PermissionType = kmsg.ACLOperationRead, kmsg.ACLPermissionTypeAllow
	return acl
}

func TestACLs_ACL_12_14_are_created_described_and_deleted(t *testing.T) {
	b := startAdmin(t)
	b.h.Authorizer = allow("alter cluster")
	for v := int16(1); v <= 3; v++ {
		create := kmsg.NewPtrCreateACLsRequest()
		create.Creations = []kmsg.CreateACLsRequestCreation{readingACL("orders", "User:alice"), readingACL("orders", "alice"),
			readingACL("orders", "User:bob")}
		rows := ask[*kmsg.CreateACLsResponse](b, v, create).Results
		for i, want := range []*kerr.Error{nil, kerr.InvalidRequest, nil} {
			what := fmt.Sprintf("CreateACLs v%d for %s", v, create.Creations[i].Principal)
			expect.ErrorCode(t, what, rows[i].ErrorCode, want)
			message := rows[i].ErrorMessage
			if want == nil {
				expect.Equal(t, what+": error message", message, new(""))
			} else if message == nil || *message == "" {
				t.Errorf("%s: error message: got %q, want a reason", what, shownText(message))
			}
		}

		describe := kmsg.NewPtrDescribeACLsRequest()
		describe.ResourceType, describe.ResourcePatternType, describe.Operation, describe.PermissionType = 1, 1, 1, 1
		found := ask[*kmsg.DescribeACLsResponse](b, v, describe).Resources
		what := fmt.Sprintf("DescribeACLs v%d", v)
		expect.RequireEqual(t, what+": resources", len(found), 1)
		expect.Equal(t, what+": resource name", found[0].ResourceName, "orders")
		expect.RequireEqual(t, what+": ACLs", len(found[0].ACLs), 2)
		expect.Equal(t, what+": operation", found[0].ACLs[0].Operation, kmsg.ACLOperationRead)

		del := kmsg.NewPtrDeleteACLsRequest()
		all := kmsg.NewDeleteACLsRequestFilter()
		all.ResourceType, all.ResourcePatternType, all.Operation, all.PermissionType = 1, 1, 1, 1
		alices := all
		alices.Principal = text("User:alice")
		del.Filters = append(del.Filters, alices, all)
		deleted := ask[*kmsg.DeleteACLsResponse](b, v, del).Results
		what = fmt.Sprintf("DeleteACLs v%d", v)
		expect.RequireEqual(t, what+": ACLs that match the filter for alice", len(deleted[0].MatchingACLs), 1)
		expect.Equal(t, what+": principal of the match", deleted[0].MatchingACLs[0].Principal, "User:alice")
		expect.Equal(t, what+": error message", deleted[0].ErrorMessage, nil)
		expect.Equal(t, what+": ACLs that match the filter for all", len(deleted[1].MatchingACLs), 2)
		expect.Equal(t, what+": remaining ACLs", b.node.Image().NumACLs(), 0)
	}
}

func TestACLs_ACL_06_need_permissions_on_the_cluster(t *testing.T) {
	b := startAdmin(t)
	create, del, describe := kmsg.NewPtrCreateACLsRequest(), kmsg.NewPtrDeleteACLsRequest(),
		kmsg.NewPtrDescribeACLsRequest()
	create.Creations = append(create.Creations, readingACL("orders", "User:alice"))
	filter := kmsg.NewDeleteACLsRequestFilter()
	filter.ResourceType, filter.ResourcePatternType, filter.Operation, filter.PermissionType = 1, 1, 1, 1
	del.Filters = append(del.Filters, filter)
	describe.ResourceType, describe.ResourcePatternType, describe.Operation, describe.PermissionType = 1, 1, 1, 1

	for _, c := range []struct {
		rule            string
		describe, alter *kerr.Error
	}{
		{"alter cluster", nil, nil},
		{"describe cluster", nil, kerr.ClusterAuthorizationFailed},
		{"create cluster", kerr.ClusterAuthorizationFailed, kerr.ClusterAuthorizationFailed},
	} {
		b.h.Authorizer = allow(c.rule)
		with := " with the permission " + c.rule
		expect.ErrorCode(t, "DescribeACLs"+with, ask[*kmsg.DescribeACLsResponse](b, 3, describe).ErrorCode, c.describe)
		expect.ErrorCode(t, "CreateACLs"+with, ask[*kmsg.CreateACLsResponse](b, 3, create).Results[0].ErrorCode, c.alter)
		expect.ErrorCode(t, "DeleteACLs"+with, ask[*kmsg.DeleteACLsResponse](b, 3, del).Results[0].ErrorCode, c.alter)
	}
}

package handlers

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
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
		for i, want := range []int16{0, kerr.InvalidRequest.Code, 0} {
			wantCode(t, "create", rows[i].ErrorCode, want)
			if rows[i].ErrorMessage == nil || (*rows[i].ErrorMessage == "") != (want == 0) {
				t.Errorf("message %v", rows[i].ErrorMessage)
			}
		}
		describe := kmsg.NewPtrDescribeACLsRequest()
		describe.ResourceType, describe.ResourcePatternType, describe.Operation, describe.PermissionType = 1, 1, 1, 1
		found := ask[*kmsg.DescribeACLsResponse](b, v, describe)
		if len(found.Resources) != 1 || found.Resources[0].ResourceName != "orders" || len(found.Resources[0].ACLs) != 2 ||
			found.Resources[0].ACLs[0].Operation != kmsg.ACLOperationRead {
			t.Errorf("v%d: %+v", v, found)
		}
		del := kmsg.NewPtrDeleteACLsRequest()
		all := kmsg.NewDeleteACLsRequestFilter()
		all.ResourceType, all.ResourcePatternType, all.Operation, all.PermissionType = 1, 1, 1, 1
		alices := all
		alices.Principal = text("User:alice")
		del.Filters = append(del.Filters, alices, all)
		deleted := ask[*kmsg.DeleteACLsResponse](b, v, del).Results
		if len(deleted[0].MatchingACLs) != 1 || deleted[0].MatchingACLs[0].Principal != "User:alice" ||
			len(deleted[1].MatchingACLs) != 2 || deleted[0].ErrorMessage != nil {
			t.Errorf("v%d: %+v", v, deleted)
		}
		if n := b.node.Image().NumACLs(); n != 0 {
			t.Errorf("%d are left", n)
		}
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
		rights          *rights
		describe, alter int16
	}{
		{allow("alter cluster"), 0, 0},
		{allow("describe cluster"), 0, kerr.ClusterAuthorizationFailed.Code},
		{allow("create cluster"), kerr.ClusterAuthorizationFailed.Code, kerr.ClusterAuthorizationFailed.Code},
	} {
		b.h.Authorizer = c.rights
		wantCode(t, "describe", ask[*kmsg.DescribeACLsResponse](b, 3, describe).ErrorCode, c.describe)
		wantCode(t, "create", ask[*kmsg.CreateACLsResponse](b, 3, create).Results[0].ErrorCode, c.alter)
		wantCode(t, "delete", ask[*kmsg.DeleteACLsResponse](b, 3, del).Results[0].ErrorCode, c.alter)
	}
}

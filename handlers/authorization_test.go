package handlers

import (
	"fmt"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/internal/testutil/expect"
)

func TestAuthorization_the_test_authorizer_grants_its_rules_and_what_they_imply(t *testing.T) {
	t.Parallel()
	a := allow("read topic orders", "alter_configs topic pay*", "all cluster")
	for _, c := range []struct {
		op   kmsg.ACLOperation
		kind kmsg.ACLResourceType
		name string
		want bool
	}{
		{kmsg.ACLOperationRead, kmsg.ACLResourceTypeTopic, "orders", true},
		{kmsg.ACLOperationDescribe, kmsg.ACLResourceTypeTopic, "orders", true},
		{kmsg.ACLOperationWrite, kmsg.ACLResourceTypeTopic, "orders", false},
		{kmsg.ACLOperationRead, kmsg.ACLResourceTypeTopic, "orders2", false},
		{kmsg.ACLOperationRead, kmsg.ACLResourceTypeGroup, "orders", false},
		{kmsg.ACLOperationDescribeConfigs, kmsg.ACLResourceTypeTopic, "payments", true},
		{kmsg.ACLOperationDescribe, kmsg.ACLResourceTypeTopic, "payments", false},
		{kmsg.ACLOperationClusterAction, kmsg.ACLResourceTypeCluster, clusterResource, true},
	} {
		expect.Equal(t, fmt.Sprintf("Allowed(%s, %s, %s)", c.op, c.kind, c.name), a.Allowed(nil, c.op, c.kind, c.name),
			c.want)
	}
	expect.Equal(t, "AllowedOnAny(READ, TOPIC)", a.AllowedOnAny(nil, kmsg.ACLOperationRead, kmsg.ACLResourceTypeTopic),
		true)
	expect.Equal(t, "AllowedOnAny(WRITE, TOPIC)", a.AllowedOnAny(nil, kmsg.ACLOperationWrite, kmsg.ACLResourceTypeTopic),
		false)

	checks := a.checks()
	expect.Equal(t, "recorded checks", len(checks), 10)
	if want := "describe_configs topic payments"; !slices.Contains(checks, want) {
		t.Errorf("recorded checks: got %q, want %q among them", checks, want)
	}
}

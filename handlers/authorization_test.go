package handlers

import (
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestAuthorization(t *testing.T) {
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
		if got := a.Allowed(nil, c.op, c.kind, c.name); got != c.want {
			t.Errorf("%s %s %s: %v, want %v", c.op, c.kind, c.name, got, c.want)
		}
	}
	if !a.AllowedOnAny(nil, kmsg.ACLOperationRead, kmsg.ACLResourceTypeTopic) ||
		a.AllowedOnAny(nil, kmsg.ACLOperationWrite, kmsg.ACLResourceTypeTopic) {
		t.Error("reading is allowed on a topic, writing on none")
	}
	if q := a.checks(); len(q) != 10 || !slices.Contains(q, "describe_configs topic payments") {
		t.Errorf("asked %q", q)
	}
}

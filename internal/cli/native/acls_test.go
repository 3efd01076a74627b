package native_test

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/kbrokertest"
)

func TestACL_is_created_only_for_names_that_a_topic_can_have(t *testing.T) {
	t.Parallel()
	s := shell{t, kbrokertest.Start(t, kbrokertest.Set("authorizer.class.name",
		"org.apache.kafka.metadata.authorizer.StandardAuthorizer"), kbrokertest.Set("super.users", "User:ANONYMOUS")).Addr()}
	longest := strings.Repeat("x", 249)

	for _, name := range []string{"orders,payments", "*-orders", "a*b", "orders:3", "bücher", ".", "..", longest + "x"} {
		s.rejected("acl deny bob read,write topic:"+name, "no topic can be named", "one topic for each ACL")
	}
	for _, prefix := range []string{"orders,pay*", "**", "*orders*", longest + "x*"} {
		s.rejected("acl allow bob read topic:"+prefix, "no topic can start with")
	}
	s.want("", "acl", "No ACLs.")

	for _, resource := range []string{"topic:*", "topic:a.b_C-1", "topic:orders*", "topic:.*", "topic:" + longest + "*",
		"group:a,b", "txn:a*b"} {
		s.want("", "acl deny bob read "+resource)
		s.want("", "acl delete bob read "+resource)
	}

	// Kafka's protocol accepts any name.
	testkit.Must(kadm.NewClient(testkit.ClientOf(t, s.broker)).CreateACLs(t.Context(), kadm.NewACLs().Deny("User:bob").
		Topics("orders,payments").Operations(kadm.OpRead).ResourcePatternType(kadm.ACLPatternLiteral)))
	s.want("", "acl", "topic:orders,payments")
	s.want("", "acl delete bob read topic:orders,payments")
	s.want("", "acl", "No ACLs.")
}

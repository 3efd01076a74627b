package follow

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
)

func TestPromote_is_rejected_while_ACLs_hide_selected_topics(t *testing.T) {
	t.Parallel()
	source, here := startSecured(t), startSecured(t)
	for _, topic := range []string{"orders", "payments"} {
		source.admin.create(topic, 1)
		source.admin.write(topic, 0, 5)
	}
	source.setPassword("link", "secret")
	source.allow("link", kadm.NewACLs().Topics("orders"), kadm.OpRead, kadm.OpDescribeConfigs)
	here.run(true, "start prod --no-groups --no-acls --interval 1h --from "+source.Addr+" --from-config "+
		source.properties("secret"))
	here.run(false, "status", "cannot list all topics", "not healthy")
	here.run(false, "promote prod --quiet 100ms", "cannot list all topics")

	source.allow("link", kadm.NewACLs().Clusters(), kadm.OpDescribe)
	here.run(false, "promote prod --quiet 100ms", "may not describe payments")
	here.run(true, "update prod --exclude payments", "topics ok")
	here.run(true, "promote prod --quiet 100ms", "orders promoted")
}

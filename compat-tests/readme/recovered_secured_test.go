package readme

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// threeSecuredBrokers starts a cluster with TLS, users and ACLs, and returns an operator with a saved connection.
func threeSecuredBrokers(t *testing.T) *operator {
	c := proc.NewCluster(t, proc.ClusterConfig{Nodes: 3, Key: "a key that is long enough for a cluster",
		Args: []string{"--profile", "production", "--tls", "--http-tls", "--user", "admin:secret",
			"--set", "super.users=User:admin",
			"--set", "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer"}})
	proc.StartTogether(t, c.Nodes...)

	o, first := newOperator(t, c.Nodes...), c.Nodes[0]
	o.savedConnection = testkit.TempFile(t, "admin.properties", fmt.Sprintf(`bootstrap.servers=%s
kbroker.http.url=https://%s
security.protocol=SASL_SSL
ssl.ca.location=%s/tls-authority.pem
sasl.mechanism=SCRAM-SHA-512
sasl.username=admin
sasl.password=secret
`, first.Addr, first.HTTP, first.Dir))
	testkit.Eventually(t, time.Minute, func() error {
		return o.try(first, step{"kbroker status", "...3 of 3 brokers up...\nHealthy."})
	})
	return o
}

func TestProcedure_deleted_topic_that_exists_again_in_a_secured_cluster(t *testing.T) {
	testkit.Slow(t)
	testkit.NeedPrograms(t, "openssl")
	t.Parallel()
	o := threeSecuredBrokers(t)
	b := o.nodes[0]
	const create = "kbroker topic create orders --partitions 1 --set cleanup.policy=compact,delete"
	o.run(create)
	o.run("seq 4000 | sed 's/$/=old/' | kbroker produce orders --key-separator =")
	o.run("kbroker consume orders --group billing --count 1500 > /dev/null")
	o.run("echo hers | kbroker user create ann")
	o.follow(b, procedure(t, "backup.md", "Taking a backup")...)
	o.run("kbroker topic delete orders")
	o.run(create)
	o.run("seq 25 | sed 's/$/=new/' | kbroker produce orders --key-separator =")

	restore, mirror := cutBefore(t, procedure(t, "backup.md", "Recovering a topic"), "follow start")
	o.follow(b, restore...)

	// Neither a stranger nor a user of the cluster can read from the temporary broker.
	const read = "! kbroker consume orders -b broker-1:19092"
	const withCA = read + " --tls-ca /var/tmp/recovered/tls-authority.pem"
	o.follow(b, step{read, "...TLS..."}, step{withCA, "...to log in..."},
		step{withCA + " --user ann:hers --mechanism SCRAM-SHA-256", "...UNSUPPORTED_SASL_MECHANISM..."},
		step{withCA + " --user ann:hers --mechanism PLAIN", "...SASL_AUTHENTICATION_FAILED..."},
		step{"stat -c %a /var/tmp/recovered", "700"})

	moveAside, importNew := cutBefore(t, procedure(t, "backup.md", "If the topic exists again"), "kbroker produce")
	o.follow(b, moveAside...)
	o.follow(b, mirror[0])
	// The link needs no file that only this machine has.
	o.run("rm /var/tmp/recovered/tls-authority.pem /var/tmp/recovered/client.properties")
	o.follow(b, step{"! " + moveAside[0].line, "...cannot overwrite existing file"})
	for _, s := range mirror[1:] {
		if strings.Contains(s.line, "follow promote") {
			s.line += " --quiet 1s" // the default only takes longer
		}
		o.follow(b, s)
	}
	o.follow(b, importNew...)

	o.follow(b, step{"kbroker topic list", "orders 1 3 4025 ..."},
		step{`kbroker consume orders --json | grep '"key":"7"' | grep -o 'old\|new' | paste -s`, "old new"})
}

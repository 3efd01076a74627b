package posted

import (
	"os"
	"strings"
	"syscall"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestCreateTopicsWithoutPrefix(t *testing.T) {
	e := sharedEngine(t)
	for variables, want := range map[string]string{
		"CREATE_TOPICS=true":                                    "",
		"CREATE_TOPICS=orders":                                  "",
		"CREATE_TOPICS=orders:3:1,users":                        "",
		"CREATE_TOPICS=orders NODE_ID=2 KAFKA_NODE_ID=1":        "",
		"CREATE_TOPICS=orders:3:1,users:1:1:compact":            "orders users",
		"CREATE_TOPICS=orders BROKER_ID=2":                      "orders",
		"CREATE_TOPICS=orders ZOOKEEPER_CONNECT=localhost:2181": "orders",
		"CREATE_TOPICS=orders:3:1 KAFKA_CREATE_TOPICS=users":    "users",
	} {
		t.Run(variables, func(t *testing.T) {
			t.Parallel()
			c := e.createWith(t, strings.Fields(variables)...)
			e.startBroker(t, c)
			topics, err := c.shell(t, "kafka-topics --bootstrap-server localhost:9092 --list --exclude-internal")
			testkit.Check(t, err)
			expect.Equal(t, "the topics", strings.Join(strings.Fields(topics), " "), want)
		})
	}
}

// addDockerSocket creates a socket file at the path of Docker's. Nothing listens on it.
func (c *container) addDockerSocket(t *testing.T) {
	t.Helper()
	testkit.Check(t, os.MkdirAll(c.root+"/var/run", 0o755))
	testkit.Check(t, syscall.Mknod(c.root+"/var/run/docker.sock", syscall.S_IFSOCK|0o600, 0))
}

func TestAdvertisedHostWithDockerSocket(t *testing.T) {
	e := sharedEngine(t)
	const warning = "set KAFKA_ADVERTISED_PORT"
	for _, variable := range []string{"KAFKA_ADVERTISED_HOST_NAME=192.0.2.7", "HOSTNAME_COMMAND=echo 192.0.2.7"} {
		t.Run("another container gets the broker's own address with "+variable, func(t *testing.T) {
			t.Parallel()
			c := e.createWith(t, variable)
			c.addDockerSocket(t)
			e.startBroker(t, c)
			c.logs(t, warning)
			e.createWith(t).succeeds(t, "kafka-broker-api-versions --bootstrap-server "+c.ip+":9092", c.ip+":9092 ")
		})
	}

	t.Run("the members of a cluster advertise their own addresses", func(t *testing.T) {
		t.Parallel()
		s := newStack(t, e)
		brokers := s.brokers[:2]
		for _, c := range brokers {
			c.env = append([]string{"KAFKA_ADVERTISED_HOST_NAME=192.0.2.7", "KAFKA_ZOOKEEPER_CONNECT=zookeeper:2181",
				"KAFKA_ZOOKEEPER_CONNECTION_TIMEOUT_MS=120000"}, e.env...)
			c.addDockerSocket(t)
		}
		s.startZooKeeper()
		s.start(brokers...)
		s.awaitCluster(brokers...)
		for _, c := range brokers {
			s.zooKeeper.succeeds(t, "kafka-broker-api-versions --bootstrap-server kafka-1:9092", c.ip+":9092 ")
		}
	})
}

func TestExecWithWildcardHTTP(t *testing.T) {
	c := sharedEngine(t).createWith(t)
	status := ` -- sh -c 'for login in "" "-u app:secret"; do
		curl -so /dev/null -w "%{http_code} " $login ` + c.ip + `:${SCHEMA_REGISTRY_URL##*:}/subjects; done'`
	c.succeeds(t, "kbroker exec --http 0.0.0.0:9644"+status, "200 200")
	c.succeeds(t, "kbroker exec --http :9644 --user app:secret"+status, "401 200")
	c.fails(t, "kbroker exec"+status, "000 000")
}

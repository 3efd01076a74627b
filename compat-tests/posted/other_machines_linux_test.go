package posted

import (
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// The tests of this file use containers as machines, to see what one of them exposes to another.

func TestControllerListener_limits_the_cluster_ports_to_its_network(t *testing.T) {
	e := sharedEngine(t)
	t.Parallel()
	privateIP := func(c *container) string { return strings.Replace(c.ip, "10.77.", "10.78.", 1) }
	nodes, outside := []*container{e.createWith(t), e.createWith(t)}, e.createWith(t)
	voters := fmt.Sprintf("1@%s:9093,2@%s:9093", privateIP(nodes[0]), privateIP(nodes[1]))
	for i, c := range nodes {
		testkit.Check(t, c.within(func() error {
			return run(t, "", "ip", "address", "add", privateIP(c)+"/24", "dev", "eth0")
		}))
		c.env = append(c.env, fmt.Sprint("KAFKA_NODE_ID=", i+1), "KAFKA_CONTROLLER_QUORUM_VOTERS="+voters,
			"KAFKA_PROCESS_ROLES=broker,controller", "KAFKA_CONTROLLER_LISTENER_NAMES=CONTROLLER",
			"KAFKA_LISTENERS=PLAINTEXT://:9092,CONTROLLER://"+privateIP(c)+":9093",
			"KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://"+c.ip+":9092")
		c.start(t, slices.Concat(e.entrypoint, e.command))
	}

	for _, c := range nodes {
		expect.Equal(t, "the last line of a broker that has exited", c.await(t), "")
		for _, port := range []string{"9093", "7946"} {
			if conn, err := outside.dial(t.Context(), net.JoinHostPort(c.ip, port)); err == nil {
				conn.Close()
				t.Errorf("port %s accepts connections outside the controllers' network", port)
			}
		}
	}
	outside.succeeds(t, fmt.Sprintf("kbroker topic create orders -r 2 -b %[1]s && "+
		"kbroker produce orders hello -b %[1]s && kbroker consume orders -b %[1]s", nodes[0].ip+":9092"), "hello")
}

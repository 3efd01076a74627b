package cluster

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// TestComposeUp builds and starts the brokers of docker-compose.yml. It kills them one after the other, while clients
// on the host and in the containers' network write records. It needs a Docker engine and the ports of
// docker-compose.yml, so it runs only with `make compose`.
func TestComposeUp(t *testing.T) {
	if os.Getenv("KBROKER_COMPOSE") == "" {
		t.Skip("KBROKER_COMPOSE isn't set")
	}
	compose := func(args ...string) string {
		t.Helper()
		cmd := exec.Command("docker", append([]string{"compose", "-f", "../../docker-compose.yml", "-p", "kbroker-test"},
			args...)...)
		cmd.Stderr = os.Stderr
		out, err := cmd.Output()
		if err != nil {
			t.Fatalf("docker compose %s: %v", strings.Join(args, " "), err)
		}
		return string(out)
	}
	t.Cleanup(func() { compose("--profile", "*", "down", "--volumes") })
	compose("up", "--build", "--detach", "--wait")
	c := &proc.Cluster{}
	for n := range 3 {
		c.Nodes = append(c.Nodes, &proc.Broker{Addr: fmt.Sprintf("127.0.0.1:%d", 9092+100*n)})
	}
	testkit.CreateTopic(t, client(t, c), "t", 6, 3)
	l := startLoad(t, c, "t")
	for n := 1; n <= 3; n++ {
		name := fmt.Sprintf("broker-%d", n)
		time.Sleep(time.Second)
		compose("kill", name)
		if out := compose("run", "--rm", "--no-deps", "kcat", "-L", "-t", "t"); !strings.Contains(out, "6 partitions") ||
			strings.Contains(out, "leader -1") {
			t.Errorf("without %s, from inside: %s", name, out)
		}
		compose("up", "--detach", "--wait")
	}
	if out := compose("exec", "broker-1", "/kbroker", "cluster", "status"); strings.Count(out, " active ") != 3 {
		t.Errorf("in the end: %s", out)
	}
	l.check(t, c)
}

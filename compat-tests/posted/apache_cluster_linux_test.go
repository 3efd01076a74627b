package posted

import (
	"net"
	"strings"
	"testing"
	"time"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestApacheCluster_logs_no_warning_about_a_different_key(t *testing.T) {
	p := sharedEngine(t).createProject(t, "apache/isolated.yml")
	first, second := p.named["controller-1"], p.named["controller-2"]

	// A controller that is alone probes all controllers, itself first. Wait until it has reached the second one twice.
	var port *net.TCPListener
	testkit.Check(t, second.within(func() (err error) {
		port, err = net.ListenTCP("tcp", &net.TCPAddr{Port: 9093})
		return err
	}))
	testkit.Check(t, port.SetDeadline(time.Now().Add(patience)))
	first.start(t, p.commands[first])
	for range 2 {
		testkit.Must(port.Accept()).Close()
	}
	testkit.Check(t, port.Close())

	for _, c := range p.containers[1:] {
		c.start(t, p.commands[c])
	}
	for name, c := range p.named {
		if last := c.await(t); last != "" {
			t.Fatalf("%s isn't ready: %s", name, last)
		}
	}
	for name, c := range p.named {
		if strings.Contains(c.output.String(), "cluster key is different") {
			t.Errorf("%s warns about a different cluster key, but all nodes have the same", name)
		}
	}
}

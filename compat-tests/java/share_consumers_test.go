package java

import (
	"context"
	"testing"
	"time"

	"github.com/kbroker/kbroker/compat-tests/proc"
)

// TestShareConsumers_Java runs ShareConsumers.java, whose members read together while a broker is killed.
func TestShareConsumers_Java_SHARE_04_SHARE_05_SHARE_13_SHARE_15(t *testing.T) {
	t.Parallel()
	needKafka(t)
	b := proc.Start(t)
	shareConsumers(t, b.Addr, b)
}

func TestCluster_SHARE_21_share_consumers_while_a_broker_is_killed(t *testing.T) {
	t.Parallel()
	needKafka(t)
	c := proc.StartCluster(t, proc.ClusterConfig{Nodes: 3})
	shareConsumers(t, c.Addrs(), c.Nodes[0])
}

// shareConsumers runs the program. killed is the broker that is killed meanwhile and started again.
func shareConsumers(t *testing.T, addrs string, killed *proc.Broker) {
	ctx, cancel := context.WithTimeout(t.Context(), 4*time.Minute)
	defer cancel()
	p := startProgram(ctx, t, "ShareConsumers.java", addrs)
	var last string
	for p.lines.Scan() {
		switch last = p.lines.Text(); last {
		case "!restart":
			killed.Kill()
			killed.Restart(t)
			p.answer(t)
		case "every record is finished":
		default:
			t.Errorf("the share consumers report: %s", last)
		}
	}
	if err := p.cmd.Wait(); err != nil || last != "every record is finished" {
		t.Errorf("the share consumers: want every record finished, got the last line %q, error %v and:\n%s", last, err,
			p.errs.String())
	}
}

package follow

import (
	"strings"
	"testing"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestForward_creates_topics_at_the_source_and_rejects_a_link_back(t *testing.T) {
	t.Parallel()
	source := steered{t, proc.Start(t, "--topic", "orders:1")}
	b, here := linked(t, source.Addr, "orders.*", "--forward")
	here.create("orders-eu", 2, "retention.ms=5000000")
	b.awaitStatus("prod", "orders-eu following 2")
	here.write("orders-eu", 1, 3)
	testkit.Check(t, same(at(t, source.Addr).ends("orders-eu")[1], 3))

	out, err := source.try("start", "back", "--from", b.Addr, "--forward")
	if err == nil || !strings.Contains(out, "would form a cycle") {
		t.Errorf("the link back: %v\n%s", err, out)
	}
	here.write("orders", 0, 1)
}

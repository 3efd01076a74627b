package readme

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestProcedure_full_disk(t *testing.T) {
	t.Parallel()
	disk := proc.SmallDisk(t, 6)
	b := proc.New(t, production...)
	b.Dir = disk
	b.Restart(t)
	o := newOperator(t, b)
	o.createOrders()
	cl := testkit.ClientOf(t, b.Addr, kgo.ProducerBatchCompression(kgo.NoCompression()))
	for range 3 {
		cl.Produce(t.Context(), &kgo.Record{Topic: "orders", Value: make([]byte, 900_000)}, nil)
	}
	o.follow(b, procedure(t, "recovery.md", "Full disks")...)
	o.run("kbroker produce orders newer")
}

package readme

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func fullBroker(t *testing.T, segmentBytes string) (*operator, *proc.Broker) {
	t.Parallel()
	disk := proc.SmallDisk(t, 6)
	b := proc.New(t, production...)
	b.Dir = disk
	b.Restart(t)
	o := newOperator(t, b)
	o.createOrdersIn(segmentBytes)
	cl := testkit.ClientOf(t, b.Addr, kgo.ProducerBatchCompression(kgo.NoCompression()))
	for range 3 {
		cl.Produce(t.Context(), &kgo.Record{Topic: "orders", Value: make([]byte, 900_000)}, nil)
	}
	return o, b
}

func TestProcedure_full_disk(t *testing.T) {
	o, b := fullBroker(t, "1MiB")
	o.expectAgreement(b, diskFull)
	o.follow(b, procedure(t, "recovery.md", "Full disks")...)
	o.run("kbroker produce orders newer")
}

func TestProcedure_emptying_a_topic_without_a_free_block(t *testing.T) {
	o, b := fullBroker(t, "1GiB")
	o.follow(b, procedure(t, "recovery.md", "Full disks")[0])
	o.run("! cat /dev/zero >/var/lib/kbroker/filler")
	o.follow(b, procedure(t, "recovery.md", "Emptying a topic")...)
	o.run("kbroker produce orders newer")
	o.follow(b, step{"kbroker consume orders | grep -ac newer", "1"})
}

package kafka_test

import (
	"strings"
	"testing"

	"github.com/kbroker/kbroker/kbrokertest"
)

func TestResetOffsets_commits_only_offsets_that_the_partition_has(t *testing.T) {
	b := kbrokertest.Start(t, kbrokertest.Topic("orders", 1))
	b.ProduceText(t, "orders", "one", "two")
	const reset = "kafka-consumer-groups --reset-offsets --execute --export --group billing "
	for _, args := range []string{"--to-offset 9", "--shift-by 9223372036854775807"} {
		if out, errs, _ := run(t, b.Addr(), reset+"--topic orders "+args); !strings.HasPrefix(out, "orders,0,2\n") {
			t.Errorf("a reset with %s: got %q and %q, want the end offset 2", args, out, errs)
		}
	}
	b.Fail(t, kbrokertest.Fault{API: "ListOffsets", Topic: "orders", Error: "UNKNOWN_SERVER_ERROR",
		Times: kbrokertest.Always})
	out, errs, _ := run(t, b.Addr(), reset+"--topic orders --to-offset 1")
	if !strings.Contains(out+errs, "cannot list the offsets") {
		t.Errorf("without the partition's offsets: %s%s", out, errs)
	}
	if committed := b.Groups(t)[0].Partitions[0].Committed; committed != 2 {
		t.Errorf("the committed offset is %d, want 2", committed)
	}
}

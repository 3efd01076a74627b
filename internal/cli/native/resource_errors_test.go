package native_test

import (
	"testing"

	"github.com/kbroker/kbroker/kbrokertest"
)

func TestCommands_do_not_drop_the_error_of_a_topic_or_partition(t *testing.T) {
	b := kbrokertest.Start(t, kbrokertest.Topic("orders", 1))
	s := shell{t, b.Addr()}
	b.ProduceText(t, "orders", "one")
	s.want("", "group move billing orders --create")
	for api, lines := range map[string][]string{
		"Metadata":    {"topic list", "topic describe orders", "consume orders", "group move billing orders"},
		"OffsetFetch": {"group list", "group describe billing"},
	} {
		for _, line := range lines {
			s.want("", line)
			fault := b.Fail(t, kbrokertest.Fault{API: api, Topic: "orders", Error: "UNKNOWN_SERVER_ERROR", Times: 100})
			s.rejected(line, "orders", "UNKNOWN_SERVER_ERROR")
			fault.Remove()
		}
	}
}

package native_test

import (
	"strings"
	"testing"

	"github.com/kbroker/kbroker/kbrokertest"
)

func TestTopic_shows_the_sizes_of_the_leaders_last(t *testing.T) {
	t.Parallel()
	c := kbrokertest.StartCluster(t, 3)
	s := shell{t, c.Addr(1)}
	c.CreateTopics(t, kbrokertest.NewTopic{Name: "orders", Partitions: 2, Replicas: 3})
	c.Produce(t, "orders", kbrokertest.NewRecord{Value: []byte(strings.Repeat("a", 1980)), Partition: new(int32(0))})
	s.want("", "topic list", "RECORDS  SIZE\n", "1        2.0 KiB\n")
	s.want("", "topic describe orders", "END  SIZE\n", "1    2.0 KiB\n", "0    0 B\n")
	s.want("", "topic describe orders --json", `"endOffset":0,"bytes":0}`)

	c.Fail(t, kbrokertest.Fault{API: "DescribeLogDirs", Error: "CLUSTER_AUTHORIZATION_FAILED", Times: kbrokertest.Always})
	s.want("", "topic list", "1        unknown\n")
	s.want("", "topic list --json", `"records":1,"bytes":-1}`)
	s.want("", "topic describe orders", "1    unknown\n")
}

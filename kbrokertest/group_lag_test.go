package kbrokertest_test

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/kbrokertest"
)

// metricLines returns the lines in the metrics of three brokers that begin with one of names.
func metricLines(t *testing.T, c *kbrokertest.Cluster, names ...string) (lines []string) {
	t.Helper()
	for id := 1; id <= 3; id++ {
		for line := range strings.Lines(metrics(t, c.Broker(id))) {
			if slices.ContainsFunc(names, func(name string) bool { return strings.HasPrefix(line, name+"{") }) {
				lines = append(lines, strings.TrimSpace(line))
			}
		}
	}
	return lines
}

// metrics returns a broker's response to /metrics.
func metrics(t *testing.T, b *kbrokertest.Broker) string {
	t.Helper()
	_, text := testkit.HTTP(t, http.MethodGet, "http://"+b.HTTPAddr()+"/metrics", "")
	return text
}

// A group's coordinator shows the lag for all partitions that the group has committed offsets for, whichever brokers
// have them.
func TestMetrics_report_the_lag_of_partitions_on_other_brokers(t *testing.T) {
	c := kbrokertest.StartCluster(t, 3, kbrokertest.Flag("http", "127.0.0.1:0"))
	cl := clusterClient(t, c, kgo.RecordPartitioner(kgo.ManualPartitioner()))
	ctx, adm := testContext(t), kadm.NewClient(cl)
	testkit.CreateTopic(t, cl, "t", 3, 1) // each broker has one partition
	committed := kadm.Offsets{}
	for p := range int32(3) {
		for range 5 + p {
			testkit.Produce(t, cl, &kgo.Record{Topic: "t", Partition: p, Value: []byte("v")})
		}
		committed.AddOffset("t", p, 1, -1)
	}
	testkit.Check(t, adm.CommitAllOffsets(ctx, "g", committed))
	got := metricLines(t, c, "kafka_consumergroup_lag", "kafka_consumergroup_lag_sum")
	want := []string{`kafka_consumergroup_lag_sum{consumergroup="g",topic="t"} 15`}
	for p := range 3 {
		want = append(want, fmt.Sprintf(`kafka_consumergroup_lag{consumergroup="g",partition="%d",topic="t"} %d`, p, 4+p))
	}
	slices.Sort(got)
	slices.Sort(want)
	if !slices.Equal(got, want) {
		t.Errorf("metrics have\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

func TestLag_counts_from_the_log_start_without_a_committed_offset(t *testing.T) {
	c := kbrokertest.StartCluster(t, 3, kbrokertest.Flag("http", "127.0.0.1:0"))
	c.CreateTopics(t, kbrokertest.NewTopic{Name: "t", Partitions: 3, Replicas: 1}) // each broker has one partition
	fill := func() {
		for p := range int32(3) {
			c.Produce(t, "t", kbrokertest.NewRecord{Partition: &p}, kbrokertest.NewRecord{Partition: &p})
		}
	}
	fill()
	c.EmptyTopic(t, "t")
	fill()
	c.SetOffsets(t, "g", kbrokertest.NewOffset{Topic: "t", Partition: new(int32(0)), Offset: "end"})
	if g := c.Wait(t, kbrokertest.Group("g").Lag(4)).Groups[0]; g.Lag != 4 || len(g.Partitions) != 3 {
		t.Errorf("the group: got %+v, want a lag of 4 in 3 partitions", g)
	}
	got := metricLines(t, c, "kafka_consumergroup_lag_sum")
	if want := `kafka_consumergroup_lag_sum{consumergroup="g",topic="t"} 4`; !slices.Equal(got, []string{want}) {
		t.Errorf("the metrics: got %q, want only %q", got, want)
	}
}

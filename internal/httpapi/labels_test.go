package httpapi

import (
	"slices"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/cluster/replica"
)

// foreign contains names that clients may choose.
type foreign struct {
	cluster
	groups []string
	host   string
}

func (f foreign) Brokers() []Broker { return []Broker{{ID: 1, Address: f.host}} }

func (f foreign) EachGroup(fn func(Group)) {
	for _, name := range f.groups {
		fn(groupAt(name, 1, 45))
	}
}

func TestMetrics_colliding_labels_do_not_hide_each_other(t *testing.T) {
	long := strings.Repeat("é", 16000)
	f := foreign{host: "caf\xe9:9092", groups: []string{
		"plain", "caf\xe9", "a\x00b", "a\nb", "a\x1b[2Jb", `a"b\c`, "", "北京", long + "1", long + "2", strings.Repeat("\x01",
			200),
		`caf\xe9`, // the same text as the escaped form of another name
	}}
	s := newServer(t, Deps{Topics: f, Coordinators: coordinators{f}, Connections: f})
	wantMetrics(t, s,
		`kafka_broker_info{address="caf\\xe9:9092",id="1"} 1`,
		`kafka_consumergroup_members{consumergroup="plain"} 1`,
		`kafka_consumergroup_members{consumergroup="caf\\xe9"} 1`,
		`kafka_consumergroup_members{consumergroup="a\\x00b"} 1`,
		`kafka_consumergroup_members{consumergroup="a\\nb"} 1`,
		`kafka_consumergroup_members{consumergroup="a\\x1b[2Jb"} 1`,
		`kafka_consumergroup_members{consumergroup="a\"b\\c"} 1`,
		`kafka_consumergroup_members{consumergroup=""} 1`,
		`kafka_consumergroup_members{consumergroup="北京"} 1`,
		`kbroker_consumergroups{state="Stable"} 12`,
		`kbroker_connections 4`,
		`kbroker_metrics_left_out 1`,
	)
	lines := metrics(t, s)
	if n := len(slices.DeleteFunc(slices.Clone(lines),
		func(l string) bool { return !strings.HasPrefix(l, "kafka_consumergroup_lag{") })); n != 11 {
		t.Errorf("%d of 11 groups have a lag", n)
	}
	if i := slices.IndexFunc(lines, func(l string) bool { return len(l) > 400 }); i >= 0 {
		t.Errorf("a line has %d bytes", len(lines[i]))
	}
}

func TestMetrics_of_partitions_that_another_broker_exports(t *testing.T) {
	s := newServer(t, Deps{Topics: follower{}})
	wantMetrics(t, s, `kbroker_log_end_offset{partition="0",topic="orders"} 60`,
		`kbroker_topic_bytes_out_total{topic="orders"} 7`)
	for _, l := range metrics(t, s) {
		if strings.HasPrefix(l, "kafka_topic_") {
			t.Errorf("sums over all brokers have it twice: %s", l)
		}
	}
}

// follower is a broker that leads no partition.
type follower struct{ cluster }

func (follower) EachTopic(fn func(Topic)) {
	var s replica.TopicStats
	s.BytesOut.Store(7)
	fn(Topic{Name: "orders", Partitions: 2, Elsewhere: true, Stats: &s})
}

func (follower) EachPartition(fn func(Partition)) {
	fn(Partition{Topic: "orders", Partition: 0, Leader: 2, Replicas: 2, InSync: 2, Elsewhere: true, Hosted: true,
		HighWatermark: 50, LogEndOff: 60})
	fn(Partition{Topic: "orders", Partition: 1, Leader: 2, Replicas: 1, InSync: 1, Elsewhere: true})
}

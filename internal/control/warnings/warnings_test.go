package warnings

import (
	"strconv"
	"testing"

	"github.com/kbroker/kbroker/internal/control/traffic"
)

// Package kbrokertest provokes each warning with a client. These tests cover what other clients do.

var orders = traffic.Partition{Topic: "orders"}

type fixedCluster struct {
	Cluster
	groups []traffic.Group
}

func (c fixedCluster) Consumers(string) []traffic.Group    { return c.groups }
func (c fixedCluster) Withheld(string) []traffic.Partition { return nil }
func (c fixedCluster) Topic(name string) traffic.Topic {
	return traffic.Topic{Name: name, Partitions: 1}
}

// KafkaJS assigns the leader's topics to all members, whatever they subscribe to.
func TestAssignments_an_owner_that_does_not_subscribe_is_no_owner(t *testing.T) {
	d := New(fixedCluster{groups: []traffic.Group{{ID: "g", Classic: true, Stable: true, Members: []traffic.Member{
		{ID: "leader", Subscription: traffic.Subscription{Topics: []string{"orders"}}},
		{ID: "other", Assigned: []traffic.Partition{orders}},
	}}}})
	if got := d.All().Warnings; len(got) != 1 || got[0].Kind != UnassignedPartition {
		t.Errorf("got %v", got)
	}
}

func TestForeignCommit_for_a_partition_that_a_scenario_has_taken(t *testing.T) {
	commit := traffic.Commit{MemberID: "m", Offsets: traffic.Offsets{orders: 3}}
	withheld := []traffic.Partition{orders}
	cooperative := traffic.Member{ID: "m", Subscription: traffic.Subscription{Claimed: withheld}}
	kafkaGo := traffic.Member{ID: "m", ClientID: "a@b (github.com/segmentio/kafka-go)"}
	for name, tt := range map[string]struct {
		member   traffic.Member
		withheld []traffic.Partition
		want     int
	}{
		"warns":                         {traffic.Member{ID: "m"}, withheld, 1},
		"not without the scenario":      {traffic.Member{ID: "m"}, nil, 0},
		"not while it is being revoked": {cooperative, withheld, 0},
		"not for kafka-go":              {kafkaGo, withheld, 0},
	} {
		g := &traffic.Group{Stable: true, Members: []traffic.Member{tt.member}}
		if got := foreignCommit(g, commit, tt.withheld); len(got) != tt.want {
			t.Errorf("%s: got %v", name, got)
		}
	}
}

func TestProducers_that_are_not_idempotent(t *testing.T) {
	for name, tt := range map[string]struct {
		p, q   producer
		differ bool
	}{
		"two libraries":            {producer{"sarama", -1, 1, 1}, producer{"rdkafka", -1, 2, 1}, true},
		"one client, two brokers":  {producer{"sarama", -1, 1, 1}, producer{"sarama", -1, 2, 2}, false},
		"kafka-go's pool":          {producer{"", -1, 1, 1}, producer{"", -1, 1, 2}, false},
		"two clients of a library": {producer{"rdkafka", -1, 1, 1}, producer{"rdkafka", -1, 1, 2}, true},
	} {
		if tt.p.differsFrom(tt.q) != tt.differ {
			t.Errorf("%s: want %v", name, tt.differ)
		}
	}
}

func TestDetector_is_bounded_and_says_when_it_has_dropped_something(t *testing.T) {
	d := New(fixedCluster{})
	for i := range maxTracked + 1 {
		d.noteAcksZero(strconv.Itoa(i), "orders")
		d.noteKeys("orders", [16]byte{}, keyWrite{}, []key{{hash: uint64(i)}})
	}
	if list := d.All(); len(list.Warnings) != maxWarnings || len(d.keys) != maxTracked || !list.Partial {
		t.Errorf("%d warnings, %d keys, partial %v", len(list.Warnings), len(d.keys), list.Partial)
	}
}

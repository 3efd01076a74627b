package clusterlink

import (
	"errors"
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// createAtSource returns the outcome of creating a topic with two partitions.
func (w *world) createAtSource(name string) string {
	results, local := w.service().CreateAtSources(w.t.Context(), []metadata.NewTopic{{Name: name, Partitions: 2,
		ReplicationFactor: -1, Configs: []metadata.ConfigValue{{Key: "retention.ms", Value: new("5000")}}}})
	switch {
	case len(local) == 1:
		return "local"
	case results[0].Err != nil:
		return results[0].Err.Message
	}
	return fmt.Sprint(results[0].Partitions, " ", results[0].Configs)
}

func TestForwarding_link_creates_matching_topics_at_the_source(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.start(Start{Forward: true, Interval: "1h", Exclude: []string{"mine"}})
		w.want(w.createAtSource("payments"), "2 map[retention.ms:5000]")
		w.settle()
		w.want(<-w.produce(1, "payments", 0, record("x")), "{0 <nil>}")
		w.source.change(func() { w.want(len(w.source.topics["payments"].partitions[0].log), "1") })
		for _, name := range []string{"mine", "_unselected", "orders", schemasTopic, "in valid"} {
			w.want(w.createAtSource(name), "local")
		}
		fails := func(name, text string) {
			t.Helper()
			w.wantError(errors.New(w.createAtSource(name)), text)
		}
		w.source.create("fresh", 1)
		fails("fresh", "already exists")
		w.want(w.state("fresh"), "following")
		w.source.change(func() { w.source.denyCluster = true })
		fails("denied", "which rejected that: Cluster authorization failed")
		w.source.change(func() { w.source.brokers = nil })
		fails("down", "could not create it at the source: dial tcp: connection refused")
		testkit.Check(t, w.promote(Promote{Force: true}))
		w.want(w.createAtSource("later"), "local")
	})
}

func TestCreation_that_the_source_forwards_back_is_not_forwarded_again(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.start(Start{Forward: true})
		var returned string
		w.source.change(func() {
			w.source.before = func(r kmsg.Request) {
				if kmsg.Key(r.Key()) == kmsg.CreateTopics {
					returned = w.createAtSource("payments")
				}
			}
		})
		w.createAtSource("payments")
		w.wantError(errors.New(returned), "already creating topic payments")
		w.want(w.source.count(kmsg.CreateTopics), "1")
	})
}

func TestStatus_lists_a_matching_topic_whose_writes_are_not_forwarded(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.createLocal("mine")
		w.start(Start{})
		w.wantStatus(true)
		w.want(w.createAtSource("other"), "local")
		testkit.Check(t, w.update(Update{Forward: new(true)}))
		w.wantStatus(false, "mine not copied the topic exists only in this cluster")
		testkit.Check(t, w.promote(Promote{}))
		w.wantStatus(true)
	})
}

// mirrorAtSource gives the source a mirror of a local topic.
func (w *world) mirrorAtSource(topic string) {
	w.source.change(func() { w.source.createLocked(topic, 1).id = w.Image().Topic(topic).ID })
}

func TestLink_back_to_a_cluster_that_mirrors_this_one_is_rejected(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.createLocal("mine")
		w.mirrorAtSource("mine")
		start := func(a Start) error {
			a.From = []string{"s1:9092"}
			return w.service().Start(t.Context(), "prod", a)
		}
		w.wantError(start(Start{Forward: true}), "would form a cycle", "(mine)")
		w.wantError(start(Start{Topics: []string{"mine"}}), "would form a cycle")
		testkit.Check(t, start(Start{}))
		w.wantError(w.update(Update{Forward: new(true)}), "would form a cycle")
		testkit.Check(t, w.update(Update{Forward: new(true), Exclude: &[]string{"mine"}}))
		// The link of --follow doesn't keep the broker from starting.
		testkit.Check(t, w.service().Keep(t.Context(), "shadow", Start{From: []string{"s1:9092"}, Topics: []string{"mine"}}))
	})
}

func TestCycle_that_forms_later_blocks_no_writes(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.createLocal("mine")
		w.start(Start{Forward: true})
		w.mirrorAtSource("mine")
		w.settle()
		w.want(<-w.produce(1, "mine", 0, record("x")), "{0 <nil>}")
		w.wantStatus(false, "mine not copied the source's topic has the same ID")
	})
}

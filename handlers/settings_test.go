package handlers

import (
	"slices"
	"testing"

	"github.com/kbroker/kbroker/cluster/metadata"
)

func TestSettings_LOG_15_apply_once_the_change_is_acknowledged(t *testing.T) {
	b := startAdmin(t)
	b.create(1, "t")
	const rate, verify, replicas = "leader.replication.throttled.rate", "transaction.partition.verification.enable",
		"leader.replication.throttled.replicas"
	want := func(what string, limited, verifies bool, throttled ...string) {
		t.Helper()
		if got := b.h.replicas.quota.Limited(); got != limited {
			t.Errorf("%s: replication is limited: %t", what, got)
		}
		if got := b.h.verificationEnabled(); got != verifies {
			t.Errorf("%s: transactions are verified: %t", what, got)
		}
		if got := b.h.settings.throttledReplicas.Of("t"); !slices.Equal(got, throttled) {
			t.Errorf("%s: throttled replicas %v", what, got)
		}
	}
	want("at the start", false, true)
	b.set(metadata.ResourceBroker, "", rate, "1000", verify, "false")
	want("for the cluster", true, false)
	b.set(metadata.ResourceBroker, "1", verify, "true")
	want("for the broker", true, true)
	b.set(metadata.ResourceTopic, "t", replicas, "0:1,0:2")
	want("for the topic", true, true, "0:1", "0:2")
	if _, err := b.node.Do(t.Context(), metadata.DeleteTopics{Topics: []metadata.TopicRef{{Name: new("t")}}}); err != nil {
		t.Fatal(err)
	}
	b.create(1, "t")
	want("for a new topic of that name", true, true)
}

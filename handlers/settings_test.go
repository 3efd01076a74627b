package handlers

import (
	"testing"

	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/testutil/expect"
)

func TestSettings_LOG_15_apply_once_the_change_is_acknowledged(t *testing.T) {
	b := startAdmin(t)
	b.create(1, "t")
	const rate, verify, replicas = "leader.replication.throttled.rate", "transaction.partition.verification.enable",
		"leader.replication.throttled.replicas"
	want := func(what string, limited, verifies bool, throttled ...string) {
		t.Helper()
		expect.Equal(t, what+": replication is throttled", b.h.replicas.quota.Limited(), limited)
		expect.Equal(t, what+": transactions are verified", b.h.verificationEnabled(), verifies)
		expect.Equal(t, what+": throttled replicas", b.h.settings.throttledReplicas.Of("t"), throttled, cmpopts.EquateEmpty())
	}

	want("at the start", false, true)
	b.set(metadata.ResourceBroker, "", rate, "1000", verify, "false")
	want("after a change for the cluster", true, false)
	b.set(metadata.ResourceBroker, "1", verify, "true")
	want("after a change for the broker", true, true)
	b.set(metadata.ResourceTopic, "t", replicas, "0:1,0:2")
	want("after a change for the topic", true, true, "0:1", "0:2")

	if _, err := b.node.Do(t.Context(), metadata.DeleteTopics{Topics: []metadata.TopicRef{{Name: new("t")}}}); err != nil {
		t.Fatal(err)
	}
	b.create(1, "t")
	want("after the topic was recreated", true, true)
}

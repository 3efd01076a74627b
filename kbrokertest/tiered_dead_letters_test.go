package kbrokertest_test

import (
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestDeadLettersCopyRecordsFromTheTier(t *testing.T) {
	k := newTieredBroker(t, "latest", map[string]string{"errors.deadletterqueue.topic.name.prefix": ""})
	topic := k.coldTopic(t)
	letters := k.topic(t, map[string]string{"errors.deadletterqueue.group.enable": "true"})
	for key, value := range map[string]string{"share.auto.offset.reset": "earliest",
		"errors.deadletterqueue.topic.name": letters, "errors.deadletterqueue.copy.record.enable": "true"} {
		k.set(t, metadata.ConfigResource{Type: metadata.ResourceGroup, Name: "g"}, key, value)
	}
	member := testkit.ClientOf(t, k.addr, kgo.ConsumeTopics(topic), kgo.ShareGroup("g"),
		kgo.FetchMaxWait(100*time.Millisecond))
	ctx := testkit.Within(t, patience)
	for rejected := false; !rejected; {
		for record := range member.PollFetches(ctx).RecordsAll() {
			if record.Offset == 2 {
				record.Ack(kgo.AckReject)
				rejected = true
			}
		}
		testkit.Check(t, ctx.Err())
	}
	testkit.Check(t, member.FlushAcks(ctx))
	if got := testkit.Poll(t, testkit.ClientOf(t, k.addr, kgo.ConsumeTopics(letters)), 1); !slices.Equal(got,
		segmentValues(2, 3)) {
		t.Errorf("the dead-letter topic has %q, want only the record at offset 2", got)
	}
}

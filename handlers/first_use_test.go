package handlers

import (
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/testutil/expect"
)

func TestQuotas_QUOTA_09_auto_creation_counts_towards_the_mutation_quota(t *testing.T) {
	bubble(t, func(t *testing.T, b *dataBroker) {
		b.limit(metadata.ControllerMutationRate, 1, "client-id", "app")
		use := func(client, topic string) int16 {
			t.Helper()
			req := metadataOf(topic)
			req.AllowAutoTopicCreation = true
			resp := do[*kmsg.MetadataResponse](b.named(client), 9, req)
			expect.Equal(t, fmt.Sprintf("throttle time of client %s for topic %s", client, topic), resp.ThrottleMillis, 0)
			return resp.Topics[0].ErrorCode
		}

		for i := range 12 { // one more than the quota allows
			expect.ErrorCode(t, fmt.Sprintf("auto-creation %d within the quota", i+1), use("app", "a"+string(rune('a'+i))), nil)
		}
		expect.ErrorCode(t, "auto-creation beyond the quota", use("app", "b"), kerr.UnknownTopicOrPartition)
		expect.ErrorCode(t, "auto-creation by another client", use("other", "c"), nil)
		time.Sleep(2 * time.Second)
		expect.ErrorCode(t, "auto-creation two seconds later", use("app", "b"), nil)
	})
}

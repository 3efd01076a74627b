package handlers

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/cluster/metadata"
)

func TestQuotas_QUOTA_09_topics_created_on_first_use(t *testing.T) {
	bubble(t, func(t *testing.T, b *dataBroker) {
		b.limit(metadata.ControllerMutationRate, 1, "client-id", "app")
		use := func(client, topic string) int16 {
			t.Helper()
			req := metadataOf(topic)
			req.AllowAutoTopicCreation = true
			resp := do[*kmsg.MetadataResponse](b.named(client), 9, req)
			if resp.ThrottleMillis != 0 {
				t.Errorf("%s has to pause for %d ms", client, resp.ThrottleMillis)
			}
			return resp.Topics[0].ErrorCode
		}
		for i := range 12 { // one more than the quota allows
			wantCode(t, "a topic with credit", use("app", "a"+string(rune('a'+i))), 0)
		}
		wantCode(t, "a topic without credit", use("app", "b"), kerr.UnknownTopicOrPartition.Code)
		wantCode(t, "another client", use("other", "c"), 0)
		time.Sleep(2 * time.Second)
		wantCode(t, "later", use("app", "b"), 0)
	})
}

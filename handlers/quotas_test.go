package handlers

import (
	"testing"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// quotaOf sets a quota of an entity that is written as type, name, type, name. If perSecond is 0, it removes the quota.
func quotaOf(key string, perSecond float64, entity ...string) *kmsg.AlterClientQuotasRequest {
	e := kmsg.NewAlterClientQuotasRequestEntry()
	for i := 0; i+1 < len(entity); i += 2 {
		part := kmsg.NewAlterClientQuotasRequestEntryEntity()
		part.Type, part.Name = entity[i], &entity[i+1]
		e.Entity = append(e.Entity, part)
	}
	op := kmsg.NewAlterClientQuotasRequestEntryOp()
	op.Key, op.Value, op.Remove = key, perSecond, perSecond == 0
	e.Ops = append(e.Ops, op)
	req := kmsg.NewPtrAlterClientQuotasRequest()
	req.Entries = append(req.Entries, e)
	return req
}

func (b *dataBroker) limit(key string, perSecond float64, entity ...string) {
	b.t.Helper()
	for _, row := range do[*kmsg.AlterClientQuotasResponse](b.client, 1, quotaOf(key, perSecond, entity...)).Entries {
		wantCode(b.t, key, row.ErrorCode, 0)
	}
}

// named returns a new connection of a client with this ID.
func (b *dataBroker) named(id string) *client {
	c := b.dial()
	c.id = id
	return c
}

func produceBytes(topic string, n int, acks int16) *kmsg.ProduceRequest {
	req := kmsg.NewPtrProduceRequest()
	req.Acks, req.TimeoutMillis = acks, 1000
	p := kmsg.NewProduceRequestTopicPartition()
	p.Records = values(make([]byte, n))
	t := kmsg.NewProduceRequestTopic()
	t.Topic, t.Partitions = topic, append(t.Partitions, p)
	req.Topics = append(req.Topics, t)
	return req
}

func wantThrottle(t *testing.T, what string, got int32, want time.Duration) {
	t.Helper()
	if d := time.Duration(got) * time.Millisecond; d < want*95/100 || d > want*105/100 {
		t.Errorf("%s: throttle time %v, want about %v", what, d, want)
	}
}

func TestQuotas_QUOTA_03_QUOTA_07_QUOTA_14_produce(t *testing.T) {
	bubble(t, func(t *testing.T, b *dataBroker) {
		b.create("t", 1)
		app := b.named("app")
		produced := func(c *client, version int16) int32 {
			return do[*kmsg.ProduceResponse](c, version, produceBytes("t", 100_000, 1)).ThrottleMillis
		}
		for v := int16(3); v <= 12; v++ {
			wantThrottle(t, "without a quota", produced(app, v), 0)
		}
		b.limit(metadata.ProducerByteRate, 5000, "client-id", "app")
		wantThrottle(t, "another client", produced(b.client, 9), 0)
		pause := produced(app, 9)
		wantThrottle(t, "the first", pause, 10*time.Second)
		_, took := send[*kmsg.MetadataResponse](app, 9, metadataOf("t")).get()
		if took != time.Duration(pause)*time.Millisecond {
			t.Errorf("the next request is answered after %v", took)
		}
		wantThrottle(t, "the second", produced(b.named("app"), 3), 30*time.Second)

		b.limit(metadata.ProducerByteRate, 4000, "client-id", "silent")
		idle := b.named("silent")
		req := produceBytes("t", 100_000, 0)
		req.SetVersion(9)
		idle.next++
		_, err := idle.conn.Write(testkit.Frame("silent", req, idle.next))
		testkit.Check(t, err)
		if _, took := send[*kmsg.MetadataResponse](idle, 9, metadataOf("t")).get(); took < 15*time.Second {
			t.Errorf("after acks 0 the next request is answered after %v", took)
		}
	})
}

func TestQuotas_QUOTA_04_QUOTA_06_a_throttled_fetch_is_empty_and_free(t *testing.T) {
	bubble(t, func(t *testing.T, b *dataBroker) {
		b.create("t", 1)
		b.fill("t", 0, 4000, 4000, 4000, 30_000)
		b.limit(metadata.ConsumerByteRate, 1000, "user", "ANONYMOUS")
		fetch := func(version int16, session, epoch int32, offset int64) *kmsg.FetchResponse {
			req := fetchOf(0, fetchTopicOf("t", 0, offset))
			req.SessionID, req.SessionEpoch = session, epoch
			return do[*kmsg.FetchResponse](b.dial(), version, req)
		}
		first := fetch(12, 0, 0, 0)
		if got := offsets(t, first); got != "0:[0 1] " || first.ThrottleMillis != 0 || first.SessionID == 0 {
			t.Errorf("two batches fit into the windows: %s, %d ms, session %d", got, first.ThrottleMillis, first.SessionID)
		}
		for epoch := range int32(3) { // they aren't charged, so the throttle time doesn't grow
			session := first.SessionID
			if epoch == 0 {
				session = 0 // a full fetch creates no session
			}
			empty := fetch(12, session, epoch, 2)
			if len(empty.Topics) != 0 || empty.SessionID != session || empty.ErrorCode != 0 {
				t.Errorf("%+v", empty)
			}
			wantThrottle(t, "throttled", empty.ThrottleMillis, 2300*time.Millisecond)
		}
		time.Sleep(time.Minute)
		large := fetch(12, 0, -1, 3)
		if got := offsets(t, large); got != "0:[3] " {
			t.Errorf("a batch larger than all windows: %s, %d ms", got, large.ThrottleMillis)
		}
		wantThrottle(t, "paid for afterwards", large.ThrottleMillis, 20*time.Second)
	})
}

func TestQuotas_QUOTA_08_QUOTA_10_the_time_of_requests(t *testing.T) {
	bubble(t, func(t *testing.T, b *dataBroker) {
		b.create("t", 1)
		b.faults.wrap("t", 0, func(p Partition) (Partition, error) { time.Sleep(100 * time.Millisecond); return p, nil })
		b.limit(metadata.RequestPercentage, 0.5, "client-id", "app")
		app := b.named("app")
		resp, took := send[*kmsg.ProduceResponse](app, 9, produceBytes("t", 10, 1)).get()
		wantThrottle(t, "100 ms of 50 ms", resp.ThrottleMillis, time.Second)
		if took != 100*time.Millisecond {
			t.Errorf("took %v", took)
		}
		b.limit(metadata.ProducerByteRate, 1, "client-id", "app")
		resp = do[*kmsg.ProduceResponse](b.named("app"), 9, produceBytes("t", 10_000, 1))
		if resp.ThrottleMillis < 9_000_000 {
			t.Errorf("the larger time counts, not %d", resp.ThrottleMillis)
		}
		brokers := b.dialAsBroker()
		brokers.id = "app"
		if resp := do[*kmsg.MetadataResponse](brokers, 9, metadataOf("t")); resp.ThrottleMillis != 0 {
			t.Error("another broker is throttled")
		}
	})
}

func TestQuotas_QUOTA_09_changes_of_topics(t *testing.T) {
	bubble(t, func(t *testing.T, b *dataBroker) {
		b.create("old", 1)
		b.limit(metadata.ControllerMutationRate, 1, "client-id", "app")
		create := func(version int16, topics ...kmsg.CreateTopicsRequestTopic) *kmsg.CreateTopicsResponse {
			req := kmsg.NewPtrCreateTopicsRequest()
			req.TimeoutMillis, req.Topics = 5000, topics
			return do[*kmsg.CreateTopicsResponse](b.named("app"), version, req)
		}
		throttled := kerr.ThrottlingQuotaExceeded.Code
		first := create(7, newTopicRow("no name", 50), newTopicRow("a", 21), newTopicRow("b", 1), newTopicRow("old", 9))
		for i, want := range []int16{kerr.InvalidTopicException.Code, 0, throttled, kerr.TopicAlreadyExists.Code} {
			wantCode(t, first.Topics[i].Topic, first.Topics[i].ErrorCode, want)
		}
		wantThrottle(t, "create", first.ThrottleMillis, 10*time.Second)
		grow := kmsg.NewPtrCreatePartitionsRequest()
		grow.TimeoutMillis = 5000
		grow.Topics = append(grow.Topics, kmsg.CreatePartitionsRequestTopic{Topic: "old", Count: 2})
		grown := do[*kmsg.CreatePartitionsResponse](b.named("app"), 3, grow)
		wantCode(t, "grow", grown.Topics[0].ErrorCode, throttled)
		remove := kmsg.NewPtrDeleteTopicsRequest()
		remove.TimeoutMillis, remove.TopicNames = 5000, []string{"old", "none"}
		removed := do[*kmsg.DeleteTopicsResponse](b.named("app"), 5, remove)
		wantCode(t, "delete", removed.Topics[0].ErrorCode, throttled)
		wantCode(t, "delete what isn't there", removed.Topics[1].ErrorCode, kerr.UnknownTopicOrPartition.Code)

		older := create(5, newTopicRow("c", 1))
		wantCode(t, "an older version", older.Topics[0].ErrorCode, 0)
		wantThrottle(t, "an older version", older.ThrottleMillis, 11*time.Second)
		b.create("d", 100) // another client
		time.Sleep(11 * time.Second)
		wantCode(t, "after the pause", create(7, newTopicRow("b", 1)).Topics[0].ErrorCode, 0)
	})
}

func TestQuotas_QUOTA_11_are_described_and_removed(t *testing.T) {
	bubble(t, func(t *testing.T, b *dataBroker) {
		b.limit(metadata.RequestPercentage, 12.5, "user", "alice", "client-id", "app")
		req := kmsg.NewPtrDescribeClientQuotasRequest()
		c := kmsg.NewDescribeClientQuotasRequestComponent()
		c.EntityType, c.MatchType = "user", kmsg.QuotasMatchTypeAny
		req.Components = append(req.Components, c)
		for _, version := range []int16{0, 1} {
			got := do[*kmsg.DescribeClientQuotasResponse](b.client, version, req)
			if len(got.Entries) != 1 || len(got.Entries[0].Entity) != 2 || *got.Entries[0].Entity[1].Name != "alice" ||
				got.Entries[0].Values[0].Value != 12.5 {
				t.Errorf("%+v", got)
			}
		}
		b.limit(metadata.RequestPercentage, 0, "client-id", "app", "user", "alice")
		if got := do[*kmsg.DescribeClientQuotasResponse](b.client, 1, req); len(got.Entries) != 0 || got.Entries == nil {
			t.Errorf("%+v", got)
		}
		c.Match = text("x")
		req.Components[0] = c
		if got := do[*kmsg.DescribeClientQuotasResponse](b.client, 1, req); got.ErrorCode != kerr.InvalidRequest.Code ||
			got.Entries != nil {
			t.Errorf("%+v", got)
		}
	})
}

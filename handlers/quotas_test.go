package handlers

import (
	"fmt"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp/cmpopts"
	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/testutil/expect"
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
		expect.ErrorCode(b.t, "AlterClientQuotas of "+key, row.ErrorCode, nil)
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
		t.Errorf("%s: throttle time: got %v, want about %v", what, d, want)
	}
}

func TestQuotas_QUOTA_03_QUOTA_07_QUOTA_14_a_producer_over_its_quota_is_throttled(t *testing.T) {
	bubble(t, func(t *testing.T, b *dataBroker) {
		b.create("t", 1)
		app := b.named("app")
		produced := func(c *client, version int16) int32 {
			return do[*kmsg.ProduceResponse](c, version, produceBytes("t", 100_000, 1)).ThrottleMillis
		}
		for v := int16(3); v <= 12; v++ {
			wantThrottle(t, fmt.Sprintf("Produce v%d without a quota", v), produced(app, v), 0)
		}

		b.limit(metadata.ProducerByteRate, 5000, "client-id", "app")
		wantThrottle(t, "Produce of another client", produced(b.client, 9), 0)
		pause := produced(app, 9)
		wantThrottle(t, "first Produce over the quota", pause, 10*time.Second)
		_, took := send[*kmsg.MetadataResponse](app, 9, metadataOf("t")).get()
		expect.Equal(t, "response time of the next request", took, time.Duration(pause)*time.Millisecond)
		wantThrottle(t, "second Produce over the quota", produced(b.named("app"), 3), 30*time.Second)

		b.limit(metadata.ProducerByteRate, 4000, "client-id", "silent")
		idle := b.named("silent")
		req := produceBytes("t", 100_000, 0)
		req.SetVersion(9)
		idle.next++
		_, err := idle.conn.Write(testkit.Frame("silent", req, idle.next))
		testkit.Check(t, err)
		if _, took := send[*kmsg.MetadataResponse](idle, 9, metadataOf("t")).get(); took < 15*time.Second {
			t.Errorf("response time after a Produce with acks=0 over the quota: got %v, want at least 15s", took)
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
		expect.Equal(t, "base offsets of the batches that fit into the quota windows", offsets(t, first), "0:[0 1] ")
		expect.Equal(t, "throttle time of the first fetch", first.ThrottleMillis, 0)
		expect.Equal(t, "the first fetch has a session", first.SessionID != 0, true)

		for epoch := range int32(3) { // they aren't charged, so the throttle time doesn't grow
			session := first.SessionID
			if epoch == 0 {
				session = 0 // a full fetch creates no session
			}
			empty := fetch(12, session, epoch, 2)
			what := fmt.Sprintf("throttled fetch at session epoch %d", epoch)
			expect.ErrorCode(t, what, empty.ErrorCode, nil)
			expect.Equal(t, what+": topics", empty.Topics, nil, cmpopts.EquateEmpty())
			expect.Equal(t, what+": session ID", empty.SessionID, session)
			wantThrottle(t, what, empty.ThrottleMillis, 2300*time.Millisecond)
		}

		time.Sleep(time.Minute)
		large := fetch(12, 0, -1, 3)
		expect.Equal(t, "base offset of a batch that is larger than all windows", offsets(t, large), "0:[3] ")
		wantThrottle(t, "fetch of that batch", large.ThrottleMillis, 20*time.Second)
	})
}

func TestQuotas_QUOTA_08_QUOTA_10_request_time_is_throttled_except_for_brokers(t *testing.T) {
	bubble(t, func(t *testing.T, b *dataBroker) {
		b.create("t", 1)
		b.faults.wrap("t", 0, func(p Partition) (Partition, error) { time.Sleep(100 * time.Millisecond); return p, nil })
		b.limit(metadata.RequestPercentage, 0.5, "client-id", "app")
		app := b.named("app")
		resp, took := send[*kmsg.ProduceResponse](app, 9, produceBytes("t", 10, 1)).get()
		wantThrottle(t, "a request of 100 ms with a quota of 50 ms", resp.ThrottleMillis, time.Second)
		expect.Equal(t, "its response time", took, 100*time.Millisecond)

		b.limit(metadata.ProducerByteRate, 1, "client-id", "app")
		resp = do[*kmsg.ProduceResponse](b.named("app"), 9, produceBytes("t", 10_000, 1))
		if resp.ThrottleMillis < 9_000_000 {
			t.Errorf("throttle time with two quotas: got %d ms, want the longer one, at least 9000000 ms", resp.ThrottleMillis)
		}

		brokers := b.dialAsBroker()
		brokers.id = "app"
		expect.Equal(t, "throttle time of another broker",
			do[*kmsg.MetadataResponse](brokers, 9, metadataOf("t")).ThrottleMillis, 0)
	})
}

func TestQuotas_QUOTA_09_topic_changes_beyond_the_mutation_quota_are_rejected(t *testing.T) {
	bubble(t, func(t *testing.T, b *dataBroker) {
		b.create("old", 1)
		b.limit(metadata.ControllerMutationRate, 1, "client-id", "app")
		create := func(version int16, topics ...kmsg.CreateTopicsRequestTopic) *kmsg.CreateTopicsResponse {
			req := kmsg.NewPtrCreateTopicsRequest()
			req.TimeoutMillis, req.Topics = 5000, topics
			return do[*kmsg.CreateTopicsResponse](b.named("app"), version, req)
		}
		throttled := kerr.ThrottlingQuotaExceeded

		first := create(7, newTopicRow("no name", 50), newTopicRow("a", 21), newTopicRow("b", 1), newTopicRow("old", 9))
		for i, want := range []*kerr.Error{kerr.InvalidTopicException, nil, throttled, kerr.TopicAlreadyExists} {
			expect.ErrorCode(t, fmt.Sprintf("creation of topic %q", first.Topics[i].Topic), first.Topics[i].ErrorCode, want)
		}
		wantThrottle(t, "CreateTopics v7", first.ThrottleMillis, 10*time.Second)

		grow := kmsg.NewPtrCreatePartitionsRequest()
		grow.TimeoutMillis = 5000
		grow.Topics = append(grow.Topics, kmsg.CreatePartitionsRequestTopic{Topic: "old", Count: 2})
		grown := do[*kmsg.CreatePartitionsResponse](b.named("app"), 3, grow)
		expect.ErrorCode(t, "CreatePartitions over the quota", grown.Topics[0].ErrorCode, throttled)

		remove := kmsg.NewPtrDeleteTopicsRequest()
		remove.TimeoutMillis, remove.TopicNames = 5000, []string{"old", "none"}
		removed := do[*kmsg.DeleteTopicsResponse](b.named("app"), 5, remove)
		expect.ErrorCode(t, "DeleteTopics over the quota", removed.Topics[0].ErrorCode, throttled)
		expect.ErrorCode(t, "DeleteTopics of a missing topic", removed.Topics[1].ErrorCode, kerr.UnknownTopicOrPartition)

		older := create(5, newTopicRow("c", 1))
		expect.ErrorCode(t, "CreateTopics v5 over the quota", older.Topics[0].ErrorCode, nil)
		wantThrottle(t, "CreateTopics v5", older.ThrottleMillis, 11*time.Second)
		b.create("d", 100) // another client
		time.Sleep(11 * time.Second)
		expect.ErrorCode(t, "CreateTopics after the throttle time", create(7, newTopicRow("b", 1)).Topics[0].ErrorCode, nil)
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
			entries := do[*kmsg.DescribeClientQuotasResponse](b.client, version, req).Entries
			what := fmt.Sprintf("DescribeClientQuotas v%d", version)
			expect.RequireEqual(t, what+": entries", len(entries), 1)
			expect.RequireEqual(t, what+": parts of the entity", len(entries[0].Entity), 2)
			expect.Equal(t, what+": user", entries[0].Entity[1].Name, new("alice"))
			expect.Equal(t, what+": quota", entries[0].Values[0].Value, 12.5)
		}

		b.limit(metadata.RequestPercentage, 0, "client-id", "app", "user", "alice")
		removed := do[*kmsg.DescribeClientQuotasResponse](b.client, 1, req)
		expect.Equal(t, "entries after the removal", removed.Entries, []kmsg.DescribeClientQuotasResponseEntry{})

		c.Match = text("x")
		req.Components[0] = c
		invalid := do[*kmsg.DescribeClientQuotasResponse](b.client, 1, req)
		expect.ErrorCode(t, "a filter for any user that has a name", invalid.ErrorCode, kerr.InvalidRequest)
		expect.Equal(t, "entries for the invalid filter", invalid.Entries, nil)
	})
}

func TestQuotas_QUOTA_15_responses_have_the_order_of_Kafka(t *testing.T) {
	bubble(t, func(t *testing.T, b *dataBroker) {
		for _, entity := range [][]string{{"user", "alice", "client-id", "app"}, {"client-id", "app", "user", "alice"}} {
			b.limit(metadata.ProducerByteRate, 1000, entity...)
			b.limit(metadata.RequestPercentage, 50, entity...)
			altered := do[*kmsg.AlterClientQuotasResponse](b.client, 1, quotaOf(metadata.ConsumerByteRate, 1000, entity...))
			var got []string
			for _, part := range altered.Entries[0].Entity {
				got = append(got, part.Type, *part.Name)
			}
			expect.Equal(t, "altered entity", got, []string{"client-id", "app", "user", "alice"})
		}

		entry := do[*kmsg.DescribeClientQuotasResponse](b.client, 1, kmsg.NewPtrDescribeClientQuotasRequest()).Entries[0]
		got := []string{entry.Entity[0].Type, entry.Entity[1].Type}
		for _, v := range entry.Values {
			got = append(got, v.Key)
		}
		expect.Equal(t, "described entity types and quotas", got,
			[]string{"client-id", "user", "consumer_byte_rate", "request_percentage", "producer_byte_rate"})
	})
}

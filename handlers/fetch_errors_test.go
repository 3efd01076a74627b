package handlers

import (
	"fmt"
	"testing"

	"github.com/google/go-cmp/cmp/cmpopts"
	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/storage"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// wantFetchError checks an error entry (FETCH-14).
func wantFetchError(t testing.TB, what string, row kmsg.FetchResponseTopicPartition, code *kerr.Error) {
	t.Helper()
	expect.ErrorCode(t, what, row.ErrorCode, code)
	expect.Equal(t, what+": high watermark", row.HighWatermark, -1)
	expect.Equal(t, what+": last stable offset", row.LastStableOffset, -1)
	expect.Equal(t, what+": log start offset", row.LogStartOffset, -1)
	expect.Equal(t, what+": records", row.RecordBatches, []byte{})
}

func TestFetch_FETCH_13_14_22_24_31_errors_affect_only_their_partition(t *testing.T) {
	bubble(t, func(t *testing.T, b *dataBroker) {
		b.create("t", 3)
		b.fill("t", 0, 10, 10, 10)
		b.deleteRecords("t", 0, 1)
		b.faults.broken("t", 2, replica.ErrNotLeader)
		row := func(partition int32, offset int64, epoch, last int32) kmsg.FetchRequestTopic {
			topic := fetchTopicOf("t", int64(partition), offset)
			topic.Partitions[0].CurrentLeaderEpoch, topic.Partitions[0].LastFetchedEpoch = epoch, last
			return topic
		}
		for name, c := range map[string]struct {
			topic kmsg.FetchRequestTopic
			code  *kerr.Error
		}{
			"FETCH-13 before the start":        {row(0, 0, -1, -1), kerr.OffsetOutOfRange},
			"FETCH-13 negative":                {row(0, -1, -1, -1), kerr.OffsetOutOfRange},
			"FETCH-13 beyond the end":          {row(0, 4, -1, -1), kerr.OffsetOutOfRange},
			"FETCH-22 no such partition":       {row(7, 0, -1, -1), kerr.UnknownTopicOrPartition},
			"FETCH-22 negative partition":      {row(-1, 0, -1, -1), kerr.UnknownTopicOrPartition},
			"FETCH-22 no such topic":           {fetchTopicOf("missing", 0, 0), kerr.UnknownTopicOrPartition},
			"FETCH-22 led elsewhere":           {row(2, 0, -1, -1), kerr.NotLeaderForPartition},
			"FETCH-24 newer epoch":             {row(0, 1, 5, -1), kerr.UnknownLeaderEpoch},
			"FETCH-29 last epoch is newer":     {row(0, 1, -1, 5), kerr.OffsetOutOfRange},
			"FETCH-24 a negative epoch passes": {row(0, 1, -7, -1), nil},
			"FETCH-13 the end":                 {row(0, 3, -1, -1), nil},
		} {
			for v := int16(12); v >= 9; v -= 3 {
				if v < 12 && c.topic.Partitions[0].LastFetchedEpoch >= 0 {
					continue // only versions from 12 on have the field
				}
				req := fetchOf(0, c.topic, fetchTopicOf("t", 1, 0))
				resp := do[*kmsg.FetchResponse](b.client, v, req)

				what := fmt.Sprintf("Fetch v%d, %s", v, name)
				expect.ErrorCode(t, what+": the whole request", resp.ErrorCode, nil)
				partitions := 0
				for _, topic := range resp.Topics {
					for _, got := range topic.Partitions {
						partitions++
						switch {
						case topic.Topic != c.topic.Topic || got.Partition != c.topic.Partitions[0].Partition:
							expect.ErrorCode(t, what+": the other partition", got.ErrorCode, nil)
						case c.code == nil:
							expect.ErrorCode(t, what, got.ErrorCode, nil)
						default:
							wantFetchError(t, what, got, c.code)
						}
					}
				}
				expect.Equal(t, what+": partitions", partitions, 2)
			}
		}
	})
}

func TestFetch_FETCH_24_25_fenced_and_moved_name_the_leader_from_v16_on(t *testing.T) {
	bubble(t, func(t *testing.T, b *dataBroker) {
		id := b.create("t", 1)
		for err, code := range map[error]*kerr.Error{
			replica.ErrNotLeader:         kerr.NotLeaderForPartition,
			replica.ErrFencedLeaderEpoch: kerr.FencedLeaderEpoch,
		} {
			b.faults.broken("t", 0, err)
			for v := int16(9); v <= fetchMax; v++ {
				resp := do[*kmsg.FetchResponse](b.client, v, fetchOf(5000, byID(fetchTopicOf("t", 0, 0), id)))
				row := resp.Topics[0].Partitions[0]
				what := fmt.Sprintf("Fetch v%d with %s", v, code.Message)
				wantFetchError(t, what, row, code)

				// NOT_LEADER_OR_FOLLOWER has no current leader: this broker knows no other one, and the client would retry
				// immediately.
				if v < 16 || code == kerr.NotLeaderForPartition {
					expect.Equal(t, what+": current leader", row.CurrentLeader.LeaderID, -1)
					expect.Equal(t, what+": node endpoints", resp.Brokers, nil, cmpopts.EquateEmpty())
					continue
				}
				expect.Equal(t, what+": current leader", row.CurrentLeader.LeaderID, 1)
				expect.Equal(t, what+": current leader epoch", row.CurrentLeader.LeaderEpoch, 0)
				expect.Equal(t, what+": node endpoints", resp.Brokers,
					[]kmsg.FetchResponseBroker{{NodeID: 1, Host: "host-of-PLAINTEXT", Port: 9001, Rack: new("r1")}})
			}
		}
	})
}

func TestFetch_FETCH_23_META_14_only_the_ID_of_an_existing_topic_is_served(t *testing.T) {
	bubble(t, func(t *testing.T, b *dataBroker) {
		old := b.create("t", 1)
		b.delete("t")
		id := b.create("t", 1)
		b.fill("t", 0, 10)
		for name, c := range map[string]struct {
			id   metadata.TopicID
			code *kerr.Error
		}{
			"current": {id, nil},
			"deleted": {old, kerr.UnknownTopicID},
			"unknown": {metadata.TopicID{1}, kerr.UnknownTopicID},
			"zero":    {metadata.TopicID{}, kerr.UnknownTopicID},
		} {
			for _, v := range []int16{13, 18} {
				resp := do[*kmsg.FetchResponse](b.client, v, fetchOf(0, byID(fetchTopicOf("", 0, 0), c.id)))
				row := resp.Topics[0].Partitions[0]
				what := fmt.Sprintf("Fetch v%d with the %s topic ID", v, name)
				expect.ErrorCode(t, what, row.ErrorCode, c.code)
				expect.Equal(t, what+": topic ID", resp.Topics[0].TopicID, c.id)
				expect.Equal(t, what+" has records", len(row.RecordBatches) > 0, c.code == nil)
			}
		}
	})
}

func TestFetch_FETCH_29_a_diverging_epoch_is_reported_immediately_and_without_records(t *testing.T) {
	bubble(t, func(t *testing.T, b *dataBroker) {
		b.create("t", 1)
		b.fill("t", 0, 10, 10)
		req := fetchOf(5000, fetchTopicOf("t", 0, 9))
		req.Topics[0].Partitions[0].LastFetchedEpoch = 0
		resp, took := send[*kmsg.FetchResponse](b.client, 12, req).get()
		row := resp.Topics[0].Partitions[0]
		expect.ErrorCode(t, "Fetch beyond the end of epoch 0", row.ErrorCode, nil)
		expect.Equal(t, "diverging epoch", row.DivergingEpoch.Epoch, 0)
		expect.Equal(t, "end offset of the diverging epoch", row.DivergingEpoch.EndOffset, 2)
		expect.Equal(t, "record bytes", len(row.RecordBatches), 0)
		expect.Equal(t, "high watermark", row.HighWatermark, 2)
		expect.Equal(t, "response time", took, 0)

		req.Topics[0].Partitions[0].FetchOffset = 1
		row = b.client.fetched(12, req)
		expect.Equal(t, "end offset of the diverging epoch for a matching log", row.DivergingEpoch.EndOffset, -1)
		expect.Equal(t, "base offsets for a matching log", batches(t, row.RecordBatches), []int64{1})
	})
}

func TestFetch_FETCH_31_a_client_with_a_replica_ID_is_rejected(t *testing.T) {
	bubble(t, func(t *testing.T, b *dataBroker) {
		id := b.create("t", 1)
		b.fill("t", 0, 10)
		for v := int16(fetchMin); v <= fetchMax; v++ {
			c := b.dial()
			req := fetchOf(5000, byID(fetchTopicOf("t", 0, 0), id))
			req.ReplicaID = 5
			if v >= 15 {
				req.ReplicaState.ID, req.ReplicaID = 5, -1
			}
			wantFetchError(t, fmt.Sprintf("Fetch v%d", v), c.fetched(v, req), kerr.NotLeaderForPartition)
		}
	})
}

func TestFetch_a_storage_error_is_NOT_LEADER_OR_FOLLOWER_before_v6(t *testing.T) {
	bubble(t, func(t *testing.T, b *dataBroker) {
		b.create("t", 1)
		b.fails("t", 0, fmt.Errorf("read: %w", storage.ErrStorage))
		for v, code := range map[int16]*kerr.Error{4: kerr.NotLeaderForPartition, 5: kerr.NotLeaderForPartition,
			6: kerr.KafkaStorageError, 12: kerr.KafkaStorageError} {
			wantFetchError(t, fmt.Sprintf("Fetch v%d", v), b.client.fetched(v, fetchOf(0, fetchTopicOf("t", 0, 0))), code)
		}
	})
}

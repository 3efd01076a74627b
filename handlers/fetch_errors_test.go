package handlers

import (
	"errors"
	"fmt"
	"testing"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/storage"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// wantFetchError checks an error entry (FETCH-14).
func wantFetchError(t testing.TB, what string, row kmsg.FetchResponseTopicPartition, code int16) {
	t.Helper()
	if row.ErrorCode != code || row.HighWatermark != -1 || row.LastStableOffset != -1 || row.LogStartOffset != -1 ||
		len(row.RecordBatches) != 0 || row.RecordBatches == nil {
		t.Errorf("%s: error %d with %d, %d, %d and %d bytes of records (null: %v); want error %d, -1, -1, -1 and none",
			what, row.ErrorCode, row.HighWatermark, row.LastStableOffset, row.LogStartOffset, len(row.RecordBatches),
			row.RecordBatches == nil, code)
	}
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
				n := 0
				for _, topic := range resp.Topics {
					for _, got := range topic.Partitions {
						n++
						if topic.Topic == c.topic.Topic && got.Partition == c.topic.Partitions[0].Partition {
							if c.code != nil {
								wantFetchError(t, name, got, c.code.Code)
							} else {
								wantCode(t, name, got.ErrorCode, 0)
							}
						} else {
							wantCode(t, name+": the partition beside it", got.ErrorCode, 0)
						}
					}
				}
				if n != 2 || resp.ErrorCode != 0 {
					t.Errorf("%s: %d rows, error %d", name, n, resp.ErrorCode)
				}
			}
		}
	})
}

func TestFetch_FETCH_24_25_fenced_and_moved_name_the_leader_from_v16_on(t *testing.T) {
	bubble(t, func(t *testing.T, b *dataBroker) {
		id := b.create("t", 1)
		for _, err := range []error{replica.ErrNotLeader, replica.ErrFencedLeaderEpoch} {
			b.faults.broken("t", 0, err)
			for v := int16(9); v <= fetchMax; v++ {
				resp := do[*kmsg.FetchResponse](b.client, v, fetchOf(5000, byID(fetchTopicOf("t", 0, 0), id)))
				row := resp.Topics[0].Partitions[0]
				wantFetchError(t, fmt.Sprint("v", v), row, b.h.code(err))
				// NOT_LEADER_OR_FOLLOWER has no current leader: this broker knows no other one, and the client would retry
				// immediately.
				named := v >= 16 && errors.Is(err, replica.ErrFencedLeaderEpoch)
				switch {
				case !named && (row.CurrentLeader.LeaderID != -1 || len(resp.Brokers) != 0):
					t.Errorf("v%d names a leader: %+v", v, row.CurrentLeader)
				case named && (row.CurrentLeader.LeaderID != 1 || row.CurrentLeader.LeaderEpoch != 0 || len(resp.Brokers) != 1 ||
					resp.Brokers[0].NodeID != 1 ||
					resp.Brokers[0].Host != "host-of-PLAINTEXT" || resp.Brokers[0].Port != 9001 || *resp.Brokers[0].Rack != "r1"):
					t.Errorf("v%d: leader %+v, brokers %+v", v, row.CurrentLeader, resp.Brokers)
				}
			}
		}
	})
}

func TestFetch_FETCH_23_META_14_topic_ids(t *testing.T) {
	bubble(t, func(t *testing.T, b *dataBroker) {
		old := b.create("t", 1)
		b.delete("t")
		id := b.create("t", 1)
		b.fill("t", 0, 10)
		for name, c := range map[string]struct {
			id   metadata.TopicID
			code int16
		}{"living": {id, 0}, "deleted": {old, kerr.UnknownTopicID.Code},
			"nobody's": {metadata.TopicID{1}, kerr.UnknownTopicID.Code},
			"zero":     {metadata.TopicID{}, kerr.UnknownTopicID.Code}} {
			for _, v := range []int16{13, 18} {
				resp := do[*kmsg.FetchResponse](b.client, v, fetchOf(0, byID(fetchTopicOf("", 0, 0), c.id)))
				if row := resp.Topics[0].Partitions[0]; resp.Topics[0].TopicID != c.id || row.ErrorCode != c.code ||
					(len(row.RecordBatches) > 0) != (c.code == 0) {
					t.Errorf("v%d %s: %+v", v, name, row)
				}
			}
		}
	})
}

func TestFetch_FETCH_29_diverging_epoch(t *testing.T) {
	bubble(t, func(t *testing.T, b *dataBroker) {
		b.create("t", 1)
		b.fill("t", 0, 10, 10)
		req := fetchOf(5000, fetchTopicOf("t", 0, 9))
		req.Topics[0].Partitions[0].LastFetchedEpoch = 0
		resp, took := send[*kmsg.FetchResponse](b.client, 12, req).get()
		row := resp.Topics[0].Partitions[0]
		if row.ErrorCode != 0 || row.DivergingEpoch.Epoch != 0 || row.DivergingEpoch.EndOffset != 2 ||
			len(row.RecordBatches) != 0 || row.HighWatermark != 2 || took != 0 {
			t.Errorf("after %v %+v", took, row)
		}
		req.Topics[0].Partitions[0].FetchOffset = 1
		if row = b.client.fetched(12, req); row.DivergingEpoch.EndOffset != -1 || len(row.RecordBatches) == 0 {
			t.Errorf("a history that fits: %+v", row)
		}
	})
}

func TestFetch_FETCH_31_a_client_with_a_replica_id(t *testing.T) {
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
			wantFetchError(t, fmt.Sprint("v", v), c.fetched(v, req), kerr.NotLeaderForPartition.Code)
		}
	})
}

func TestFetch_storage_errors_by_version(t *testing.T) {
	bubble(t, func(t *testing.T, b *dataBroker) {
		b.create("t", 1)
		b.fails("t", 0, fmt.Errorf("read: %w", storage.ErrStorage))
		for v, code := range map[int16]int16{4: kerr.NotLeaderForPartition.Code, 5: kerr.NotLeaderForPartition.Code,
			6: kerr.KafkaStorageError.Code, 12: kerr.KafkaStorageError.Code} {
			wantFetchError(t, fmt.Sprint("v", v), b.client.fetched(v, fetchOf(0, fetchTopicOf("t", 0, 0))), code)
		}
	})
}

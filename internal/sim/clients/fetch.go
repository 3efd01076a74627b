package clients

import (
	"errors"

	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/sim/history"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Fetch versions: the last one that only leaders serve, and the last one with topic names.
const leaderFetch, anyReplicaFetch = 10, 12

func newFetch(version int16, isolation replica.Isolation) *kmsg.FetchRequest {
	req := kmsg.NewPtrFetchRequest()
	req.Version, req.IsolationLevel, req.MinBytes, req.MaxBytes = version, int8(isolation), 1, 8000
	return req
}

// addToFetch adds a partition to a fetch.
func (c *Client) addToFetch(req *kmsg.FetchRequest, tp storage.TopicPartition, offset int64) {
	p := kmsg.NewFetchRequestTopicPartition()
	p.Partition, p.FetchOffset, p.PartitionMaxBytes = tp.Partition, offset, 200+c.w.Rand.Int32N(4000)
	req.Topics = append(req.Topics,
		kmsg.FetchRequestTopic{Topic: tp.Topic, Partitions: []kmsg.FetchRequestTopicPartition{p}})
}

// poll fetches from a partition's leader once, without a session and without waiting. It returns the committed values
// and the next offset.
func poll(c *Client, tp storage.TopicPartition, offset int64) (reads []history.Read, next int64, err error) {
	req := newFetch(leaderFetch, replica.ReadCommitted)
	c.addToFetch(req, tp, offset)
	resp, err := call[*kmsg.FetchResponse](c, To{Partition: tp}, req)
	if err == nil {
		err = kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
	}
	// The log start offset also passes the oldest segments if they are lost.
	if errors.Is(err, kerr.OffsetOutOfRange) && (offset < c.w.Expired[tp] || c.w.WithLoss[tp]) {
		start, _ := c.listOffset(tp, earliest)
		return nil, max(offset, start), nil
	}
	if err != nil {
		return nil, offset, err
	}
	reads, next = c.values(tp, &resp.Topics[0].Partitions[0], offset, replica.ReadCommitted)
	return reads, next, nil
}

// values returns the values that a partition of a response has from an offset on, and the next offset.
func (c *Client) values(tp storage.TopicPartition, row *kmsg.FetchResponseTopicPartition, offset int64,
	isolation replica.Isolation) (reads []history.Read, next int64) {
	var aborted []storage.AbortedTxn
	for _, a := range row.AbortedTransactions {
		aborted = append(aborted, storage.AbortedTxn{ProducerID: a.ProducerID, FirstOffset: a.FirstOffset})
	}
	next, err := filter(row.RecordBatches, aborted, offset, func(at int64, rec batch.Record) {
		reads = append(reads, history.Read{
			Consumer: c.Name, Partition: tp.String(), Committed: isolation == replica.ReadCommitted, Offset: at,
			Key: string(rec.Key), Value: string(rec.Value), At: c.w.Now,
		})
	})
	if err == nil {
		err = EachBatch(row.RecordBatches, func(_ []byte, h batch.Header) error {
			c.Epochs[tp] = max(c.Epochs[tp], h.LeaderEpoch)
			return nil
		})
	}
	if err != nil {
		c.w.Broken("Prefix", "%s can't read %v at %d: %v", c.Name, tp, offset, err)
	}
	return reads, next
}

// Marks records the offsets that a fetch response reports to a consumer.
func (w *World) Marks(tp storage.TopicPartition, row *kmsg.FetchResponseTopicPartition) {
	w.History.Marks = append(w.History.Marks, history.Marks{Partition: tp.String(), LogStart: row.LogStartOffset,
		LastStable: row.LastStableOffset, HighWatermark: row.HighWatermark, Begin: w.Now, At: w.Now})
}

// The timestamps with which ListOffsets returns the log start offset and the high watermark.
const earliest, latest = -2, -1

// listOffset sends a ListOffsets to a partition's leader.
func (c *Client) listOffset(tp storage.TopicPartition, timestamp int64) (offset int64, ok bool) {
	req, p := kmsg.NewPtrListOffsetsRequest(), kmsg.NewListOffsetsRequestTopicPartition()
	req.Version, p.Partition, p.Timestamp = 7, tp.Partition, timestamp
	req.Topics = []kmsg.ListOffsetsRequestTopic{{Topic: tp.Topic, Partitions: []kmsg.ListOffsetsRequestTopicPartition{p}}}
	resp, err := call[*kmsg.ListOffsetsResponse](c, To{Partition: tp}, req)
	if err != nil || resp.Topics[0].Partitions[0].ErrorCode != 0 {
		return -1, false
	}
	return resp.Topics[0].Partitions[0].Offset, true
}

package clusterlink

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/internal/base/offsetspec"
	"github.com/kbroker/kbroker/internal/base/wake"
)

// maxEmptyFetchTime is how long a recordReader keeps retrying if the broker has more records but returns empty fetch
// responses. It is well below recoveryLockTime, so that the lock doesn't expire during the wait.
const maxEmptyFetchTime = 30 * time.Second

// readSource passes a partition's committed records to handle, from an offset up to the current last stable offset. The
// callback's next argument is the offset that follows the records that it receives. If the source's log start offset is
// above the given offset, readSource first calls deleted with the missing range.
func (l *link) readSource(ctx context.Context, tp partition, address string, offset int64,
	deleted func(first, end int64), handle func(records []*kgo.Record, next int64) error) error {
	one := map[partition]int32{tp: -1}
	start := l.listSource(ctx, one, offsetspec.Earliest)[tp]
	end := listOffsets{partitions: one, timestamp: offsetspec.Latest, readCommitted: true}.send(ctx, l.source)[tp]
	if err := cmp.Or(start.err, end.err); err != nil {
		return err
	}
	if offset < start.offset {
		l.log.Warn("the source cluster deleted late records before 'kbroker follow recover' could copy them",
			"partition", tp.String(), "from", offset,
			"to", start.offset-1)
		deleted(offset, start.offset)
		offset = start.offset
		if err := handle(nil, offset); err != nil {
			return err
		}
	}
	conn := &fetchConn{source: l.source, address: address, byName: true}
	defer conn.close()
	return recordReader{leader: conn, tp: tp, readCommitted: true}.read(ctx, offset, end.offset, handle)
}

// recordReader decodes a partition's records, in either cluster.
type recordReader struct {
	leader        kmsg.Requestor
	tp            partition
	readCommitted bool
}

// read passes the records from an offset to handle, until it has reached end. It may pass some beyond that.
func (rr recordReader) read(ctx context.Context, offset, end int64,
	handle func(records []*kgo.Record, next int64) error) error {
	tp, progressAt := rr.tp, time.Now()
	for offset < end {
		r, p := kmsg.NewPtrFetchRequest(), kmsg.NewFetchRequestTopicPartition()
		p.Partition, p.FetchOffset, p.PartitionMaxBytes = tp.Partition, offset, partitionBytes
		r.Version, r.ReplicaID, r.MaxBytes = fetchByName, -1, partitionBytes
		isolation := kgo.ReadUncommitted()
		if rr.readCommitted {
			r.IsolationLevel, isolation = 1, kgo.ReadCommitted()
		}
		r.Topics = []kmsg.FetchRequestTopic{{Topic: tp.Topic, Partitions: []kmsg.FetchRequestTopicPartition{p}}}
		limited, cancel := context.WithTimeout(ctx, fetchTimeout)
		resp, err := r.RequestWith(limited, rr.leader)
		cancel()
		if err != nil {
			return err
		}
		if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
			return cmp.Or(kerr.ErrorForCode(resp.ErrorCode), errOmitted)
		}
		row := &resp.Topics[0].Partitions[0]
		row.RecordBatches = slices.Clone(row.RecordBatches)
		fetched, next := kgo.ProcessFetchPartition(kgo.ProcessFetchPartitionOpts{Offset: offset,
			IsolationLevel: isolation}, row, kgo.DefaultDecompressor(), nil)
		// A broker returns empty fetch responses while it is downloading the records from tiered storage.
		if fetched.Err == nil && next <= offset && time.Since(progressAt) < maxEmptyFetchTime &&
			wake.Sleep(ctx, fetchMaxWait) {
			continue
		}
		if fetched.Err != nil || next <= offset {
			return cmp.Or(fetched.Err, fmt.Errorf("the leader returned no records at offset %d of %v", offset, tp))
		}
		if err := handle(fetched.Records, next); err != nil {
			return err
		}
		offset, progressAt = next, time.Now()
	}
	return nil
}

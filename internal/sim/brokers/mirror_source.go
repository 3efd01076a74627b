package brokers

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/internal/base/offsetspec"
	"github.com/kbroker/kbroker/storage/batch"
)

// sourceRetentionMillis is delete.retention.ms at the source. With less, a link would trust a copy that is too slow.
const sourceRetentionMillis = 5000

var errSourceDown = errors.New("the source can't be reached")

// mirrorSource is a compacted partition of another Kafka cluster. Each batch has one record.
type mirrorSource struct {
	// written has all records that weren't rolled back, by offset.
	written []sourceRecord
	epoch   int32
	// compactedBelow is how far compaction has come. rolledBackTo is the end that the latest rollback has left.
	compactedBelow, rolledBackTo int64
	// earlierValues has, for each key that has lost a record, the values that it had before. "" stands for none.
	earlierValues map[string][]string
	// fetchBytes limits a response.
	fetchBytes int
	down       bool
}

type sourceRecord struct {
	record
	epoch int32
	// batch is nil once compaction has removed the record.
	batch []byte
	// horizonMillis is when a tombstone may be removed, or 0 until compaction has met it.
	horizonMillis int64
}

func (s *mirrorSource) end() int64 { return int64(len(s.written)) }

// write appends a record, which is a tombstone if its value is empty.
func (s *mirrorSource) write(nowMillis int64, key, value string) {
	var stored []byte
	if value != "" {
		stored = []byte(value)
	}
	b := batch.NewBuilder().SetBaseOffset(s.end()).SetLeaderEpoch(s.epoch)
	b.Append(nowMillis, []byte(key), stored)
	s.written = append(s.written, sourceRecord{record: record{offset: s.end(), key: key, value: value}, epoch: s.epoch,
		batch: slices.Clone(b.Build())})
}

// compact compacts all records but the last. As in Kafka, one pass sets a tombstone's horizon, and a later one removes
// it.
func (s *mirrorSource) compact(nowMillis int64) {
	s.compactedBelow = max(s.compactedBelow, s.end()-1)
	superseded := map[string]bool{}
	for i := s.compactedBelow - 1; i >= 0; i-- {
		r := &s.written[i]
		switch {
		case superseded[r.key], r.horizonMillis > 0 && r.horizonMillis < nowMillis:
			r.batch = nil
		case r.value == "" && r.horizonMillis == 0:
			r.horizonMillis = nowMillis + sourceRetentionMillis
		}
		superseded[r.key] = true
	}
}

// rollBack elects a replica that ends at an offset beyond the compacted records.
func (s *mirrorSource) rollBack(end int64) {
	for _, lost := range s.written[end:] {
		values := []string{""}
		for _, r := range s.written[:end] {
			if r.key == lost.key {
				values = append(values, r.value)
			}
		}
		s.earlierValues[lost.key] = values
	}

	s.written, s.rolledBackTo = s.written[:end], end
	s.epoch++
}

// table returns the keys and values that a consumer has once it has read up to an offset.
func (s *mirrorSource) table(end int64) map[string]string {
	var records []record
	for _, r := range s.written[:end] {
		records = append(records, r.record)
	}
	return tableOf(records)
}

// endOfEpoch returns the largest epoch with records that isn't above the given one, and where that has ended.
func (s *mirrorSource) endOfEpoch(epoch int32) (found int32, end int64) {
	end = int64(slices.IndexFunc(s.written, func(r sourceRecord) bool { return r.epoch > epoch }))
	if end < 0 {
		end = s.end()
	}
	if end == 0 || epoch == s.epoch {
		return epoch, end
	}
	return s.written[end-1].epoch, end
}

func (s *mirrorSource) checkEpoch(current int32) (code int16) {
	if current < s.epoch {
		return kerr.FencedLeaderEpoch.Code
	}
	return 0
}

// Request implements kmsg.Requestor.
func (s *mirrorSource) Request(_ context.Context, request kmsg.Request) (kmsg.Response, error) {
	if s.down {
		return nil, errSourceDown
	}
	switch r := request.(type) {
	case *kmsg.ListOffsetsRequest:
		p := r.Topics[0].Partitions[0]
		row := kmsg.ListOffsetsResponseTopicPartition{ErrorCode: s.checkEpoch(p.CurrentLeaderEpoch)}
		if p.Timestamp == offsetspec.Latest {
			row.Offset = s.end()
		}
		return &kmsg.ListOffsetsResponse{Topics: []kmsg.ListOffsetsResponseTopic{{Topic: mirrored.Topic,
			Partitions: []kmsg.ListOffsetsResponseTopicPartition{row}}}}, nil
	case *kmsg.OffsetForLeaderEpochRequest:
		p := r.Topics[0].Partitions[0]
		row := kmsg.OffsetForLeaderEpochResponseTopicPartition{ErrorCode: s.checkEpoch(p.CurrentLeaderEpoch)}
		row.LeaderEpoch, row.EndOffset = s.endOfEpoch(p.LeaderEpoch)
		return &kmsg.OffsetForLeaderEpochResponse{Topics: []kmsg.OffsetForLeaderEpochResponseTopic{{Topic: mirrored.Topic,
			Partitions: []kmsg.OffsetForLeaderEpochResponseTopicPartition{row}}}}, nil
	case *kmsg.FetchRequest:
		return &kmsg.FetchResponse{Topics: []kmsg.FetchResponseTopic{{Topic: mirrored.Topic,
			Partitions: []kmsg.FetchResponseTopicPartition{s.fetch(r.Topics[0].Partitions[0])}}}}, nil
	}
	return nil, fmt.Errorf("the source has no API %d", request.Key())
}

func (s *mirrorSource) fetch(p kmsg.FetchRequestTopicPartition) kmsg.FetchResponseTopicPartition {
	row := kmsg.NewFetchResponseTopicPartition()
	row.ErrorCode, row.HighWatermark, row.LogStartOffset = s.checkEpoch(p.CurrentLeaderEpoch), s.end(), 0
	epoch, end := s.endOfEpoch(p.LastFetchedEpoch)
	diverges := p.LastFetchedEpoch >= 0 && (epoch < p.LastFetchedEpoch || end < p.FetchOffset)
	switch {
	case row.ErrorCode != 0:
	case diverges:
		row.DivergingEpoch.Epoch, row.DivergingEpoch.EndOffset = epoch, end
	case p.FetchOffset > s.end():
		row.ErrorCode = kerr.OffsetOutOfRange.Code
	default:
		for _, r := range s.written[p.FetchOffset:] {
			if len(row.RecordBatches) >= s.fetchBytes {
				break
			}
			row.RecordBatches = append(row.RecordBatches, r.batch...)
		}
	}
	return row
}

package backup

import (
	"encoding/binary"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
)

// The value of a committed offset begins with its version and the offset. From version 3 on, the leader epoch follows.
const (
	offsetAt          = 2
	leaderEpochAt     = 10
	firstEpochVersion = 3
)

// strayOffsets finds, in a partition of __consumer_offsets, the committed offsets that are beyond the end of their
// partition. A consumer would take one for out of range, or skip new records.
type strayOffsets struct {
	ends map[storage.TopicPartition]int64
	// committed has corrected values by their keys. pending has those of open transactions by producer; nil where the
	// offset needs no correction.
	committed map[string][]byte
	pending   map[int64]map[string][]byte
}

func newStrayOffsets(ends map[storage.TopicPartition]int64) *strayOffsets {
	return &strayOffsets{ends: ends, committed: map[string][]byte{}, pending: map[int64]map[string][]byte{}}
}

func (s *strayOffsets) replay(h batch.Header, b []byte) error {
	if h.IsControl() {
		if commits, _ := readMarker(h, b); commits {
			for key, value := range s.pending[h.ProducerID] {
				s.commit(key, value)
			}
		}
		delete(s.pending, h.ProducerID)
		return nil
	}
	return batch.EachRecord(b, maxRecordBytes, func(_ int, r batch.Record) error {
		var k kmsg.OffsetCommitKey
		if len(r.Key) < 2 || binary.BigEndian.Uint16(r.Key) > 1 || k.ReadFrom(r.Key) != nil {
			return nil // another kind of record
		}
		key, value := string(r.Key), s.corrected(k, r.Value)
		if h.IsTransactional() {
			if s.pending[h.ProducerID] == nil {
				s.pending[h.ProducerID] = map[string][]byte{}
			}
			s.pending[h.ProducerID][key] = value
			return nil
		}
		for _, earlier := range s.pending {
			delete(earlier, key)
		}
		s.commit(key, value)
		return nil
	})
}

func (s *strayOffsets) commit(key string, corrected []byte) {
	if corrected == nil {
		delete(s.committed, key)
	} else {
		s.committed[key] = corrected
	}
}

// corrected returns the value with the partition's end as its offset; nil if it isn't beyond that.
func (s *strayOffsets) corrected(k kmsg.OffsetCommitKey, value []byte) []byte {
	end, known := s.ends[storage.TopicPartition{Topic: k.Topic, Partition: k.Partition}]
	if !known || len(value) < leaderEpochAt+4 || int64(binary.BigEndian.Uint64(value[offsetAt:])) <= end {
		return nil
	}
	value = slices.Clone(value)
	binary.BigEndian.PutUint64(value[offsetAt:], uint64(end))
	if binary.BigEndian.Uint16(value) >= firstEpochVersion {
		binary.BigEndian.PutUint32(value[leaderEpochAt:], ^uint32(0)) // unknown
	}
	return value
}

// corrections returns a batch for each offset that has to move.
func (s *strayOffsets) corrections(millis int64) (batches [][]byte) {
	for _, key := range slices.Sorted(maps.Keys(s.committed)) {
		batches = append(batches, batch.NewBuilder().Append(millis, []byte(key), s.committed[key]).Build())
	}
	return batches
}

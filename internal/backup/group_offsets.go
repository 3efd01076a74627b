package backup

import (
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/internal/coord/schema"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
)

// offsetCorrector scans a partition of __consumer_offsets for committed offsets that the restore would make invalid:
// those beyond the restored end of their partition, and those of topics that aren't restored. With such an offset, a
// consumer would get an out-of-range error or skip new records.
type offsetCorrector struct {
	ends map[storage.TopicPartition]int64
	// omitted are the topics that aren't restored.
	omitted map[string]bool
	// committed holds the corrected values by record key; an empty value deletes the offset. pending holds the values
	// written by open transactions, by producer ID; nil means that the offset needs no correction.
	committed map[string][]byte
	pending   map[int64]map[string][]byte
}

func newOffsetCorrector(ends map[storage.TopicPartition]int64, omitted map[string]bool) *offsetCorrector {
	return &offsetCorrector{ends: ends, omitted: omitted, committed: map[string][]byte{},
		pending: map[int64]map[string][]byte{}}
}

func (s *offsetCorrector) replay(h batch.Header, b []byte) error {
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
		k, ok, _ := schema.ReadOffsetCommitKey(r.Key)
		if !ok {
			return nil // other records, including malformed ones, are restored unchanged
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

func (s *offsetCorrector) commit(key string, corrected []byte) {
	if corrected == nil {
		delete(s.committed, key)
	} else {
		s.committed[key] = corrected
	}
}

// corrected returns the value with its offset lowered to the partition's end offset, or nil if it needs no correction.
func (s *offsetCorrector) corrected(k kmsg.OffsetCommitKey, value []byte) []byte {
	if s.omitted[k.Topic] && value != nil {
		return []byte{}
	}
	end, known := s.ends[storage.TopicPartition{Topic: k.Topic, Partition: k.Partition}]
	v, err := schema.ReadOffsetCommit(value)
	if !known || err != nil || v.Offset <= end {
		return nil
	}
	v.Offset, v.LeaderEpoch = end, -1
	return v.AppendTo(nil)
}

// corrections returns a batch for each offset that has to change.
func (s *offsetCorrector) corrections(millis int64) (batches [][]byte) {
	for _, key := range slices.Sorted(maps.Keys(s.committed)) {
		value := s.committed[key]
		if len(value) == 0 {
			value = nil // a tombstone
		}
		batches = append(batches, batch.NewBuilder().Append(millis, []byte(key), value).Build())
	}
	return batches
}

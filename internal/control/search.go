package control

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/base/jsontext"
	"github.com/kbroker/kbroker/internal/control/rest"
	"github.com/kbroker/kbroker/internal/registry/serde"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
)

const (
	// defaultLimit and maxLimit bound the number of records in a response.
	defaultLimit, maxLimit = 1000, 10_000
	// maxResponseBytes bounds the keys, values and headers in a response.
	maxResponseBytes = 32 << 20
)

// RecordFilter selects records of a topic.
type RecordFilter struct {
	Topic     string        `json:"topic"`
	From      string        `json:"from,omitempty" jsonschema:"start (default), end, an offset, -5 for the last five offsets, or a time such as 2026-01-31T12:00:00Z"`
	Partition *int32        `json:"partition,omitempty"`
	Key       *Data         `json:"key,omitempty" jsonschema:"the raw or decoded key. If no record matches exactly, the search also tries the same JSON with different white space or escapes, the text without its quotes, and {\"base64\": ...}"`
	Contains  string        `json:"contains,omitempty" jsonschema:"text that the raw or decoded value contains; JSON escapes match their characters"`
	Limit     int           `json:"limit,omitempty" jsonschema:"maximum number of records (default 1000, at most 10000); use from and partition for the next page"`
	Count     int           `json:"count,omitempty" jsonschema:"wait until this many records match"`
	Timeout   time.Duration `json:"timeout,omitempty" jsonschema:"how long to wait for count; default 10s, 0 does not wait"`
}

// Record is a record of a topic.
type Record struct {
	Partition int32     `json:"partition"`
	Offset    int64     `json:"offset"`
	Timestamp time.Time `json:"timestamp"`
	Key       Data      `json:"key"`
	Value     Data      `json:"value"`
	Headers   []Header  `json:"headers,omitempty"`
	// DecodedKey and DecodedValue are nil unless the bytes have a schema ID.
	DecodedKey   *Decoded `json:"decodedKey,omitempty" jsonschema:"the decoded key, if it has a schema ID"`
	DecodedValue *Decoded `json:"decodedValue,omitempty" jsonschema:"the decoded value, if it has a schema ID"`
}

// Records returns committed records, in offset order within a partition and otherwise in timestamp order. If Count is
// set, it waits until at least that many records match, and may return more. A topic that does not exist yet has no
// records.
func (c *Control) Records(ctx context.Context, f RecordFilter) ([]Record, error) {
	return c.find(ctx, f, nil)
}

// recordsForHTTP is like Records, for a key that was typed into a URL. If no record has exactly that key, it also tries
// the key as JSON, such as a quoted string or {"base64": "..."}.
func (c *Control) recordsForHTTP(ctx context.Context, f RecordFilter) ([]Record, error) {
	var meant Data
	if f.Key == nil {
		return c.find(ctx, f, nil)
	}
	isJSON := json.Unmarshal(*f.Key, &meant) == nil
	return c.find(ctx, f, func(key []byte) bool {
		if isJSON && meant.Matches(key) {
			return true
		}
		return bytes.Equal(jsontext.Unescape(key), *f.Key)
	})
}

// find implements Records. If similar is not nil, records whose key it accepts also match, but only if no record has
// the exact key.
func (c *Control) find(ctx context.Context, f RecordFilter, similar func(key []byte) bool) ([]Record, error) {
	s, err := newSearch(f)
	if err != nil {
		return nil, err
	}
	s.similar = similar
	if f.Count == 0 {
		limited, cancel := context.WithTimeout(ctx, timeoutOf(f.Timeout))
		defer cancel()
		err := c.retryTransient(limited, func(brokers []Broker) error {
			if _, err := topicNamed(withLatestMetadata(brokers).Node().Image(), f.Topic); err != nil {
				return err
			}
			return s.scan(ctx, brokers, nil)
		})
		return s.merged(), err
	}
	scan := func(_ context.Context, w *waiter, brokers []Broker) (bool, error) {
		err := s.scan(ctx, brokers, w)
		return s.found >= f.Count, err
	}
	arrived, inProgress, err := c.awaitOutsideScenario(ctx, f.Timeout, scan)
	if err != nil {
		return nil, err
	}
	found := s.merged()
	if !arrived {
		missing := fmt.Sprintf("topic %s has %d of %d records", f.Topic, len(found), f.Count)
		if inProgress != "" {
			missing += "; " + inProgress
		}
		return nil, timeoutProblem(ctx, f.Timeout, missing, found)
	}
	return found, nil
}

// search collects records that a filter selects. Each batch is read once.
type search struct {
	filter RecordFilter
	from   position
	// similar, if not nil, selects fallback keys that also count as matches. exact is set once a record with the exact key
	// is found; from then on, fallback keys no longer match.
	similar   func(key []byte) bool
	exact     bool
	positions map[int32]*readPosition
	lists     map[int32][]Record
	found     int
	bytes     int
	// partitions is the topic's partition count when the search started, or -1 until it is known. Partitions that are
	// added later are read from their start, regardless of From.
	partitions int32
}

// readPosition is how far a search has read a partition on one leader.
type readPosition struct {
	leader      *replica.Partition
	first, next int64
}

func newSearch(f RecordFilter) (*search, error) {
	from, err := parsePosition(f.From)
	if err != nil {
		return nil, err
	}
	if f.Limit == 0 {
		f.Limit = max(defaultLimit, f.Count)
	}
	if f.Limit < 0 || f.Limit > maxLimit || f.Count < 0 || f.Count > f.Limit {
		return nil, rest.BadRequest("limit and count must be 0 to %d, and count must not exceed limit", maxLimit)
	}
	return &search{filter: f, from: from, positions: map[int32]*readPosition{}, lists: map[int32][]Record{},
		partitions: -1}, nil
}

// scan adds the records that arrived since the last call. w, if not nil, is woken when there are more.
func (s *search) scan(ctx context.Context, brokers []Broker, w *waiter) error {
	if len(brokers) == 0 {
		return nil
	}
	t := withLatestMetadata(brokers).Node().Image().Topic(s.filter.Topic)
	if t == nil {
		s.partitions = 0
		return nil
	}
	if s.partitions < 0 {
		s.partitions = int32(len(t.Partitions))
	}
	if err := checkPartition(t, s.filter.Partition); err != nil {
		return err
	}
	codec := codecOf(brokers)
	for i := range int32(len(t.Partitions)) {
		if s.filter.Partition != nil && *s.filter.Partition != i {
			continue
		}
		p, err := leaderOf(brokers, t.Name, i)
		if err != nil {
			// If the call is waiting, skip the partition for now. It is scanned again once it has a leader.
			if w != nil {
				continue
			}
			return err
		}
		if w != nil {
			w.watch(p)
		}
		if err := s.read(ctx, p, codec); err != nil && (w == nil || !isTransientPartitionError(err)) {
			return err
		}
	}
	return nil
}

// positionIn returns where to continue in a partition. After a leader change or a reset, the partition is read again.
func (s *search) positionIn(ctx context.Context, p *replica.Partition) (at *readPosition, err error) {
	partition := p.Name().Partition
	before := s.positions[partition]
	if before != nil && before.leader == p {
		return before, nil
	}
	at = &readPosition{leader: p}
	if _, end, _ := p.Offsets(); before != nil && before.first <= end {
		at.first = before.first
	} else if before == nil && partition < s.partitions {
		if at.first, err = s.from.offset(ctx, p); err != nil {
			return nil, err
		}
	}
	s.dropPartition(partition)
	at.next, s.positions[partition] = at.first, at
	return at, nil
}

func (s *search) read(ctx context.Context, p *replica.Partition, codec *serde.Codec) error {
	if err := checkHighWatermark(p); err != nil {
		return err
	}
	at, err := s.positionIn(ctx, p)
	if err != nil {
		return err
	}
	start, _, _ := p.Offsets()
	from := max(at.next, start)
	partition, full := p.Name().Partition, false
	at.next, err = scanVisible(ctx, p, from, func(h batch.Header, b []byte) (bool, error) {
		err := batch.EachRecord(b, maxDecompressedBytes, func(_ int, r batch.Record) error {
			offset := h.BaseOffset + int64(r.OffsetDelta)
			full = len(s.lists[partition]) >= s.filter.Limit
			if full || offset < from {
				return nil
			}
			found, selected := s.selects(&r, func(part serde.Part) *Decoded {
				return decode(ctx, codec, s.filter.Topic, part, &r)
			})
			if !selected {
				return nil
			}
			found.Partition, found.Offset, found.Timestamp = partition, offset, time.UnixMilli(h.Timestamp(r)).UTC()
			return s.add(found)
		})
		return !full, err
	})
	if errors.Is(err, storage.ErrOffsetOutOfRange) { // the records were deleted meanwhile
		err = nil
	}
	return err
}

// selects returns a copy of a record if it matches the filter.
func (s *search) selects(r *batch.Record, decoded func(serde.Part) *Decoded) (found Record, selected bool) {
	f := &s.filter
	found.DecodedKey = decoded(serde.Key)
	exact := f.Key == nil || bytes.Equal(*f.Key, r.Key) || found.DecodedKey.is(*f.Key)
	if !exact && (s.exact || s.similar == nil || !s.similar(r.Key)) {
		return found, false
	}
	found.DecodedValue = decoded(serde.Value)
	if part := []byte(f.Contains); !jsontext.Contains(r.Value, part) &&
		!jsontext.Contains(found.DecodedValue.document(), part) {
		return found, false
	}
	if exact && !s.exact {
		s.exact = true
		for partition := range s.lists {
			s.dropPartition(partition)
		}
	}
	found.Key, found.Value = bytes.Clone(r.Key), bytes.Clone(r.Value)
	for _, h := range r.Headers {
		found.Headers = append(found.Headers, Header{Key: h.Key, Value: bytes.Clone(h.Value)})
	}
	return found, true
}

func (s *search) add(r Record) error {
	s.bytes += r.size()
	if s.bytes > maxResponseBytes {
		return &rest.Problem{Status: http.StatusRequestEntityTooLarge,
			Text: "the response would exceed 32 MiB: narrow it with limit, partition, from, key or contains"}
	}
	s.lists[r.Partition] = append(s.lists[r.Partition], r)
	s.found++
	return nil
}

// dropPartition drops the records that were found in a partition.
func (s *search) dropPartition(partition int32) {
	for _, r := range s.lists[partition] {
		s.found, s.bytes = s.found-1, s.bytes-r.size()
	}
	delete(s.lists, partition)
}

// size returns how much a record counts towards maxResponseBytes: the larger of its raw and its JSON size.
func (r *Record) size() int {
	n := max(len(r.Key), len(r.DecodedKey.document())) + max(len(r.Value), len(r.DecodedValue.document()))
	for _, h := range r.Headers {
		n += len(h.Key) + len(h.Value)
	}
	return n
}

// merged returns the records found, up to the limit, merging the partitions by timestamp.
func (s *search) merged() []Record {
	all := []Record{}
	taken := map[int32]int{} // how many records of each partition are in all
	for len(all) < s.filter.Limit {
		var earliest *Record
		var from int32
		for partition, list := range s.lists {
			if taken[partition] == len(list) {
				continue
			}
			r := &list[taken[partition]]
			if earliest == nil || cmp.Or(r.Timestamp.Compare(earliest.Timestamp), cmp.Compare(partition, from)) < 0 {
				earliest, from = r, partition
			}
		}
		if earliest == nil {
			break
		}
		all = append(all, *earliest)
		taken[from]++
	}
	return all
}

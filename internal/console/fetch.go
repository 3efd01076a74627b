package console

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/internal/base/aborts"
	"github.com/kbroker/kbroker/internal/base/offsetspec"
	"github.com/kbroker/kbroker/internal/base/wake"
	"github.com/kbroker/kbroker/storage/batch"
)

const (
	// A scan first fetches firstFetchBytes, and doubles the fetch size each time, up to maxFetchBytes. A batch that
	// exceeds the fetch size is still returned whole.
	firstFetchBytes = 16 << 10
	maxFetchBytes   = 1 << 20
	// maxBatchBytes limits the decompressed size of a batch.
	maxBatchBytes = 128 << 20
	// A read waits up to leaderWait for a partition's new leader, and tries again after each leaderBackoff.
	leaderWait    = 15 * time.Second
	leaderBackoff = 100 * time.Millisecond
)

// The states of a record's transaction.
const (
	committed = "committed"
	aborted   = "aborted"
	// pending marks records at or above the last stable offset. read_committed consumers do not receive them yet.
	pending = "pending"
)

// record is a fetched record. Its bytes point into the fetch response, so it must not be retained for long.
type record struct {
	partitionID
	offset, millis int64
	key, value     []byte
	headers        batch.Headers
	batch          batch.Header
	// transaction is empty for records outside of transactions.
	transaction string
}

// errStopScan ends a scan early, without an error.
var errStopScan = errors.New("the scan was stopped early")

// scan passes to the callback every record of a partition in the offset range s, in order. It skips transaction
// markers.
func (k *kafka) scan(ctx context.Context, id partitionID, s span, each func(*record) error) error {
	return k.scanKeeping(ctx, nil, id, s, each)
}

// windowScanner returns the scanner for one merge.
func (k *kafka) windowScanner(backward bool) scanner {
	kept := &keptFetches{backward: backward, byPartition: map[partitionID]keptFetch{}}
	return func(ctx context.Context, id partitionID, s span, each func(*record) error) error {
		return k.scanKeeping(ctx, kept, id, s, each)
	}
}

func (k *kafka) scanKeeping(ctx context.Context, kept *keptFetches, id partitionID, s span,
	each func(*record) error) error {
	previous := kept.of(id)
	for size := int32(firstFetchBytes); s.start < s.end; size = min(2*size, maxFetchBytes) {
		var err error
		p := previous.response
		if !previous.has(s.start) {
			p, err = k.fetchAcrossLeaders(ctx, id, s.start, size, readCommitted)
		}
		if err == nil && p.ErrorCode == kerr.OffsetOutOfRange.Code { // retention deleted the records in the meantime
			if start := k.offsetsAt(ctx, []partitionID{id}, offsetspec.Earliest)[id]; start > s.start {
				s.start = start
				continue
			}
		}
		stable := err == nil && s.start < p.LastStableOffset
		if err == nil && p.ErrorCode == 0 && !stable {
			p, err = k.fetchAcrossLeaders(ctx, id, s.start, size, readUncommitted)
		}
		if err == nil {
			err = brokerError(p.ErrorCode, nil)
		}
		if err == nil && stable {
			kept.offer(id, p, size == firstFetchBytes)
		}
		next := s.start
		if err == nil {
			next, err = eachRecord(id, p, s, stable, each)
		}
		switch {
		case errors.Is(err, errStopScan):
			return nil
		case err != nil:
			return fmt.Errorf("%s: %w", id, err)
		case next > s.start:
			s.start = next
		case stable:
			// Compaction has removed all records before the first open transaction, so continue at the last stable offset.
			s.start = p.LastStableOffset
		default:
			return nil
		}
	}
	return nil
}

const (
	readUncommitted = 0
	readCommitted   = 1
)

// fetchAcrossLeaders is like fetchAcrossTiers, but waits if the partition is changing its leader. offset must be below
// an end offset that a leader has reported.
func (k *kafka) fetchAcrossLeaders(ctx context.Context, id partitionID, offset int64, size int32,
	isolation int8) (*kmsg.FetchResponseTopicPartition, error) {
	topic := k.Image().Topic(id.Topic)
	var deadline time.Time
	for {
		p, err := k.fetchAcrossTiers(ctx, id, offset, size, isolation)
		if now := k.Image().Topic(id.Topic); topic == nil || now == nil || now.ID != topic.ID {
			return nil, statusErrorf(http.StatusNotFound, "topic %s was deleted", id.Topic)
		}
		switch {
		case errors.Is(err, errSlowTier), err != nil && statusOf(err) != http.StatusBadGateway:
			return nil, err
		case err != nil:
		case isLeaderChange(p.ErrorCode):
			err = brokerError(p.ErrorCode, nil)
		case p.ErrorCode == 0 && p.HighWatermark <= offset:
			// A new leader's high watermark lags at first. Its empty response must not be taken for the end of the records.
			err = brokerError(kerr.OffsetNotAvailable.Code, nil)
		default:
			return p, nil
		}

		if deadline.IsZero() {
			deadline = time.Now().Add(leaderWait)
		}
		if time.Now().After(deadline) || !wake.Sleep(ctx, leaderBackoff) {
			return nil, err
		}
	}
}

// isLeaderChange reports whether a fetch's error ends when a new leader is ready. Clients also retry after a storage
// error, but a damaged log would only keep the user waiting for that error.
func isLeaderChange(code int16) bool {
	switch kerr.TypedErrorForCode(code) {
	case kerr.NotLeaderForPartition, kerr.LeaderNotAvailable, kerr.OffsetNotAvailable, kerr.UnknownTopicOrPartition:
		return true
	}
	return false
}

func (k *kafka) fetch(ctx context.Context, id partitionID, offset int64, size int32,
	isolation int8) (*kmsg.FetchResponseTopicPartition, error) {
	leader, err := k.leader(id)
	if err != nil {
		return nil, err
	}
	p := kmsg.NewFetchRequestTopicPartition()
	p.Partition, p.FetchOffset, p.PartitionMaxBytes = id.Partition, offset, size
	req := kmsg.NewPtrFetchRequest()
	req.ReplicaID, req.MaxBytes, req.IsolationLevel, req.SessionEpoch = -1, size, isolation, -1
	req.Topics = []kmsg.FetchRequestTopic{{Topic: id.Topic, Partitions: []kmsg.FetchRequestTopicPartition{p}}}
	resp, err := sendRequest[*kmsg.FetchResponse](ctx, k, leader, 12, req)
	if err != nil {
		return nil, err
	}
	if len(resp.Topics) == 0 || len(resp.Topics[0].Partitions) == 0 {
		return nil, cmp.Or(brokerError(resp.ErrorCode, nil), unreachable(id))
	}
	return &resp.Topics[0].Partitions[0], nil
}

// eachRecord passes to the callback every record of a fetch response that is in the offset range s, and returns the
// offset after the last batch. stable is set for a read_committed response, which lists the aborted transactions.
func eachRecord(id partitionID, p *kmsg.FetchResponseTopicPartition, s span, stable bool,
	each func(*record) error) (next int64, err error) {
	transactions := aborts.In(p)
	for rest := p.RecordBatches; next < s.end; {
		one, after, whole, err := batch.Split(rest)
		if err != nil || !whole {
			return next, err
		}
		h, err := batch.ParseHeader(one)
		if err != nil {
			return next, err
		}
		rest, next = after, h.NextOffset()
		r := record{partitionID: id, batch: h}
		switch {
		case h.IsControl():
			transactions.PassMarker(h.ProducerID, h.BaseOffset)
			continue
		case h.BaseOffset >= s.end, next <= s.start:
			continue
		case !h.IsTransactional():
		case !stable:
			r.transaction = pending
		case transactions.IsAborted(h.ProducerID, h.LastOffset()):
			r.transaction = aborted
		default:
			r.transaction = committed
		}
		err = batch.ScanRecords(one, maxBatchBytes, func(_ int, raw batch.Record, headers batch.Headers) error {
			r.offset = h.BaseOffset + int64(raw.OffsetDelta)
			if r.offset < s.start || r.offset >= s.end {
				return nil
			}
			r.millis, r.key, r.value, r.headers = h.Timestamp(raw), raw.Key, raw.Value, headers
			return each(&r)
		})
		if err != nil {
			return next, err
		}
	}
	return next, nil
}

// first returns a partition's first record in the offset range s for which wanted returns true, or nil if there is
// none.
func (k *kafka) first(ctx context.Context, id partitionID, s span,
	wanted func(*record) bool) (found *record, err error) {
	err = k.scan(ctx, id, s, func(r *record) error {
		if !wanted(r) {
			return nil
		}
		found = r
		return errStopScan
	})
	return found, err
}

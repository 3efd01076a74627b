package console

import (
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kbroker/kbroker/internal/base/unread"
)

// prober sends a fetch of an unread.Search.
type prober func(partitionID, unread.Fetch) (unread.Fetched, error)

var errNoTimeLeft = errors.New("the snapshot has no time left for fetches")

// prober returns the prober for one snapshot. Groups at the same offset share their fetches. After statsTimeout, it
// returns errNoTimeLeft, and the searches continue with the next snapshot.
func (k *kafka) prober(ctx context.Context) prober {
	type request struct {
		partitionID
		unread.Fetch
	}
	known, deadline := map[request]unread.Fetched{}, time.Now().Add(statsTimeout)
	return func(id partitionID, f unread.Fetch) (unread.Fetched, error) {
		if got, ok := known[request{id, f}]; ok {
			return got, nil
		}
		if time.Now().After(deadline) {
			return unread.Fetched{}, errNoTimeLeft
		}

		ctx, cancel := context.WithTimeout(ctx, statsTimeout)
		defer cancel()
		got, err := k.probe(ctx, id, f)
		if err == nil {
			known[request{id, f}] = got
		}
		return got, err
	}
}

func (k *kafka) probe(ctx context.Context, id partitionID, f unread.Fetch) (got unread.Fetched, err error) {
	isolation := int8(readUncommitted)
	if f.ReadCommitted {
		isolation = readCommitted
	}
	p, err := k.fetchAcrossLeaders(ctx, id, f.Offset, f.MaxBytes, isolation)
	if err != nil {
		return got, err
	}
	if p.ErrorCode != 0 {
		return got, kerr.ErrorForCode(p.ErrorCode)
	}

	rest := span{f.Offset, p.HighWatermark}
	if f.ReadCommitted {
		rest.end = p.LastStableOffset
	}
	if len(p.RecordBatches) == 0 { // compaction has removed the rest, or an open transaction withholds it
		return unread.Fetched{Next: max(rest.start, rest.end)}, nil
	}
	got.Bytes = len(p.RecordBatches)
	next, err := eachRecord(id, p, rest, f.ReadCommitted, func(r *record) error {
		if r.transaction == aborted {
			return nil
		}
		got.Next, got.HasRecord = r.offset, true
		return errStopScan
	})
	if errors.Is(err, errStopScan) {
		return got, nil
	}
	got.Next = next
	return got, err
}

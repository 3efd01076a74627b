package tier

import (
	"context"
	"errors"
	"fmt"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/tier/object"
	"github.com/kbroker/kbroker/internal/objectstore"
	"github.com/kbroker/kbroker/storage"
)

// ErrUnreadable means that an object is missing or corrupt, although the store works.
var ErrUnreadable = errors.New("an object in tiered storage can't be read")

// Contents reads the objects of a partition that Recover has returned.
type Contents struct {
	Store     objectstore.Store
	Topic     metadata.TopicID
	Partition int32
}

// BlockAt returns the batches in the block of a segment that is nearest to the offset.
func (c Contents) BlockAt(ctx context.Context, s metadata.RemoteSegment, offset int64) ([]byte, error) {
	r := &recovery{store: c.Store, storeID: s.Origin}
	batches, err := r.readBatches(ctx, partitionID{c.Topic, c.Partition}, s, offset, (*object.Footer).BlockAt)
	return batches, asUnreadable(err)
}

// SumAt describes the block that BlockAt returns.
func (c Contents) SumAt(ctx context.Context, s metadata.RemoteSegment, offset int64) (object.BlockSum, error) {
	r := &recovery{store: c.Store, storeID: s.Origin}
	footer, err := r.readFooter(ctx, partitionID{c.Topic, c.Partition}, s)
	if err != nil {
		return object.BlockSum{}, asUnreadable(err)
	}
	return footer.SumAt(offset), nil
}

// Aborted returns the aborted transactions that overlap a segment. All other transactions in it were committed, because
// only records below the last stable offset are copied.
func (c Contents) Aborted(ctx context.Context, s metadata.RemoteSegment) ([]storage.AbortedTxn, error) {
	r := &recovery{store: c.Store, storeID: s.Origin}
	footer, err := r.readFooter(ctx, partitionID{c.Topic, c.Partition}, s)
	if err != nil {
		return nil, asUnreadable(err)
	}
	return footer.Aborted, nil
}

// Scan downloads and checks a segment, and calls fn with the batches of each block. It stops at fn's first error.
func (c Contents) Scan(ctx context.Context, s metadata.RemoteSegment, fn func(batches []byte) error) error {
	ctx, cancel := context.WithTimeout(ctx, transferTimeout(s.ObjectBytes))
	defer cancel()
	key := s.Key(s.Origin, c.Topic, c.Partition)
	err := object.Scan(ctx, c.Store, key, s, func(batches []byte, _ []storage.AbortedTxn) error { return fn(batches) })
	if isMissingOrCorrupt(err) {
		if err := readMarker(ctx, c.Store, s.Origin); err != nil {
			return err
		}
	}
	return asUnreadable(err)
}

func asUnreadable(err error) error {
	if isMissingOrCorrupt(err) {
		return fmt.Errorf("%w: %w", ErrUnreadable, err)
	}
	return err
}

// readBatches calls a method of an object's footer that downloads batches. Like readFooter, it repeats a request whose
// response is corrupt.
func (r *recovery) readBatches(
	ctx context.Context, id partitionID, s metadata.RemoteSegment, offset int64,
	read func(*object.Footer, context.Context, int64) ([]byte, error),
) (batches []byte, err error) {
	footer, err := r.readFooter(ctx, id, s)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	for range stateAttempts {
		if batches, err = read(footer, ctx, offset); !errors.Is(err, object.ErrCorrupt) {
			break
		}
	}
	if isMissingOrCorrupt(err) {
		if markerErr := readMarker(ctx, r.store, r.storeID); markerErr != nil {
			return nil, markerErr
		}
	}
	return batches, err
}

package tier

import (
	"context"
	"errors"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/cluster/tier/object"
	"github.com/kbroker/kbroker/storage"
)

func (ck *checker) readIntact(
	ctx context.Context, p *replica.Partition, wanted storage.OffsetRange, maxBytes int64,
) (storage.IntactRecords, error) {
	for !wanted.Empty() {
		records, readErr := p.ReadIntactRemote(ctx, wanted, maxBytes)
		segments := overlapping(p.RemoteLog(), wanted)
		if !errors.Is(readErr, replica.ErrRemoteUnavailable) || len(segments) == 0 {
			return records, readErr
		}
		next, err := ck.skipLost(ctx, remoteKey(p, segments[0]), wanted.Start)
		if err != nil {
			return storage.IntactRecords{}, err
		}
		if next <= wanted.Start {
			return storage.IntactRecords{}, readErr
		}
		wanted.Start = next
	}
	return storage.IntactRecords{}, nil
}

// skipLost returns the end of the missing or corrupt part of an object at an offset, or that offset if there is none.
func (ck *checker) skipLost(ctx context.Context, k metadata.RemoteKey, offset int64) (int64, error) {
	r := &recovery{store: ck.cfg.Store, storeID: ck.node.Image().RemoteStoreID()}
	id, end := partitionID{k.Topic, k.Partition}, k.Segment.End
	footer, err := r.readFooter(ctx, id, k.Segment)
	if err == nil {
		end = footer.SumAt(offset).Offsets.End
		_, err = r.readBatches(ctx, id, k.Segment, offset, (*object.Footer).BlockAt)
	}
	if !isMissingOrCorrupt(err) {
		return offset, err
	}
	if _, err := ck.identity.confirm(ctx); err != nil {
		return offset, err
	}
	return end, nil
}

package tier

import (
	"context"
	"errors"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/cluster/tier/object"
	"github.com/kbroker/kbroker/storage"
)

// ReadIntact returns the first part of the wanted offsets that the store has intact, for the repair of a local log.
// Like a replica, it skips what it is known to lack. If that is unknown, it returns an error.
func (m *Manager) ReadIntact(
	ctx context.Context, p *replica.Partition, wanted storage.OffsetRange, maxBytes int64,
) (storage.IntactRecords, error) {
	for wanted.Start < wanted.End {
		records, readErr := p.ReadIntactRemote(ctx, wanted, maxBytes)
		segments := overlapping(p.RemoteLog(), wanted)
		if !errors.Is(readErr, replica.ErrRemoteUnavailable) || len(segments) == 0 {
			return records, readErr
		}
		next, err := m.skipLost(ctx, remoteKey(p, segments[0]), wanted.Start)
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
func (m *Manager) skipLost(ctx context.Context, k metadata.RemoteKey, offset int64) (int64, error) {
	r := &recovery{store: m.cfg.Store, storeID: m.node.Image().RemoteStoreID()}
	id, end := partitionID{k.Topic, k.Partition}, k.Segment.End
	footer, err := r.readFooter(ctx, id, k.Segment)
	if err == nil {
		end = footer.SumAt(offset).Offsets.End
		_, err = r.readBatches(ctx, id, k.Segment, offset, (*object.Footer).BlockAt)
	}
	if !isMissingOrCorrupt(err) {
		return offset, err
	}
	if _, err := m.confirmStore(ctx); err != nil {
		return offset, err
	}
	return end, nil
}

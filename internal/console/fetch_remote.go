package console

import (
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/internal/base/wake"
)

const (
	// remoteRetryInterval is the backoff before an empty fetch from tiered storage is retried.
	remoteRetryInterval = 100 * time.Millisecond
	// remoteTimeout limits the total time spent on those retries. It matters for downloads, which have no other timeout.
	remoteTimeout = 2 * time.Minute
)

var errSlowTier = errors.New(
	"timed out reading from tiered storage: the object store is slow, or the remote fetch quota is exceeded")

// fetchAcrossTiers is like fetch, but an empty response always means that there are no records. A plain fetch also
// returns an empty response while the broker is still downloading the segment from tiered storage, so fetchAcrossTiers
// retries in that case.
func (k *kafka) fetchAcrossTiers(ctx context.Context, id partitionID, offset int64, size int32,
	isolation int8) (*kmsg.FetchResponseTopicPartition, error) {
	for started := time.Now(); ; {
		p, err := k.fetch(ctx, id, offset, size, isolation)
		if err != nil || p.ErrorCode != 0 || len(p.RecordBatches) > 0 {
			return p, err
		}
		info := k.Image().Partition(id.Topic, id.Partition)
		if info == nil || len(info.Remote.From(offset)) == 0 {
			return p, nil
		}
		if time.Since(started) > remoteTimeout || !wake.Sleep(ctx, remoteRetryInterval) {
			return nil, errSlowTier
		}
	}
}

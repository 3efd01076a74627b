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
	// remoteTimeout limits the retries for calls that have no timeout of their own.
	remoteTimeout = 2 * time.Minute
)

var errSlowTier = errors.New("timed out waiting for tiered storage: the store is slow, or its fetch quota is exceeded")

// fetchAcrossTiers is like fetch, but an empty response always means that there are no records. It retries because a
// fetch from tiered storage also returns nothing while the download is in progress.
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

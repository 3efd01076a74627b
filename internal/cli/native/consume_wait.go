package native

import (
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
)

// maxProbeInterval is the longest time between two probes of the unfinished partitions with --follow.
const maxProbeInterval = 30 * time.Second

// clusterStatusHint follows the description of a partition that can't be read.
const clusterStatusHint = "With kbroker, 'kbroker cluster status' shows the cause and the remedy"

// waits is what a run knows about partitions that deliver no records. The consumer retries most errors silently, so
// they only show in the probes of skipGaps.
type waits struct {
	// announced holds, by partition, the offset of the last notice.
	announced     map[topicPartition]int64
	probedAt      time.Time
	probeInterval time.Duration
}

// probeWhileFollowing probes the unfinished partitions, with a backoff. It doesn't wait for the consumer to be idle,
// because the other partitions may keep it busy for ever.
func (r *consumeRun) probeWhileFollowing(ctx context.Context) {
	w := &r.waits
	if !r.follow || time.Since(w.probedAt) < w.probeInterval {
		return
	}
	r.skipGaps(ctx)
	w.probedAt, w.probeInterval = time.Now(), min(2*w.probeInterval, maxProbeInterval)
}

// announceWait prints why a probe has failed, once for each offset. The command continues to wait, because the broker
// may repair the log, or another replica may become the leader.
func (r *consumeRun) announceWait(p topicPartition, offset int64, err error) {
	if last, ok := r.waits.announced[p]; ok && last == offset {
		return
	}
	switch {
	case errors.Is(err, kerr.KafkaStorageError):
		r.notice("Waiting at offset %d of %s-%d: the broker can't read it (KAFKA_STORAGE_ERROR). The log is damaged, or "+
			"its storage is unavailable.", offset, p.topic, p.partition)
		r.notice("%s. If no intact copy is left, 'kbroker cluster scrub --accept-loss %s-%d' lets consumers skip the "+
			"damaged records.", clusterStatusHint, p.topic, p.partition)
	case errors.Is(err, kerr.LeaderNotAvailable):
		r.notice("Waiting at offset %d of %s-%d: the partition has no leader. %s.", offset, p.topic, p.partition,
			clusterStatusHint)
	default:
		return
	}
	r.waits.announced[p] = offset
}

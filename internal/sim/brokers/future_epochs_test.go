package brokers

import (
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/batch"
)

func TestExcuse_a_high_watermark_falls_only_across_a_batch_with_the_falsified_epoch(t *testing.T) {
	const soundEpoch = 0
	for name, c := range map[string]struct {
		epochs []int32
		broken bool
	}{
		"the falsified batch":                {epochs: []int32{futureEpoch}},
		"a sound batch":                      {epochs: []int32{soundEpoch}, broken: true},
		"a sound batch before the falsified": {epochs: []int32{soundEpoch, futureEpoch}, broken: true},
		"a sound batch after the falsified":  {epochs: []int32{futureEpoch, soundEpoch}, broken: true},
		"a batch with another future epoch":  {epochs: []int32{futureEpoch - 1}, broken: true},
	} {
		s := newScene(t)
		log, now := s.replica.log(), s.follows.n.wall()
		for _, epoch := range c.epochs {
			b := batch.NewBuilder().SetBaseOffset(log.LogEndOffset()).SetLeaderEpoch(epoch)
			b.Append(now, nil, nil)
			b.Append(now, nil, nil)
			testkit.Must(log.AppendAsFollower(now, b.Build()))
		}

		// The partition's own high watermark stays in front of these batches, so it seems to have fallen across them.
		s.replica.highWatermark = log.LogEndOffset()
		s.follows.forgetFutureEpochBelowHighWatermark(s.tp)
		s.expectBroken("a fall across "+name, "High watermark", c.broken, func() { s.follows.checkReplica(s.replica) })
	}
}

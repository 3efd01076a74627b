package replica

import (
	"testing"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/testutil/expect"
)

func TestLeader_with_followers_commits_nothing_before_its_broker_has_registered(t *testing.T) {
	registered := false
	l := &leader{self: 1, registered: func() bool { return registered }}
	eligible := func(int32, int64) bool { return true }

	l.lead(0, &metadata.PartitionInfo{Replicas: []int32{1, 2}, ISR: []int32{1}, Leader: 1}, 1, 120, 120, 90, eligible)
	expect.Equal(t, "high watermark before the registration", l.highWatermark, 90)

	registered = true
	l.tick(1, eligible)
	expect.Equal(t, "high watermark after the registration", l.highWatermark, 120)
}

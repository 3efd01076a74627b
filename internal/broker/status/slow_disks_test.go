package status

import (
	"strings"
	"testing"

	"github.com/kbroker/kbroker/cluster/gossip"
	"github.com/kbroker/kbroker/internal/testutil/expect"
)

func TestClusterStatus_warns_of_slow_disks_and_stays_healthy(t *testing.T) {
	for want, members := range map[string][]gossip.Member{
		"":                               {{NodeID: 2, Formed: true}},
		"a disk is too slow on broker 3": {{NodeID: 2, Formed: true}, {NodeID: 3, Formed: true, DiskTooSlow: true}},
		"a disk is too slow on brokers 2, 3": {{NodeID: 3, Formed: true, DiskTooSlow: true},
			{NodeID: 2, Formed: true, DiskTooSlow: true}},
	} {
		builder := statusOf(t, testImage(t, nil), goodQuorum())
		builder.deletedEarly = map[int32]int64{}
		builder.setMembers(members)
		s := builder.status()

		got, _, _ := strings.Cut(strings.Join(s.Warnings, ";"), ":")
		expect.Equal(t, "warning", got, want)
		expect.Equal(t, "healthy", s.Healthy, true)
	}
}

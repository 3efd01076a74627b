package replica

import (
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
)

func TestPartition_reports_its_followers_lag_only_as_leader(t *testing.T) {
	p := &Partition{leads: true,
		leader: leader{end: 10, members: []member{{id: 2, end: 10, inISR: true}, {id: 3, end: 4},
			{id: 4, end: -1, inISR: true}, {id: 5, end: 12}}}}
	want := []FollowerLag{{2, 0, true}, {3, 6, false}, {4, -1, true}, {5, 0, false}}
	expect.Equal(t, "follower lags on the leader", p.FollowerLags(), want)

	p.leads = false
	expect.Equal(t, "follower lags on a follower", p.FollowerLags(), nil)
}

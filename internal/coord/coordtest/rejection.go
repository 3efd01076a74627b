package coordtest

import (
	"context"
	"testing"

	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/twmb/franz-go/pkg/kerr"
)

// CheckRejection checks that a request gets its fatal error only from a confirmed coordinator. send sends the request
// to the shard of log, which must reject it with want without writing anything.
func CheckRejection(t *testing.T, log *Log, want *kerr.Error, send func(done func(code int16))) {
	t.Helper()
	log.DelayMetadata()
	for _, c := range []struct {
		name                   string
		metadataErr, leaderErr error
		want                   *kerr.Error
	}{
		{"is still the coordinator", nil, nil, want},
		{"can't get the latest metadata", context.DeadlineExceeded, nil, kerr.NotCoordinator},
		{"has been replaced", nil, replica.ErrNotLeader, kerr.NotCoordinator},
	} {
		var codes []int16
		send(func(code int16) { codes = append(codes, code) })
		expect.RequireEqual(t, "responses before the latest metadata has arrived", codes, nil)

		log.EndEpoch(c.leaderErr)
		log.DeliverMetadata(c.metadataErr)
		expect.Equal(t, "responses of a broker that "+c.name, codes, []int16{c.want.Code})
		log.EndEpoch(nil)
	}
}

package handlers

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kbroker/kbroker/cluster/quorum"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/storage"
)

// Clients act on the error code: a fenced producer stops, and a client that reached the wrong broker refreshes its
// metadata. Each error from the lower layers therefore needs its own code, even if it is wrapped.
func TestErrors_TXN_23_PROD_27_errors_of_lower_layers_have_their_own_codes(t *testing.T) {
	h := &Handlers{}
	for _, c := range []struct {
		err  error
		want *kerr.Error
	}{
		{storage.ErrCoordinatorFenced, kerr.TransactionCoordinatorFenced},
		{replica.ErrStaleBrokerEpoch, kerr.StaleBrokerEpoch},
		{replica.ErrNotLeader, kerr.NotLeaderForPartition},
		{replica.ErrShuttingDown, kerr.NotLeaderForPartition},
		{quorum.ErrControllerMoved, kerr.RequestTimedOut},
		{quorum.ErrNoController, kerr.RequestTimedOut},
	} {
		expect.ErrorCode(t, fmt.Sprintf("the wrapped error %q", c.err), h.code(fmt.Errorf("partition 3: %w", c.err)), c.want)
	}
	expect.ErrorCode(t, "no error", h.code(nil), nil)
}

package txncoord

import (
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/storage"
	"github.com/twmb/franz-go/pkg/kerr"
)

func TestOffsetRules_TXN_15_16_first_offset_commit_of_a_transaction_is_verified(t *testing.T) {
	for _, c := range []struct {
		rules                 OffsetRules
		ongoing               bool
		verified, ask, adding bool
	}{
		{rules: OffsetRules{Version: 4}},
		{rules: OffsetRules{Version: 4, Verify: true}, verified: true, ask: true},
		{rules: OffsetRules{Version: 4, Verify: true}, ongoing: true, verified: true},
		{rules: OffsetRules{Version: 5}, verified: true, ask: true, adding: true},
		{rules: OffsetRules{Version: 5}, ongoing: true, verified: true, adding: true},
	} {
		v := c.rules.Verification()
		ask := v.Decide(storage.TxnPoint{}, c.ongoing)
		verified := v.Point()
		if (verified != nil) != c.verified || ask != c.ask || c.rules.Adds() != c.adding {
			t.Errorf("%+v: %v, ask %v, adds %v", c, verified, ask, c.rules.Adds())
		}
		// Offsets have no sequence numbers, so the append must not ask for the first one.
		if verified != nil && verified.FromZero {
			t.Errorf("the verification of %+v: got %+v, want no FromZero", c, *verified)
		}
	}
}

func TestOffsetRules_TXN_07_16_maps_coordinator_errors(t *testing.T) {
	for _, c := range []struct{ said, v3, v4 *kerr.Error }{
		{kerr.ProducerFenced, kerr.InvalidProducerEpoch, kerr.InvalidProducerEpoch},
		{kerr.InvalidProducerEpoch, kerr.InvalidProducerEpoch, kerr.InvalidProducerEpoch},
		{kerr.TransactionAbortable, kerr.InvalidTxnState, kerr.TransactionAbortable},
		{kerr.ConcurrentTransactions, kerr.CoordinatorLoadInProgress, kerr.CoordinatorLoadInProgress},
		{kerr.CoordinatorLoadInProgress, kerr.CoordinatorLoadInProgress, kerr.CoordinatorLoadInProgress},
		{kerr.CoordinatorNotAvailable, kerr.CoordinatorLoadInProgress, kerr.CoordinatorLoadInProgress},
		{kerr.NotCoordinator, kerr.CoordinatorLoadInProgress, kerr.CoordinatorLoadInProgress},
		{kerr.InvalidProducerIDMapping, kerr.InvalidProducerIDMapping, kerr.InvalidProducerIDMapping},
	} {
		v3, v4 := OffsetRules{Version: 3}.ErrorCode(c.said.Code), OffsetRules{Version: 4}.ErrorCode(c.said.Code)
		if v3 != c.v3.Code || v4 != c.v4.Code {
			t.Errorf("error codes for %v in v3 and v4: got %d and %d, want %d and %d", c.said, v3, v4, c.v3.Code, c.v4.Code)
		}
	}
	expect.ErrorCode(t, "the code for a coordinator's success", OffsetRules{}.ErrorCode(0), nil)
}

package txncoord

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/storage"
	"github.com/twmb/franz-go/pkg/kerr"
)

func TestProduceRules_apply_unless_disabled(t *testing.T) {
	for _, c := range []struct {
		rules ProduceRules
		want  bool
	}{{ProduceRules{}, false}, {ProduceRules{Verify: true}, true}, {ProduceRules{V2: true}, true}} {
		expect.Equal(t, fmt.Sprintf("%+v is enabled", c.rules), c.rules.Enabled(), c.want)
	}
}

func TestProduceRules_TXN_15_16_first_record_of_a_transaction_is_verified(t *testing.T) {
	for _, v2 := range []bool{false, true} {
		for _, ongoing := range []bool{false, true} {
			v := ProduceRules{V2: v2, Verify: true}.Verification()
			ask := v.Decide(storage.TxnPoint{}, ongoing)
			if ask == ongoing || v.Point().FromZero != v2 {
				t.Errorf("v2 %v, ongoing %v: ask %v, %+v", v2, ongoing, ask, v.Point())
			}
		}
	}
}

func TestProduceRules_can_allow_any_first_sequence(t *testing.T) {
	v := ProduceRules{V2: true, AnyFirstSequence: true}.Verification()
	if !v.Decide(storage.TxnPoint{}, false) || v.Point().FromZero {
		t.Errorf("the batch must be verified, but needn't start at sequence 0: %+v", v.Point())
	}
}

func TestProduceRules_TXN_16_17_map_coordinator_errors(t *testing.T) {
	for _, c := range []struct {
		said, old, newer *kerr.Error
		message          string // part of the error message for older clients
	}{
		{kerr.ProducerFenced, kerr.InvalidProducerEpoch, kerr.InvalidProducerEpoch, ""},
		{kerr.InvalidProducerEpoch, kerr.InvalidProducerEpoch, kerr.InvalidProducerEpoch, ""},
		{kerr.TransactionAbortable, kerr.InvalidTxnState, kerr.TransactionAbortable, "not added to the transaction"},
		{kerr.ConcurrentTransactions, kerr.NotEnoughReplicas, kerr.NotEnoughReplicas, "Unable to verify"},
		{kerr.CoordinatorLoadInProgress, kerr.NotEnoughReplicas, kerr.NotEnoughReplicas, "Unable to verify"},
		{kerr.CoordinatorNotAvailable, kerr.NotEnoughReplicas, kerr.NotEnoughReplicas, "Unable to verify"},
		{kerr.NotCoordinator, kerr.NotEnoughReplicas, kerr.NotEnoughReplicas, "Unable to verify"},
		{kerr.InvalidProducerIDMapping, kerr.InvalidProducerIDMapping, kerr.InvalidProducerIDMapping, ""},
	} {
		message, err := ProduceRules{}.BatchError(c.said.Code)
		if !errors.Is(err, c.old) || !strings.Contains(message, c.message) || (message == "") != (c.message == "") {
			t.Errorf("%v for older clients: %v, %q", c.said, err, message)
		}
		_, err = (ProduceRules{SupportsAbortable: true}).BatchError(c.said.Code)
		expect.ErrorIs(t, fmt.Sprint(c.said, " for newer clients"), err, c.newer)
	}
	if message, err := (ProduceRules{}).BatchError(0); err != nil || message != "" {
		t.Errorf("no error: %v, %q", err, message)
	}
}

package handlers

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestInitProducerID_IDEM_01_02_every_version_gives_a_fresh_id(t *testing.T) {
	bubble(t, func(t *testing.T, b *dataBroker) {
		seen := map[int64]bool{}
		for v := int16(0); v <= 5; v++ {
			for range 300 { // more than one block of IDs in total
				resp := do[*kmsg.InitProducerIDResponse](b.client, v, kmsg.NewPtrInitProducerIDRequest())
				if resp.ErrorCode != 0 || resp.ProducerEpoch != 0 || resp.ProducerID < 0 || seen[resp.ProducerID] ||
					resp.ThrottleMillis != 0 {
					t.Fatalf("v%d: %+v, given out before: %v", v, resp, seen[resp.ProducerID])
				}
				seen[resp.ProducerID] = true
			}
		}
		// A producer that sends its previous ID still gets a new one, because without transactions there is nothing to fence.
		for v := int16(3); v <= 5; v++ {
			req := kmsg.NewPtrInitProducerIDRequest()
			req.ProducerID, req.ProducerEpoch = 0, 3
			if resp := do[*kmsg.InitProducerIDResponse](b.client, v, req); resp.ErrorCode != 0 || resp.ProducerEpoch != 0 ||
				seen[resp.ProducerID] {
				t.Errorf("v%d: %+v", v, resp)
			} else {
				seen[resp.ProducerID] = true
			}
		}
	})
}

func TestInitProducerID_TXN_38_rejected_requests(t *testing.T) {
	bubble(t, func(t *testing.T, b *dataBroker) {
		id, empty := "tx", ""
		for _, c := range []struct {
			name     string
			id       *string
			timeout  int32
			producer int64
			epoch    int16
			since    int16
			code     *kerr.Error
		}{
			{"an empty transactional id", &empty, 1000, -1, -1, 0, kerr.InvalidRequest},
			{"a producer id without an epoch", nil, 1000, 5, -1, 3, kerr.InvalidRequest},
			{"an epoch without a producer id", nil, 1000, -1, 5, 3, kerr.InvalidRequest},
			{"no timeout", &id, 0, -1, -1, 0, kerr.InvalidTransactionTimeout},
			{"a negative timeout", &id, -1, -1, -1, 0, kerr.InvalidTransactionTimeout},
			{"more than transaction.max.timeout.ms", &id, 5001, -1, -1, 0, kerr.InvalidTransactionTimeout},
			{"transactional, where the coordinator is another broker", &id, 5000, -1, -1, 0, kerr.NotCoordinator},
		} {
			for v := c.since; v <= 5; v++ {
				req := kmsg.NewPtrInitProducerIDRequest()
				req.TransactionalID, req.TransactionTimeoutMillis, req.ProducerID, req.ProducerEpoch = c.id, c.timeout, c.producer,
					c.epoch
				resp := do[*kmsg.InitProducerIDResponse](b.client, v, req)
				wantCode(t, fmt.Sprintf("%s, v%d", c.name, v), resp.ErrorCode, c.code.Code)
				if resp.ProducerID != -1 || resp.ProducerEpoch != -1 {
					t.Errorf("%s, v%d: %+v", c.name, v, resp)
				}
			}
		}
	}, "transaction.max.timeout.ms", "5000")
}

// noIDs simulates a cluster without a controller.
type noIDs struct{ err error }

func (n noIDs) NextProducerID(context.Context) (int64, error) { return 0, n.err }

func TestInitProducerID_IDEM_01_without_a_controller_the_client_gets_a_retriable_error(t *testing.T) {
	bubble(t, func(t *testing.T, b *dataBroker) {
		b.h.ProducerIDs = noIDs{errors.Join(errors.New("no block"), context.DeadlineExceeded)}
		resp := do[*kmsg.InitProducerIDResponse](b.client, 4, kmsg.NewPtrInitProducerIDRequest())
		wantCode(t, "no id", resp.ErrorCode, kerr.RequestTimedOut.Code)
		if resp.ProducerID != -1 || resp.ProducerEpoch != -1 {
			t.Errorf("%+v", resp)
		}
	})
}

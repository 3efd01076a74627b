package handlers

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/internal/testutil/expect"
)

func TestInitProducerID_IDEM_01_02_every_version_gives_a_fresh_id(t *testing.T) {
	bubble(t, func(t *testing.T, b *dataBroker) {
		seen := map[int64]bool{}
		wantFreshID := func(what string, resp *kmsg.InitProducerIDResponse) {
			t.Helper()
			if !expect.ErrorCode(t, what, resp.ErrorCode, nil) {
				t.FailNow()
			}
			expect.RequireEqual(t, what+": producer epoch", resp.ProducerEpoch, 0)
			expect.RequireEqual(t, what+": throttle time", resp.ThrottleMillis, 0)
			if resp.ProducerID < 0 || seen[resp.ProducerID] {
				t.Fatalf("%s: producer ID: got %d, want a valid one that wasn't returned before", what, resp.ProducerID)
			}
			seen[resp.ProducerID] = true
		}

		for v := int16(0); v <= 5; v++ {
			for range 300 { // more than one block of IDs in total
				resp := do[*kmsg.InitProducerIDResponse](b.client, v, kmsg.NewPtrInitProducerIDRequest())
				wantFreshID(fmt.Sprintf("InitProducerId v%d", v), resp)
			}
		}

		// A producer that sends its previous ID still gets a new one, because without transactions there is nothing to fence.
		for v := int16(3); v <= 5; v++ {
			req := kmsg.NewPtrInitProducerIDRequest()
			req.ProducerID, req.ProducerEpoch = 0, 3
			wantFreshID(fmt.Sprintf("InitProducerId v%d with a previous ID", v),
				do[*kmsg.InitProducerIDResponse](b.client, v, req))
		}
	})
}

func TestInitProducerID_TXN_38_invalid_requests_are_rejected_without_a_producer_ID(t *testing.T) {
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
				req.TransactionalID, req.TransactionTimeoutMillis = c.id, c.timeout
				req.ProducerID, req.ProducerEpoch = c.producer, c.epoch
				resp := do[*kmsg.InitProducerIDResponse](b.client, v, req)

				what := fmt.Sprintf("InitProducerId v%d, %s", v, c.name)
				expect.ErrorCode(t, what, resp.ErrorCode, c.code)
				expect.Equal(t, what+": producer ID", resp.ProducerID, -1)
				expect.Equal(t, what+": producer epoch", resp.ProducerEpoch, -1)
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
		expect.ErrorCode(t, "InitProducerId without a controller", resp.ErrorCode, kerr.RequestTimedOut)
		expect.Equal(t, "producer ID", resp.ProducerID, -1)
		expect.Equal(t, "producer epoch", resp.ProducerEpoch, -1)
	})
}

package handlers

import (
	"context"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kbroker/kbroker/internal/testutil/expect"
)

// A client can learn of a new topic from another broker before this broker does.
func TestProduce_IDEM_07_waits_for_the_metadata_of_an_unknown_partition(t *testing.T) {
	bubble(t, func(t *testing.T, b *dataBroker) {
		other := *b
		other.client = b.dial()
		b.h.CatchUp = func(context.Context) error {
			if b.node.Image().Topic("new") == nil {
				other.create("new", 1)
			}
			return nil
		}
		expect.ErrorCode(t, "Produce to a topic that the catch-up finds",
			b.client.produced(9, "new", values([]byte("v"))).ErrorCode, nil)
		expect.ErrorCode(t, "Produce to a topic that doesn't exist",
			b.client.produced(9, "none", values([]byte("v"))).ErrorCode, kerr.UnknownTopicOrPartition)
	})
}

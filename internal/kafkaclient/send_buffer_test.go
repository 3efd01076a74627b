package kafkaclient_test

import (
	"context"
	"net"
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/internal/kafkaclient"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestSender_gives_up_if_the_buffer_stays_full(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client := testkit.Client(t, kgo.MaxBufferedRecords(1),
			kgo.Dialer(func(ctx context.Context, _, _ string) (net.Conn, error) {
				<-ctx.Done() // the broker never responds
				return nil, ctx.Err()
			}))
		var notices testkit.Output
		sender := kafkaclient.NewSender(t.Context(), client, &notices)
		defer sender.Close()
		for range 2 {
			sender.Produce(&kgo.Record{Topic: "orders"}, nil)
		}
		expect.ErrorContains(t, "Flush", sender.Flush(), "it has accepted nothing for 2m0s")
		expect.Equal(t, "notices", notices.String(), "waiting for the broker to acknowledge 2 records\n")
	})
}

package kafkaclient_test

import (
	"context"
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/internal/kafkaclient"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/kbrokertest"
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

func TestSender_reports_how_many_records_are_left(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client := testkit.Client(t, kgo.Dialer(func(ctx context.Context, _, _ string) (net.Conn, error) {
			<-ctx.Done() // the broker never responds
			return nil, ctx.Err()
		}))
		sender := kafkaclient.NewSender(t.Context(), client, io.Discard)
		defer sender.Close()
		sender.Produce(&kgo.Record{Topic: "orders", Context: t.Context()}, nil)
		expect.ErrorContains(t, "Flush", sender.Flush(), "has not acknowledged 1 records: it has accepted nothing for 2m0s")
		expect.Equal(t, "has given up", sender.HasGivenUp(), true)
	})
}

func TestSender_waits_while_acknowledgements_arrive(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := kbrokertest.Start(t, kbrokertest.NoPort(), kbrokertest.Topic("orders", 1))
		b.Fail(t, kbrokertest.Fault{API: "Produce", Delay: 9 * time.Second, Times: kbrokertest.Always})
		client := testkit.ClientOf(t, b.Addr(), kgo.Dialer(b.Dial), kgo.ProducerBatchMaxBytes(1000),
			kgo.DisableIdempotentWrite()) // one record at a time
		sender := kafkaclient.NewSender(t.Context(), client, io.Discard)
		defer sender.Close()

		start, acknowledged := time.Now(), 0
		for range 40 {
			sender.Produce(&kgo.Record{Topic: "orders", Value: make([]byte, 600)}, func(_ *kgo.Record, err error) {
				if err == nil {
					acknowledged++
				}
			})
		}
		expect.RequireNoError(t, "Flush", sender.Flush())
		expect.Equal(t, "acknowledged records", acknowledged, 40)
		expect.Equal(t, "it took longer than the timeout", time.Since(start) > kafkaclient.DeliveryTimeout, true)
	})
}

func TestSender_waits_for_a_longer_timeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client := testkit.Client(t, kgo.Dialer(func(ctx context.Context, _, _ string) (net.Conn, error) {
			<-ctx.Done() // the broker never responds
			return nil, ctx.Err()
		}))
		sender := kafkaclient.NewSenderWithTimeout(t.Context(), client, io.Discard, 10*time.Minute)
		defer sender.Close()

		start := time.Now()
		sender.Produce(&kgo.Record{Topic: "orders"}, nil)

		expect.ErrorContains(t, "Flush", sender.Flush(), "it has accepted nothing for 10m0s")
		expect.Equal(t, "the wait", time.Since(start).Truncate(time.Minute), 10*time.Minute)
		expect.Equal(t, "has given up", sender.HasGivenUp(), true)
	})
}

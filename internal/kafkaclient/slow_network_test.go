package kafkaclient_test

import (
	"crypto/tls"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/compat-tests/netproxy"
	"github.com/kbroker/kbroker/internal/kafkaclient"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/kbrokertest"
)

// On a busy machine the fetch may time out, which only costs a retry.
func TestNew_receives_a_response_that_takes_longer_than_its_timeout(t *testing.T) {
	for _, protocol := range []string{"PLAINTEXT", "SSL"} {
		t.Run(protocol, func(t *testing.T) {
			t.Parallel()
			b := kbrokertest.Start(t, kbrokertest.Topic("orders", 1), kbrokertest.SecurityProtocol(protocol))
			b.Produce(t, "orders", kbrokertest.NewRecord{Value: make([]byte, 800_000)})
			network := netproxy.New()
			defer network.Close()
			front, err := network.Front("127.0.0.1:0", "broker", b.Addr(), "user")
			testkit.Check(t, err)
			network.Set("broker", "user", netproxy.Rule{BytesPerSecond: 400_000})

			settings := kafkaclient.Settings{Brokers: []string{front.Addr()}}
			if protocol == "SSL" {
				settings.TLS = func(string) *tls.Config { return b.TLSConfig() }
			}
			ctx := testkit.Within(t, time.Minute)
			client, err := kafkaclient.New(ctx, settings, kgo.RequestTimeoutOverhead(time.Second),
				kgo.FetchMaxWait(100*time.Millisecond))
			testkit.Check(t, err)
			defer client.Close()
			client.AddConsumeTopics("orders") // only now do all connections go to the bootstrap address
			expect.Equal(t, "records", client.PollFetches(ctx).NumRecords(), 1)
		})
	}
}

package follow

import (
	"context"
	"net"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

	"github.com/kbroker/kbroker/compat-tests/netproxy"
	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// behindProxy returns an address at which a broker is reached with a round-trip time.
func behindProxy(t testing.TB, backend string, roundTrip time.Duration) string {
	network := netproxy.New()
	t.Cleanup(func() { _ = network.Close() })
	network.SetBoth("here", "source", netproxy.Rule{Delay: roundTrip / 2})
	return testkit.Must(network.Front("127.0.0.1:0", "source", backend, "here")).Addr()
}

// BenchmarkForward compares writes through a link with --forward with direct writes: 16 producers, each of which writes
// to all 24 partitions and waits for the acknowledgement of a source that is 10 ms away. One operation is one such
// round of every producer, both ways.
func BenchmarkForward(b *testing.B) {
	const producers, partitions, roundsPerTurn = 16, 24, 20
	source := behindProxy(b, proc.Start(b, "--topic", "load:24").Addr, 10*time.Millisecond)
	here := proc.Start(b)
	if out, err := here.Command(b, "follow", "start", "prod", "--from", source, "--forward",
		"--http", here.HTTP); err != nil {
		b.Fatalf("follow start: %v\n%s", err, out)
	}
	// connect returns a function that times some rounds of all producers.
	connect := func(addr string) func(rounds int) time.Duration {
		var clients []*kgo.Client
		for range producers {
			clients = append(clients, testkit.ClientOf(b, addr, kgo.RecordPartitioner(kgo.ManualPartitioner()),
				kgo.ProducerLinger(0), kgo.Dialer(func(ctx context.Context, network, _ string) (net.Conn, error) {
					return new(net.Dialer).DialContext(ctx, network, addr)
				})))
		}
		return func(rounds int) time.Duration {
			began := time.Now()
			var running errgroup.Group
			for _, cl := range clients {
				running.Go(func() (err error) {
					for i := 0; i < rounds && err == nil; i++ {
						records := make([]*kgo.Record, partitions)
						for n := range records {
							records[n] = &kgo.Record{Topic: "load", Partition: int32(n), Value: make([]byte, 100)}
						}
						err = cl.ProduceSync(b.Context(), records...).FirstErr()
					}
					return err
				})
			}
			testkit.Check(b, running.Wait())
			return time.Since(began)
		}
	}
	direct, forwarded := connect(source), connect(here.Addr)
	direct(roundsPerTurn)
	forwarded(roundsPerTurn)
	b.ResetTimer()
	var directTime, forwardedTime time.Duration
	for done := 0; done < b.N; done += roundsPerTurn { // in turns, so that both see the same load on the machine
		directTime += direct(min(roundsPerTurn, b.N-done))
		forwardedTime += forwarded(min(roundsPerTurn, b.N-done))
	}
	b.ReportMetric(directTime.Seconds()*1000/float64(b.N), "direct-ms/op")
	b.ReportMetric(forwardedTime.Seconds()*1000/float64(b.N), "forwarded-ms/op")
	b.ReportMetric(forwardedTime.Seconds()/directTime.Seconds(), "forwarded/direct")
}

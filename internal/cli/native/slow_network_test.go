package native_test

import (
	"crypto/rand"
	"fmt"
	"io"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/kbroker/kbroker/compat-tests/netproxy"
	"github.com/kbroker/kbroker/internal/cli/kafka"
	"github.com/kbroker/kbroker/internal/kafkaclient"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/kbrokertest"
)

// hangTimeout ends a command that would otherwise wait forever.
const hangTimeout = 5 * time.Minute

// behindLink returns a shell whose commands reach a broker through a link, and a function that changes the link.
func behindLink(t *testing.T, b *kbrokertest.Broker, rule netproxy.Rule) (shell, func(netproxy.Rule)) {
	t.Helper()
	network := netproxy.New()
	t.Cleanup(func() { _ = network.Close() })
	front := editingProxy(t, b.Addr(), func(behind string) string {
		return testkit.Must(network.Front("127.0.0.1:0", "broker", behind, "user")).Addr()
	}, func([]byte) {})
	set := func(r netproxy.Rule) { network.SetBoth("user", "broker", r) }
	set(rule)
	return shell{t, front}, set
}

// withRandomRecords starts a broker whose topic orders has count incompressible records of 1 kB.
func withRandomRecords(t *testing.T, count int) *kbrokertest.Broker {
	t.Helper()
	b := kbrokertest.Start(t, kbrokertest.Topic("orders", 24))
	shell{t, b.Addr()}.want(randomPairs(count), "produce orders --key-separator =")
	return b
}

func randomPairs(count int) string {
	var lines strings.Builder
	random := make([]byte, 500)
	for i := range count {
		_, _ = rand.Read(random) // it never fails
		fmt.Fprintf(&lines, "%d=%x\n", i, random)
	}
	return lines.String()
}

// inputThatCuts returns an endless input that cuts a link once the command has connected.
func inputThatCuts(set func(netproxy.Rule)) io.Reader {
	endless := repeat(strings.Repeat("x", 1000)+"\n", 1<<60)
	return &pausingInput{endless, func() { set(netproxy.Rule{Mode: netproxy.Silent}) }}
}

// The cases use the real timeouts, so they all wait at the same time, whatever the limit for parallel tests is.
func TestCommands_finish_on_a_slow_link_and_stop_on_a_dead_one(t *testing.T) {
	if testing.Short() {
		t.Skip("it takes more than two minutes")
	}
	t.Parallel()
	const count, tenMegabits = 52_000, 1_250_000
	source, input := withRandomRecords(t, count), randomPairs(count)
	var running sync.WaitGroup

	for name, produce := range map[string]producer{"produce": nativeProducer("produce"), "console": consoleProducer,
		"rpk": rpkProducer} {
		b := kbrokertest.Start(t, kbrokertest.Topic("orders", 24))
		slow, _ := behindLink(t, b, netproxy.Rule{BytesPerSecond: tenMegabits})
		running.Go(func() {
			var errOut testkit.Output
			if !produce(slow, strings.NewReader(input), &errOut) {
				t.Errorf("%s fails on a slow link: %s", name, &errOut)
			}
			out, _ := shell{t, b.Addr()}.run("", "consume", "orders")
			expect.Equal(t, name+": records stored through a slow link", strings.Count(out, "\n"), count)
		})

		dying, set := behindLink(t, kbrokertest.Start(t, kbrokertest.Topic("orders", 24)), netproxy.Rule{})
		running.Go(func() {
			var errOut testkit.Output
			if produce(dying, inputThatCuts(set), &errOut) || !strings.Contains(errOut.String(), "accepted nothing for 2m") {
				t.Errorf("%s on a dead link: got %q, want a failure after two minutes", name, &errOut)
			}
		})
	}

	for tool, options := range map[string]string{"kafka-console-producer": "",
		"kafka-producer-perf-test": "--num-records 1 --record-size 10"} {
		b := kbrokertest.Start(t, kbrokertest.Topic("orders", 1))
		requests := b.Fail(t, kbrokertest.Fault{API: "Produce", Delay: 5 * time.Second})
		interrupted, set := behindLink(t, b, netproxy.Rule{})
		running.Go(func() {
			var errOut testkit.Output
			args := strings.Fields(options + " --topic orders --command-property delivery.timeout.ms=600000 " +
				"--bootstrap-server " + interrupted.broker)
			if kafka.Call(t.Context(), tool, args, kafka.IO{In: strings.NewReader("a\n"), Out: io.Discard, Err: &errOut}) != 0 {
				t.Errorf("%s gives up before its delivery.timeout.ms: %s", tool, &errOut)
			}
		})
		requests.Wait(t, 1)
		set(netproxy.Rule{Mode: netproxy.Silent})
		time.AfterFunc(kafkaclient.DeliveryTimeout+5*time.Second, func() { set(netproxy.Rule{}) })
	}

	for name, consume := range consumers(count) {
		slow, _ := behindLink(t, source, netproxy.Rule{BytesPerSecond: tenMegabits})
		running.Go(func() {
			out, failure := consume(testkit.Within(t, hangTimeout), slow)
			expect.Equal(t, name+": failure on a slow link", failure, "")
			expect.Equal(t, name+": records read through a slow link", strings.Count(out, "\n"), count)
		})
	}

	slow, _ := behindLink(t, source, netproxy.Rule{BytesPerSecond: 300_000}) // one response of 20 MB takes over a minute
	running.Go(func() {
		_, err := slow.run("", "consume", "orders", "--count", "1")
		expect.ErrorIs(t, "consume with the default timeout", err, nil)
		_, err = slow.run("", "consume", "orders", "--count", "1", "--timeout", "2s")
		expect.ErrorContains(t, "consume with an explicit timeout", err, "no record arrived for 2s")
	})

	for name, want := range map[string]string{"consume": "no record arrived for 1m", "rpk": "no broker has responded"} {
		b := withRandomRecords(t, 5000)
		fetches := b.Fail(t, kbrokertest.Fault{API: "Fetch", Observe: true, Times: kbrokertest.Always})
		dying, set := behindLink(t, b, netproxy.Rule{BytesPerSecond: 50_000})
		running.Go(func() {
			if _, failure := consumers(0)[name](t.Context(), dying); !strings.Contains(failure, want) {
				t.Errorf("%s on a dead link: got %q, want %q", name, failure, want)
			}
		})
		fetches.Wait(t, 1)
		set(netproxy.Rule{Mode: netproxy.Silent})
	}
	running.Wait()
}

package native_test

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"net/netip"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/internal/cli/kafka"
	"github.com/kbroker/kbroker/internal/cli/rpk"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/kbrokertest"
	"github.com/kbroker/kbroker/storage/batch"
)

// consumer runs a command that prints the values in the topic orders. failure is empty if that succeeded.
type consumer func(ctx context.Context, s shell) (out, failure string)

// consumers returns a consumer of each family. count is for the one that can't stop at the end offsets.
func consumers(count int) map[string]consumer {
	failureOf := func(code int, errOut *testkit.Output) string {
		if code == 0 {
			return ""
		}
		return fmt.Sprintf("exit code %d: %s", code, errOut)
	}
	return map[string]consumer{
		"consume": func(ctx context.Context, s shell) (string, string) {
			out, err := s.executeWith(ctx, io.Discard, "", "consume", "orders", "-b", s.broker)
			if err != nil {
				return out, err.Error()
			}
			return out, ""
		},
		"console": func(ctx context.Context, s shell) (string, string) {
			var out, errOut testkit.Output
			line := fmt.Sprintf("--topic orders --from-beginning --max-messages %d --bootstrap-server %s", count, s.broker)
			code := kafka.Call(ctx, "kafka-console-consumer", strings.Fields(line), kafka.IO{Out: &out, Err: &errOut})
			return out.String(), failureOf(code, &errOut)
		},
		"rpk": func(ctx context.Context, s shell) (string, string) {
			var out, errOut testkit.Output
			args := strings.Fields(`topic consume orders --offset :end --format %v\n --brokers ` + s.broker)
			code := rpk.Call(ctx, args, strings.NewReader(""), &out, &errOut)
			return out.String(), failureOf(code, &errOut)
		},
	}
}

// editingProxy returns an address at which a broker's responses pass through edit. inFront returns the address of
// another proxy in front of the given one, or that itself. The responses advertise it, so that no connection avoids it.
func editingProxy(t *testing.T, broker string, inFront func(string) string, edit func(response []byte)) string {
	t.Helper()
	listener, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	testkit.Check(t, err)
	t.Cleanup(func() { _ = listener.Close() })
	front := inFront(listener.Addr().String())
	encode := func(address string) []byte {
		a := netip.MustParseAddrPort(address)
		return binary.BigEndian.AppendUint32([]byte(a.Addr().String()), uint32(a.Port()))
	}
	direct, proxied := encode(broker), encode(front)

	forward := func(client net.Conn) {
		defer client.Close()
		server, err := new(net.Dialer).DialContext(t.Context(), "tcp", broker)
		if err != nil {
			return
		}
		go func() {
			_, _ = io.Copy(server, client)
			_ = server.Close()
		}()
		for size := make([]byte, 4); ; {
			if _, err := io.ReadFull(server, size); err != nil {
				return
			}
			response := make([]byte, binary.BigEndian.Uint32(size))
			if _, err := io.ReadFull(server, response); err != nil {
				return
			}
			response = bytes.ReplaceAll(response, direct, proxied)
			edit(response)
			_, _ = (&net.Buffers{size, response}).WriteTo(client) // if the client is gone, the next read fails
		}
	}
	go func() {
		for client, err := listener.Accept(); err == nil; client, err = listener.Accept() {
			go forward(client)
		}
	}()
	return front
}

func TestConsumers_stop_at_a_corrupt_batch(t *testing.T) {
	t.Parallel()
	b := kbrokertest.Start(t, kbrokertest.Topic("orders", 1))
	client := testkit.ClientOf(t, b.Addr(), kgo.ProducerBatchCompression(kgo.NoCompression()))
	for _, value := range []string{"first", "second", "third"} {
		testkit.Produce(t, client, &kgo.Record{Topic: "orders", Value: []byte(value)})
	}
	// The positions in the second batch.
	const magicAt, countAt, valueAt, size = 16, 57, 67, 74
	for damage, change := range map[string]func(second []byte){
		"none":         func([]byte) {},
		"base offset":  func(second []byte) { batch.SetBaseOffset(second, 1000) }, // the CRC doesn't cover it
		"magic":        func(second []byte) { second[magicAt] = 9 },
		"value":        func(second []byte) { second[valueAt]++ },
		"record count": func(second []byte) { second[countAt+3] = 2; batch.SetCRC(second) },
	} {
		s := shell{t, editingProxy(t, b.Addr(), func(own string) string { return own }, func(response []byte) {
			if at := bytes.Index(response, []byte("second")); at >= 0 {
				change(response[at-valueAt:][:size])
			}
		})}
		for name, consume := range consumers(3) {
			out, failure := consume(testkit.Within(t, hangTimeout), s)
			switch what := name + ", damage: " + damage; {
			case damage == "none":
				expect.Equal(t, what, out+failure, "first\nsecond\nthird\n")
			case !strings.HasPrefix(out, "first\n") || strings.Contains(out, "third"):
				t.Errorf("%s: got the records %q, want those in front of the damage", what, out)
			case !strings.Contains(failure, "corrupt batch: cannot read offset") || strings.Contains(failure, "SetOffsets"):
				t.Errorf("%s: got the failure %q, want one that names the corrupt batch", what, failure)
			}
		}
		s.prints("consume orders --count 1", "first\n")
	}
}

// A batch that is cut off, as a fetch's size limits could cause, looks corrupt to the consumers.
func TestConsumers_read_batches_above_the_fetch_size(t *testing.T) {
	t.Parallel()
	b := kbrokertest.Start(t, kbrokertest.Topic("orders", 3), kbrokertest.Set("message.max.bytes", "3000000"))
	client := testkit.ClientOf(t, b.Addr(), kgo.ProducerBatchCompression(kgo.NoCompression()),
		kgo.ProducerBatchMaxBytes(3_000_000), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	for partition := range int32(3) {
		for _, size := range []int{1, 1_100_000, 1} {
			testkit.Produce(t, client,
				&kgo.Record{Topic: "orders", Partition: partition, Value: bytes.Repeat([]byte("x"), size)})
		}
	}
	for name, consume := range consumers(9) {
		out, failure := consume(testkit.Within(t, hangTimeout), shell{t, b.Addr()})
		expect.Equal(t, name+": failure", failure, "")
		expect.Equal(t, name+": records", strings.Count(out, "\n"), 9)
	}
}

package kbrokertest_test

import (
	"errors"
	"io"
	"net"
	"os"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/kbrokertest"
)

func TestQuotas_a_throttled_producer_with_acks_0_disconnects(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		byteRate float64
		resets   bool
		want     int64
	}{
		"all its records are stored":   {byteRate: 10_000, want: 22},
		"a reset discards its records": {byteRate: 100, resets: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := kbrokertest.Start(t, kbrokertest.Topic("t", 1), kbrokertest.Set("quota.window.num", "2"))
			admin := kadm.NewClient(testkit.Must(kgo.NewClient(kgo.SeedBrokers(b.Addr()))))
			defer admin.Close()
			stored := func() int64 { return testkit.Must(admin.ListEndOffsets(t.Context(), "t"))["t"][0].Offset }
			testkit.Must(admin.AlterClientQuotas(t.Context(), []kadm.AlterClientQuotaEntry{{
				Entity: kadm.ClientQuotaEntity{{Type: "client-id"}},
				Ops:    []kadm.AlterClientQuotaOp{{Key: "producer_byte_rate", Value: c.byteRate}}}}))

			conn := testkit.Must(new(net.Dialer).DialContext(t.Context(), "tcp", b.Addr())).(*net.TCPConn)
			defer conn.Close()
			for _, size := range append([]int{30_000}, make([]int, 21)...) {
				request := testkit.ProduceRequest("t", 0, 0, record(time.Now(), size))
				request.Version = 9
				testkit.Must(conn.Write(kmsg.NewRequestFormatter(kmsg.FormatterClientID("p")).AppendRequest(nil, request, 1)))
			}
			testkit.Check(t, conn.CloseWrite())
			if c.resets {
				until(t, "the first record is stored", func() bool { return stored() > 0 })
				b.Reset(t)
			}

			testkit.Check(t, conn.SetDeadline(time.Now().Add(patience)))
			if _, err := io.ReadAll(conn); errors.Is(err, os.ErrDeadlineExceeded) {
				t.Fatal("the broker has not closed the connection")
			}
			expect.Equal(t, "stored records", stored(), c.want)
		})
	}
}

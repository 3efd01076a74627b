package wire

import (
	"bytes"
	"crypto/rand"
	"crypto/tls"
	"fmt"
	"sync/atomic"
	"testing"

	"github.com/kbroker/kbroker/internal/base/yield"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/vfs"
)

func TestReplyBody_only_a_bulk_response_yields_to_other_requests(t *testing.T) {
	const chunks = 8
	want := make([]byte, chunks*yield.EveryBytes)
	testkit.Must(rand.Read(want))
	certificate, trusted := certified("broker")
	how := &TLS{Config: func() *tls.Config { return &tls.Config{Certificates: []tls.Certificate{certificate}} }}

	for _, overTLS := range []bool{false, true} {
		requests := newParking(metadata().Key())
		server := New(Config{APIs: table(), Handle: requests.handle})
		var yields atomic.Int32
		server.giveWay = func() { yields.Add(1) }
		var c *client
		if overTLS {
			s := encrypted{running: serveOn(t, server, Encrypted(testkit.Listen(t), how)), trusted: trusted}
			c = s.dialTLS()
		} else {
			c = startServer(t, server).dial()
		}

		for _, bulk := range []bool{true, false} {
			id := c.send(4, metadata())
			const first = yield.EveryBytes - 8 // with the response's header, this fills the first write exactly
			requests.next(t).ReplyBody(Body{Chunks: []vfs.Chunk{{Bytes: want[:first]}, {Bytes: want[first:]}}, Bulk: bulk})

			what := fmt.Sprintf("TLS %t, bulk %t", overTLS, bulk)
			if got := c.want(id); !bytes.Equal(got, want) {
				t.Errorf("%s: response: got %d bytes, want %d; they differ at byte %d", what, len(got), len(want),
					firstDifference(got, want))
			}
			n := yields.Swap(0)
			if !bulk {
				expect.Equal(t, what+": yields", n, 0)
			} else if (overTLS || directIO) && n < chunks {
				t.Errorf("%s: yields: got %d, want at least %d", what, n, chunks)
			}
		}
	}
}

package wire

import (
	"bytes"
	"crypto/rand"
	"crypto/tls"
	"sync/atomic"
	"testing"

	"github.com/kbroker/kbroker/internal/base/yield"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/vfs"
)

func TestOnlyABulkResponseGivesWay(t *testing.T) {
	const pieces = 8
	want := make([]byte, pieces*yield.EveryBytes)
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
			const first = yield.EveryBytes - 8 // with the response's header, this chunk fills a piece exactly
			requests.next(t).ReplyBody(Body{Chunks: []vfs.Chunk{{Bytes: want[:first]}, {Bytes: want[first:]}}, Bulk: bulk})
			if !bytes.Equal(c.want(id), want) {
				t.Errorf("TLS %t, bulk %t: wrong response", overTLS, bulk)
			}
			if n := yields.Swap(0); !bulk && n > 0 || bulk && (overTLS || directIO) && n < pieces {
				t.Errorf("TLS %t, bulk %t: %d yields", overTLS, bulk, n)
			}
		}
	}
}

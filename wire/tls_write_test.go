package wire

import (
	"bytes"
	"crypto/rand"
	"sync/atomic"
	"testing"

	"github.com/kbroker/kbroker/internal/base/tlsconn"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/vfs"
)

// backlog is a log file that counts the reads that large writes make.
type backlog struct {
	vfs.ChunkFile
	records []byte
	server  *encrypted
	// conn is the connection of the latest request.
	conn atomic.Pointer[Conn]
	// others is the part of Server.largeWrites that the test has taken.
	others     atomic.Int32
	largeReads atomic.Int32
}

// serveBacklog responds to each request with records of this size, partly from the file and partly from memory.
func serveBacklog(t *testing.T, size int) *backlog {
	if !directIO {
		t.Skip("large writes need the state of the socket")
	}
	b := &backlog{records: make([]byte, size)}
	testkit.Must(rand.Read(b.records))
	b.server = startTLS(t, func(r *Request) {
		b.conn.Store(r.Conn)
		r.ReplyBody(Body{Chunks: []vfs.Chunk{{File: b, N: int64(size / 2)}, {Bytes: b.records[size/2:]}}})
	}, nil)
	return b
}

func (b *backlog) ReadAt(p []byte, offset int64) (int, error) {
	if b.conn.Load().srv.largeWrites.Load() > b.others.Load() {
		b.largeReads.Add(1)
	}
	return copy(p, b.records[offset:]), nil
}

func (b *backlog) wantRecords(c *client, id int32) {
	c.t.Helper()
	if got := c.want(id); !bytes.Equal(got, b.records) {
		c.t.Fatalf("response: got %d bytes, want %d; they differ at byte %d", len(got), len(b.records),
			firstDifference(got, b.records))
	}
}

func TestTLS_a_quick_peer_gets_large_writes_within_their_limit(t *testing.T) {
	b := serveBacklog(t, 5*tlsconn.BatchBytes+1001)
	c := b.server.dialTLS()
	eventually(t, "the socket's buffer has grown enough for a large write", func() bool {
		b.wantRecords(c, c.send(4, metadata()))
		return b.largeReads.Load() > 0
	})
	awaitCount(t, "large writes after the response", b.server.largeWrites.Load, 0)

	b.others.Store(maxLargeWrites)
	b.server.largeWrites.Store(maxLargeWrites)
	b.largeReads.Store(0)
	b.wantRecords(c, c.send(4, metadata()))
	expect.Equal(t, "reads for large writes beyond the limit", b.largeReads.Load(), 0)
	expect.Equal(t, "large writes", b.server.largeWrites.Load(), maxLargeWrites)
}

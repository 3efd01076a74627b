package interbroker

import (
	"encoding/binary"
	"net"
	"strconv"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// BenchmarkRequest sends one request at a time and waits for its response.
func BenchmarkRequest(b *testing.B) {
	p := &peer{answer: func(correlation int32, _ []byte) ([]byte, error) { return markersResponse(correlation, 1), nil }}
	c := client(p)
	responded := make(chan error, 1)
	r := ask()
	b.ReportAllocs()
	for b.Loop() {
		c.Request(2, r, func(_ kmsg.Response, err error) { responded <- err })
		if err := <-responded; err != nil {
			b.Fatal(err)
		}
	}
	c.Close()
	p.serving.Wait()
}

// fixedResponder is a connection to a broker that answers each request with the same bytes at once.
type fixedResponder struct {
	net.Conn
	answer []byte
	read   int
}

func (a *fixedResponder) SetWriteDeadline(time.Time) error { return nil }

func (a *fixedResponder) Write(b []byte) (int, error) {
	copy(a.answer[4:8], b[8:12]) // the correlation ID
	a.read = 0
	return len(b), nil
}

func (a *fixedResponder) Read(b []byte) (int, error) {
	n := copy(b, a.answer[a.read:])
	a.read += n
	return n, nil
}

// BenchmarkConn sends a follower's fetch and reads its response.
func BenchmarkConn(b *testing.B) {
	for _, size := range []int{1_000, 1 << 20} {
		b.Run(strconv.Itoa(size), func(b *testing.B) {
			answer := make([]byte, 4+size)
			binary.BigEndian.PutUint32(answer, uint32(size))
			c := NewConn(&fixedResponder{answer: answer}, "broker-1-fetcher", 10<<20)
			r := kmsg.NewPtrFetchRequest()
			r.Version = 18
			b.ReportAllocs()
			for b.Loop() {
				c.Add(r)
				if err := c.Flush(time.Second); err != nil {
					b.Fatal(err)
				}
				if _, err := c.Next(); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}

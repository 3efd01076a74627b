package replication

import (
	"io"
	"net"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kbroker/kbroker/internal/testutil/expect"
)

// A response may take any time as long as its bytes keep arriving.
func TestPollConn_times_out_only_while_no_bytes_arrive(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		near, far := net.Pipe()
		c := &pollConn{Conn: near, timeout: 5 * time.Second, poll: 2 * time.Second}
		go func() {
			for _, pause := range []time.Duration{6, 4, 4, 4} {
				time.Sleep(pause * time.Second)
				if _, err := far.Write([]byte{1}); err != nil {
					return
				}
			}
		}()
		_, err := io.ReadFull(c, make([]byte, 4))
		expect.RequireNoError(t, "read of a response that trickles in", err)

		began := time.Now()
		_, err = c.Read(make([]byte, 1))
		expect.ErrorIs(t, "read while no bytes arrive", err, os.ErrDeadlineExceeded)
		expect.Equal(t, "time until that read fails", time.Since(began), 5*time.Second)
		_ = far.Close()
	})
}

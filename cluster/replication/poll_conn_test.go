package replication

import (
	"errors"
	"io"
	"net"
	"os"
	"testing"
	"testing/synctest"
	"time"
)

// An answer may take as long as it likes while its bytes come.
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
		if _, err := io.ReadFull(c, make([]byte, 4)); err != nil {
			t.Fatal(err)
		}
		began := time.Now()
		_, err := c.Read(make([]byte, 1))
		if silent := time.Since(began); !errors.Is(err, os.ErrDeadlineExceeded) || silent != 5*time.Second {
			t.Errorf("%v after %v", err, silent)
		}
		_ = far.Close()
	})
}

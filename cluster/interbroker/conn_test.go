package interbroker

import (
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"slices"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
)

// Invalid answers end the connection.
func TestConn_rejects_malformed_responses(t *testing.T) {
	good := []byte{0, 0, 0, 6, 0, 0, 0, 1, 0, 42}
	for name, c := range map[string]struct {
		sent []byte
		err  error
	}{
		"a good one":         {good, nil},
		"two at once":        {append(slices.Clone(good), good...), nil},
		"too large":          {[]byte{0, 0, 4, 1}, errFrame},
		"negative":           {[]byte{0xff, 0, 0, 0}, errFrame},
		"without a header":   {[]byte{0, 0, 0, 4, 0, 0, 0, 1}, errFrame},
		"of another request": {[]byte{0, 0, 0, 6, 0, 0, 0, 2, 0, 42}, errCorrelation},
		"with tags":          {[]byte{0, 0, 0, 6, 0, 0, 0, 1, 1, 42}, errFrame},
		"torn":               {good[:8], io.ErrUnexpectedEOF},
		"torn in its size":   {good[:2], io.ErrUnexpectedEOF},
		"the end":            {nil, io.ErrUnexpectedEOF},
	} {
		near, far := net.Pipe()
		go func() {
			_, _ = far.Write(c.sent)
			_ = far.Close()
		}()
		conn := NewConn(near, "test", 1024)
		body, err := conn.Next()
		expect.ErrorIs(t, "reading the response ("+name+")", err, c.err)
		if c.err == nil {
			expect.Equal(t, "body of the response ("+name+")", body, []byte{42})
		}
		_ = near.Close()
	}
}

// The buffer grows as a large answer arrives, and is released afterwards.
func TestConn_releases_its_buffer_after_a_large_response(t *testing.T) {
	near, far := net.Pipe()
	defer func() { _ = near.Close() }()
	const size = 3 << 20
	go func() {
		for i := range int32(2) {
			frame := binary.BigEndian.AppendUint32(nil, size)
			frame = binary.BigEndian.AppendUint32(frame, uint32(i+1))
			frame = append(frame, make([]byte, size-4)...)
			if i == 1 {
				frame = []byte{0, 0, 0, 6, 0, 0, 0, 2, 0, 7}
			}
			_, _ = far.Write(frame)
		}
	}()
	conn := NewConn(near, "test", size)
	body, err := conn.Next()
	expect.RequireNoError(t, "reading the large response", err)
	expect.RequireEqual(t, "size of the large body", len(body), size-5)

	body, err = conn.Next()
	expect.RequireNoError(t, "reading the small response", err)
	expect.RequireEqual(t, "small body", body, []byte{7})
	if cap(conn.in) > maxKeptBufferBytes {
		t.Errorf("buffer after the small response: got %d bytes, want at most %d", cap(conn.in), maxKeptBufferBytes)
	}
}

func TestConn_keeps_a_large_buffer_while_large_responses_recur(t *testing.T) {
	const large, small = 1 << 20, 6
	near, far := net.Pipe()
	defer func() { _ = near.Close() }()
	sizes := []uint32{large, small, large, small, small, small}
	go func() {
		for i, size := range sizes {
			frame := binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint32(nil, size), uint32(i+1))
			_, _ = far.Write(append(frame, make([]byte, size-4)...))
		}
	}()
	conn := NewConn(near, "test", large)
	conn.KeepLargeBuffer = 2
	for i := range sizes {
		_, err := conn.Next()
		expect.RequireNoError(t, fmt.Sprint("reading response ", i), err)
		kept := cap(conn.in) > maxKeptBufferBytes
		expect.Equal(t, fmt.Sprint("whether the large buffer is kept after response ", i), kept, i < len(sizes)-1)
	}
}

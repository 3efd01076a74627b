package interbroker

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"slices"
	"testing"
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
		if c.err == nil && (err != nil || !bytes.Equal(body, []byte{42})) {
			t.Errorf("%s: %x, %v", name, body, err)
		}
		if c.err != nil && !errors.Is(err, c.err) {
			t.Errorf("%s: %v, want %v", name, err, c.err)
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
	if body, err := conn.Next(); err != nil || len(body) != size-5 {
		t.Fatal(len(body), err)
	}
	if body, err := conn.Next(); err != nil || !bytes.Equal(body, []byte{7}) {
		t.Fatal(body, err)
	}
	if cap(conn.in) > maxKeptBufferBytes {
		t.Errorf("%d bytes are kept", cap(conn.in))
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
		if _, err := conn.Next(); err != nil {
			t.Fatal(err)
		}
		if kept, want := cap(conn.in) > maxKeptBufferBytes, i < len(sizes)-1; kept != want {
			t.Errorf("after response %d the buffer has %d bytes", i, cap(conn.in))
		}
	}
}

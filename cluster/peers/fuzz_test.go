package peers

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
)

// FuzzHello checks that every input is rejected, or is a hello that encodes to the same bytes, and that nothing after
// it is read.
func FuzzHello(f *testing.F) {
	f.Add((hello{Service: raft, From: 1, To: 2, Instance: 3, Directory: [16]byte{15: 7}, ClusterID: "a cluster"}).append())
	f.Add((hello{Service: control, From: -1, To: -1, Instance: 1 << 63}).append())
	f.Add((hello{Service: probe, From: 1<<31 - 1, To: 0, Instance: 1,
		ClusterID: string(bytes.Repeat([]byte("x"), maxClusterID))}).append())
	f.Add([]byte("KBPR\x00\x02\x00\x03abc"))
	f.Add([]byte("KBPR\x00\x01\xff\xff"))
	f.Add([]byte("GET / HTTP/1.1\r\n\r\n"))
	f.Fuzz(func(t *testing.T, b []byte) {
		const behind = "what comes behind"
		r := bytes.NewReader(append(bytes.Clone(b), behind...))
		h, err := readHello(r)
		if err != nil {
			return
		}
		again := h.append()
		if !bytes.HasPrefix(append(bytes.Clone(b), behind...), again) {
			t.Errorf("%+v encoded again: got %x, want a prefix of the input %x", h, again, b)
		}
		expect.Equal(t, "unread bytes after the hello", r.Len(), len(b)+len(behind)-len(again))
	})
}

// FuzzResponse is FuzzHello for responses.
func FuzzResponse(f *testing.F) {
	f.Add((helloResponse{Status: accepted, Node: 1, Instance: 2}).append())
	f.Add((helloResponse{Status: wrongNode, Node: -1, Instance: 2, Text: "this is node 1, and not node 4"}).append())
	f.Add([]byte("KBPR\x00\x01\x00\x00"))
	f.Fuzz(func(t *testing.T, b []byte) {
		a, err := readHelloResponse(bytes.NewReader(b))
		if err != nil {
			return
		}
		again, err := readHelloResponse(bytes.NewReader(a.append()))
		expect.RequireNoError(t, fmt.Sprintf("reading %+v after encoding it again", a), err)
		if len(a.Text) > maxText {
			again.Text = a.Text // encoding truncates it
		}
		expect.Equal(t, "response after a round trip", again, a)
	})
}

// FuzzFrames checks that a stream is read as its frames or ends with an error, and that memory is allocated only for
// bytes that arrived.
func FuzzFrames(f *testing.F) {
	f.Add([]byte{0, 0, 0, 0, 0, 0, 0, 1, 7}, 10)
	f.Add([]byte{0xff, 0xff, 0xff, 0xff}, 1<<20)
	f.Add([]byte{0, 0x10, 0, 0, 1}, 1<<30)
	f.Fuzz(func(t *testing.T, b []byte, most int) {
		most = min(max(most, 0), 1<<30)
		r := bytes.NewReader(b)
		for {
			at := len(b) - r.Len()
			frame, err := readFrame(r, most)
			if err != nil {
				if !errors.Is(err, io.EOF) && !errors.Is(err, io.ErrUnexpectedEOF) && !errors.Is(err, errFrameSize) {
					t.Errorf("frame at byte %d: got the error %q, want EOF, unexpected EOF or %q", at, err, errFrameSize)
				}
				return
			}
			if len(frame) > most {
				t.Errorf("length of the frame at byte %d: got %d, want at most %d", at, len(frame), most)
			}
			if limit := max(2*len(b), chunkBytes); cap(frame) > limit {
				t.Errorf("capacity of the frame at byte %d: got %d, want at most %d", at, cap(frame), limit)
			}
			end := at + 4 + len(frame)
			expect.Equal(t, "frame", string(frame), string(b[at+4:end]))
			expect.Equal(t, "read position after the frame", len(b)-r.Len(), end)
		}
	})
}

package peers

import (
	"bytes"
	"errors"
	"io"
	"testing"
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
			t.Errorf("%+v is written as %x", h, again)
		}
		if r.Len() != len(b)+len(behind)-len(again) {
			t.Error("it was read beyond its end")
		}
	})
}

// FuzzResponse is FuzzHello for answers.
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
		if err != nil || again.Status != a.Status || again.Node != a.Node || again.Instance != a.Instance ||
			again.Directory != a.Directory || len(a.Text) <= maxText && again.Text != a.Text {
			t.Errorf("%+v became %+v, %v", a, again, err)
		}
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
					t.Error(err)
				}
				return
			}
			if len(frame) > most || cap(frame) > max(2*len(b), chunkBytes) {
				t.Errorf("a frame of %d bytes in %d", len(frame), cap(frame))
			}
			if !bytes.Equal(frame, b[at+4:at+4+len(frame)]) || len(b)-r.Len() != at+4+len(frame) {
				t.Error("another frame")
			}
		}
	})
}

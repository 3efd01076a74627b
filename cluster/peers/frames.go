package peers

import (
	"bufio"
	"encoding/binary"
	"errors"
	"io"
)

var errFrameSize = errors.New("the peer sent a frame that exceeds the size limit")

// frame is a frame to send: its length, a header for requests and responses, and the body, which isn't copied.
type frame struct {
	head [4 + requestHead]byte
	n    int // bytes used in head
	body []byte
}

// requestHead and responseHead are the header sizes of requests and responses.
const (
	requestHead  = 8 + 4
	responseHead = 8
)

func messageFrame(message []byte) frame {
	f := frame{n: 4, body: message}
	binary.BigEndian.PutUint32(f.head[:], uint32(len(message)))
	return f
}

func requestFrame(id uint64, timeoutMillis uint32, request []byte) frame {
	f := frame{n: 4 + requestHead, body: request}
	binary.BigEndian.PutUint32(f.head[:], uint32(requestHead+len(request)))
	binary.BigEndian.PutUint64(f.head[4:], id)
	binary.BigEndian.PutUint32(f.head[12:], timeoutMillis)
	return f
}

func responseFrame(id uint64, response []byte) frame {
	f := frame{n: 4 + responseHead, body: response}
	binary.BigEndian.PutUint32(f.head[:], uint32(responseHead+len(response)))
	binary.BigEndian.PutUint64(f.head[4:], id)
	return f
}

func (f *frame) size() int { return f.n + len(f.body) }

// write writes the frame; a large body bypasses the writer's buffer.
func (f *frame) write(w *bufio.Writer) error {
	if _, err := w.Write(f.head[:f.n]); err != nil {
		return err
	}
	_, err := w.Write(f.body)
	return err
}

// readFrame reads a frame of at most maxBytes into a new buffer. The buffer grows as bytes arrive, rather than being
// sized by the length prefix. It returns nil for an empty frame.
func readFrame(r io.Reader, maxBytes int) ([]byte, error) {
	var size [4]byte
	if _, err := io.ReadFull(r, size[:]); err != nil {
		return nil, err
	}
	n := int(binary.BigEndian.Uint32(size[:]))
	if n > maxBytes {
		return nil, errFrameSize
	}
	if n == 0 {
		return nil, nil
	}
	b := make([]byte, min(n, chunkBytes))
	for read := 0; ; {
		m, err := io.ReadFull(r, b[read:])
		read += m
		if err != nil {
			if errors.Is(err, io.EOF) {
				err = io.ErrUnexpectedEOF
			}
			return nil, err
		}
		if read == n {
			return b, nil
		}
		grown := make([]byte, min(n, 2*len(b)))
		copy(grown, b)
		b = grown
	}
}

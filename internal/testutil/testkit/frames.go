package testkit

import (
	"encoding/binary"
	"io"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Frame encodes a request as a length-prefixed frame, in the request's version.
func Frame(clientID string, r kmsg.Request, correlation int32) []byte {
	return kmsg.NewRequestFormatter(kmsg.FormatterClientID(clientID)).AppendRequest(nil, r, correlation)
}

// ReadResponse reads the next response on a connection into resp, which must have the request's version.
func ReadResponse(conn io.Reader, resp kmsg.Response) (correlation int32, err error) {
	var head [8]byte // the length and the correlation ID
	if _, err := io.ReadFull(conn, head[:]); err != nil {
		return 0, err
	}
	body := make([]byte, binary.BigEndian.Uint32(head[:])-4)
	if _, err := io.ReadFull(conn, body); err != nil {
		return 0, err
	}
	if resp.IsFlexible() && resp.Key() != int16(kmsg.ApiVersions) {
		body = body[1:] // skip the empty tagged fields
	}
	return int32(binary.BigEndian.Uint32(head[4:])), resp.ReadFrom(body)
}

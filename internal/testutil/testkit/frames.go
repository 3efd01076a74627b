package testkit

import (
	"encoding/binary"
	"io"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Frame returns a request as it goes over a connection, in the version that it has.
func Frame(clientID string, r kmsg.Request, correlation int32) []byte {
	return kmsg.NewRequestFormatter(kmsg.FormatterClientID(clientID)).AppendRequest(nil, r, correlation)
}

// ReadAnswer reads the next answer on a connection into resp, which has the request's version.
func ReadAnswer(conn io.Reader, resp kmsg.Response) (correlation int32, err error) {
	var head [8]byte // the length and the correlation id
	if _, err := io.ReadFull(conn, head[:]); err != nil {
		return 0, err
	}
	body := make([]byte, binary.BigEndian.Uint32(head[:])-4)
	if _, err := io.ReadFull(conn, body); err != nil {
		return 0, err
	}
	if resp.IsFlexible() && resp.Key() != int16(kmsg.ApiVersions) {
		body = body[1:] // no tags
	}
	return int32(binary.BigEndian.Uint32(head[4:])), resp.ReadFrom(body)
}

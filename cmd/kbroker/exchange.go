package main

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// maxResponseBytes is the largest response that exchange accepts.
const maxResponseBytes = 64 << 10

// exchange sends a request and waits for its response. It can't parse a flexible response header, so the request must
// have a version whose response header has no tagged fields.
func exchange(conn net.Conn, clientID string, request kmsg.Request) (kmsg.Response, error) {
	const correlationID = 1
	frame := kmsg.NewRequestFormatter(kmsg.FormatterClientID(clientID)).AppendRequest(nil, request, correlationID)
	if _, err := conn.Write(frame); err != nil {
		return nil, fmt.Errorf("no response from the broker: %w", err)
	}
	var size [4]byte
	if _, err := io.ReadFull(conn, size[:]); err != nil {
		return nil, fmt.Errorf("no response from the broker: %w", err)
	}
	n := binary.BigEndian.Uint32(size[:])
	if n < 4 || n > maxResponseBytes {
		return nil, notKafka(conn)
	}
	body := make([]byte, n)
	if _, err := io.ReadFull(conn, body); err != nil {
		return nil, fmt.Errorf("no response from the broker: %w", err)
	}
	response := request.ResponseKind()
	if binary.BigEndian.Uint32(body) != correlationID || response.ReadFrom(body[4:]) != nil {
		return nil, notKafka(conn)
	}
	return response, nil
}

func notKafka(conn net.Conn) error {
	return errors.New("the server at " + conn.RemoteAddr().String() + " is not a Kafka broker")
}

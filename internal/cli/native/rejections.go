package native

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"sync"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// rejections finds out which record of a topic failed first, and why. franz-go fails all records of a batch with only
// the error code, so the broker's reason is read from the connection.
type rejections struct {
	mu sync.Mutex
	// reasons holds each partition's first response with a permanent error.
	reasons map[int32]kmsg.ProduceResponseTopicPartition
	// first is the first error. numbers holds the input positions of the failed records of its partition, in order. They
	// are limited by the client's buffer, because producing stops at an error.
	first     error
	partition int32
	numbers   []int
}

// add notes that a record has failed.
func (r *rejections) add(partition int32, number int, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.first == nil {
		r.first, r.partition = err, partition
	}
	if partition == r.partition {
		r.numbers = append(r.numbers, number)
	}
}

// err returns the first error, or nil. unit is what the input positions count, such as "line".
func (r *rejections) err(unit string) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.first == nil {
		return nil
	}
	reason := r.reasons[r.partition]
	number, message := r.numbers[0], reason.ErrorMessage
	if len(reason.ErrorRecords) > 0 {
		invalid := reason.ErrorRecords[0]
		message = cmp.Or(invalid.ErrorMessage, message)
		if i := int(invalid.RelativeOffset); i >= 0 && i < len(r.numbers) {
			number = r.numbers[i]
		}
	}
	code, isKafka := errors.AsType[*kerr.Error](r.first)
	if !isKafka || code.Code != reason.ErrorCode || message == nil || *message == "" {
		return fmt.Errorf("%s %d: %w", unit, r.numbers[0], r.first)
	}
	return fmt.Errorf("%s %d: %s: %s", unit, number, code.Message, *message)
}

// noteResponse keeps the reasons in a Produce response, which starts after its correlation ID.
func (r *rejections) noteResponse(version int16, encoded []byte) {
	response, body := kmsg.ProduceResponse{Version: version}, kbin.Reader{Src: encoded}
	if response.IsFlexible() {
		kmsg.SkipTags(&body)
	}
	if response.ReadFrom(body.Src) != nil || len(response.Topics) == 0 {
		return
	}
	for _, p := range response.Topics[0].Partitions {
		_, known := r.reasons[p.Partition]
		if p.ErrorCode != 0 && !known && !kerr.IsRetriable(kerr.ErrorForCode(p.ErrorCode)) {
			r.reasons[p.Partition] = p
		}
	}
}

// watch returns a connection that passes its Produce responses to r.
func (r *rejections) watch(conn net.Conn) net.Conn {
	return &watchedConn{Conn: conn, r: r, versions: map[int32]int16{}}
}

// watchedConn is a connection of franz-go, which writes each request with one call, and limits both the requests in
// flight and the size of a response. r.mu guards its fields.
type watchedConn struct {
	net.Conn
	r *rejections
	// versions holds the versions of the Produce requests in flight, by correlation ID.
	versions map[int32]int16
	received []byte // the start of the next response
}

func (c *watchedConn) Write(b []byte) (int, error) {
	header := kbin.Reader{Src: b}
	_, key, version, id := header.Int32(), header.Int16(), header.Int16(), header.Int32()
	if header.Ok() && key == kmsg.Produce.Int16() {
		c.r.mu.Lock()
		c.versions[id] = version
		c.r.mu.Unlock()
	}
	return c.Conn.Write(b)
}

func (c *watchedConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	c.r.mu.Lock()
	defer c.r.mu.Unlock()
	c.received = append(c.received, b[:n]...)
	for {
		stream := kbin.Reader{Src: c.received}
		frame := kbin.Reader{Src: stream.Span(int(stream.Int32()))}
		if !stream.Ok() {
			return n, err
		}
		c.received = stream.Src
		id := frame.Int32()
		if version, isProduce := c.versions[id]; isProduce {
			delete(c.versions, id)
			c.r.noteResponse(version, frame.Src)
		}
	}
}

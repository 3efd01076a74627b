package wire

import (
	"net"
	"time"

	"github.com/kbroker/kbroker/internal/auth/sasl"
	"github.com/kbroker/kbroker/storage/vfs"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// API is an API that a Server serves, with the versions that it accepts. The handler may advertise a different range in
// its ApiVersions response, as it does for Produce.
type API struct {
	Key                    int16
	Name                   string
	MinVersion, MaxVersion int16
	// ReusesFrame indicates that the handler doesn't retain Body's byte slices, which point into the frame. The frame's
	// memory is then reused immediately instead of being left to the garbage collector.
	ReusesFrame bool
	// UnsafeStrings makes the strings of Body point into the frame as well. If ReusesFrame is also set, the handler must
	// clone each string that it retains.
	UnsafeStrings bool
	// ReusesBody indicates that the handler retains nothing of Body, so the struct can be reused for a later request of
	// the same API. It requires ReusesFrame.
	ReusesBody bool
	// BytesPerElement is the maximum memory that the handler and its response need for each element of the request's
	// arrays, in addition to the decoded body. A large request isn't decoded until that memory is available.
	BytesPerElement int
	// MayBlock indicates that the handler may block. Ready responses are therefore sent before the handler is called.
	MayBlock bool
	// MayList indicates that a response can list more than its request names, such as all topics (Config.Listing).
	MayList bool
}

// Listing describes what a response lists although its request doesn't name it.
type Listing struct {
	// Elements is how many array elements a request would need in order to name it.
	Elements int
	// MayBlock is set if the handler of this request may wait for a disk, a coordinator or the controller.
	MayBlock bool
	// Deferred is set if the handler builds its response in Request.WithListingMemory, after a wait that may be long.
	// DeferredElements of the request's own elements then need no memory before that either.
	Deferred         bool
	DeferredElements int
}

// Request is a decoded request. Exactly one of Reply, ReplyBody, NoReply and Close must be called, from any goroutine,
// during Config.Handle or later; further calls do nothing. Responses are sent in request order.
type Request struct {
	Conn          *Conn
	Key, Version  int16
	CorrelationID int32
	ClientID      string // empty if null; see HasClientID
	HasClientID   bool
	Received      time.Time
	Bytes         int // size of the frame
	// Body is the decoded request. It is nil for an ApiVersions request of an unknown version. Such a request has
	// UnsupportedVersion set, and gets a version 0 response.
	Body               kmsg.Request
	UnsupportedVersion bool

	state     replyState
	pipelined *Request // the request that NextPipelined returned
}

// Body is an encoded response body, without size and header.
type Body struct {
	// Chunks are the parts of the body, in order. An in-memory chunk may end with the length prefix of a records field,
	// with the records in the following chunks. The N field of such a chunk is set to that length, so that interceptors
	// can skip the records.
	Chunks []vfs.Chunk
	// Release, if set, is called once after the body was sent or dropped.
	Release func()
	// AllocatedBytes is the number of bytes of Chunks that were allocated for this response only, without the records
	// that a ReadMemory holds.
	AllocatedBytes int
	// ThrottleMillis points to the 4 bytes of the throttle time field within one of the chunks, so that the server can
	// fill in that field. ThrottleMillis is nil if the handler has already set the field, or if the version has no such
	// field.
	ThrottleMillis []byte
	// Bulk marks a large in-memory body whose latency matters little. It is sent in pieces, between which other
	// connections get the processor.
	Bulk bool
	// Repetitive marks a large body whose chunks refer to the same bytes many times. Not even small ones are copied.
	Repetitive bool
	// ErrorCode is the first error code in Chunks, or 0. It becomes Observation.Result.
	ErrorCode int16
}

// size returns the length of the body in bytes.
func (b *Body) size() (n int64) {
	for _, chunk := range b.Chunks {
		n += chunk.Len()
	}
	return n
}

// Listener is a named network listener on which a Server accepts connections.
type Listener struct {
	Name string // PLAINTEXT, INTERNAL, ...
	Net  net.Listener
	// Internal marks a listener whose connections all come from other brokers. Connection limits don't apply to them.
	Internal bool
	// SASL authenticates clients. It is nil if the listener doesn't require authentication.
	SASL *sasl.Server
}

// Internal reports whether the request came from another broker, over an internal listener.
func (r *Request) Internal() bool { return r.Conn.internal }

// Observation describes a request whose response is ready, for metrics.
type Observation struct {
	Key, Version int16
	// Result is the response's first error code, or 0 if it has none. An error of the whole request comes before those of
	// its entries. If the connection was closed instead, Result is the Kafka error that caused that, or else
	// NETWORK_EXCEPTION, which is what clients report.
	Result int16
	// Duration is the time from the arrival of the request's last byte until the response was ready.
	Duration time.Duration
	// BytesIn and BytesOut are the sizes of the request's and the response's frame, without the size prefix. BytesOut
	// is 0 if nothing was sent.
	BytesIn, BytesOut int64
	// Throttle is the throttle time that the client got, or 0.
	Throttle time.Duration
}

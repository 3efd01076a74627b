package wire

import (
	"net"
	"time"

	"github.com/kbroker/kbroker/internal/auth/sasl"
	"github.com/kbroker/kbroker/storage/vfs"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// API is an API that a Server serves, with the versions that it lets through. The handler may advertise others in its
// ApiVersions answer (Produce from 0 on).
type API struct {
	Key                    int16
	Name                   string
	MinVersion, MaxVersion int16
	// ReusesFrame says that the handler keeps none of Body's byte slices, which are views into the frame, after it
	// returns. The frame's memory is then used again at once; else it is left to the garbage collector.
	ReusesFrame bool
	// UnsafeStrings makes the strings of Body views into the frame, too. With ReusesFrame, the handler must clone each
	// string that it keeps after it returns.
	UnsafeStrings bool
	// ReusesBody says that the handler keeps nothing of Body after it returns, so that the struct can be used again for
	// a later request of the same API. It needs ReusesFrame.
	ReusesBody bool
	// RowBytes is the most memory that the handler and its answer take for each element of the request's arrays, in
	// addition to the decoded body. A large request isn't decoded until there is room for all of this.
	RowBytes int
	// MayBlock says that the handler may wait for something before it returns. Ready answers are therefore sent before
	// it is called.
	MayBlock bool
}

// Request is a decoded request, and the way to answer it. Exactly one of Reply, ReplyBody, NoReply and Close must be
// called, once, from any goroutine, during Handle or later; further calls do nothing. Answers leave in the order of the
// requests.
type Request struct {
	Conn          *Conn
	Key, Version  int16
	CorrelationID int32
	ClientID      string // "" if null: see HasClientID
	HasClientID   bool
	Received      time.Time
	Bytes         int // size of the frame
	// Body is the decoded request. It is nil for an ApiVersions request of an unknown version. Such a request has
	// UnsupportedVersion set, and is answered in version 0.
	Body               kmsg.Request
	UnsupportedVersion bool

	state    replyState
	follower *Request // that Following returned
}

// Body is an encoded response body, without size and header.
type Body struct {
	// Chunks are the parts of the body, in order. A chunk of memory that ends with the length of a field, whose bytes
	// are the next chunks, has that length as its N, so that interceptors needn't read records.
	Chunks []vfs.Chunk
	// Release, unless nil, is called once, when the body was sent or dropped.
	Release func()
	// Made is how many bytes of Chunks were allocated for this answer alone.
	Made int
	// ThrottleMillis is the field of the body with the time for which the client has to pause, 4 bytes of one of the
	// chunks. The server fills it in. It is nil if the handler has done so itself.
	ThrottleMillis []byte
}

// Listener is where a Server accepts connections.
type Listener struct {
	Name string // PLAINTEXT, INTERNAL, ...
	Net  net.Listener
	// Internal says that all connections of Net are known to come from other brokers. Limits of connections don't apply
	// to them.
	Internal bool
	// SASL is how clients log in; nil if they needn't.
	SASL *sasl.Server
}

// Internal reports whether the request came from another broker, over an internal listener.
func (r *Request) Internal() bool { return r.Conn.internal }

// Observation describes a request whose answer is ready, for metrics.
type Observation struct {
	Key, Version int16
	// Result is the error code given to SetResult, else 0.
	Result int16
	// Duration is the time from the arrival of the request's last byte until the answer was ready to be sent.
	Duration time.Duration
	// BytesIn and BytesOut are the sizes of the request's and the response's frame, without the size prefix. BytesOut
	// is 0 if nothing was sent.
	BytesIn, BytesOut int64
}

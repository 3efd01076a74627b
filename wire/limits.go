package wire

import (
	"math"
	"net/netip"
	"time"

	"github.com/kbroker/kbroker/internal/auth/quota/rate"
)

// None, as the value of a connection limit, allows no connections at all. A limit of 0 means unlimited.
const None = -1

// Limits bounds the resources that peers can use. SetLimits changes the limits at run time. For MaxRequestBytes,
// FrameMemory, ResponseMemory, MaxParked and MaxQueuedBytes, zero or less selects the default. For the other fields it
// means unlimited, except that a connection limit of None allows no connections.
type Limits struct {
	// MaxRequestBytes is the maximum frame size (socket.request.max.bytes).
	MaxRequestBytes int
	// FrameMemory is the total memory for frames that are being read or are retained for a request that is still waiting
	// for its response (queued.max.request.bytes). If a frame doesn't fit, the server stops reading from its connection
	// until enough memory is free. Buffers up to freeBufferBytes don't count. One frame at a time may exceed the limit, so
	// that at least one frame can always complete.
	FrameMemory int64
	// ResponseMemory is the total memory of the responses that are waiting to be sent (response_memory.go).
	ResponseMemory int64
	// FrameTimeout limits how slowly a client may send a frame: at least minProgressBytes must arrive in each period of
	// this length. If other connections are waiting for the memory that the frame holds, the whole frame must arrive
	// within one period. Time spent waiting for memory doesn't count.
	FrameTimeout time.Duration
	// IdleTimeout is how long a connection may go without a request before it is closed (connections.max.idle.ms).
	IdleTimeout time.Duration
	// WriteTimeout is how long a peer may go without reading any pending response bytes before its connection is closed.
	// A client gets IdleTimeout if that is longer, unless the broker is short of something (slow_readers.go).
	WriteTimeout time.Duration
	// MaxConnections is max.connections. When it is reached, the server stops accepting connections. If it is lowered, the
	// connections that have been idle the longest are closed.
	MaxConnections int
	// MaxConnectionsPerIP is max.connections.per.ip. Further connections are closed.
	MaxConnectionsPerIP int
	// MaxConnectionsPerIPOverrides overrides MaxConnectionsPerIP for individual addresses
	// (max.connections.per.ip.overrides). In this map, 0 allows no connections.
	MaxConnectionsPerIPOverrides map[netip.Addr]int
	// ConnectionsPerSecond is max.connection.creation.rate, across all listeners. Above it, accepting is throttled.
	ConnectionsPerSecond int
	// RateWindows are the windows over which connection rates are measured (quota.window.num and
	// quota.window.size.seconds).
	RateWindows rate.Windows
	// Listeners has additional limits for individual listeners, by name.
	Listeners map[string]ListenerLimits
	// MaxParked is the maximum number of queued requests per connection, including completed requests whose responses wait
	// behind an incomplete one. At the limit, the server stops reading from the connection.
	MaxParked int
	// MaxQueuedBytes is the maximum size of a connection's queued requests and ready responses. Records that are sent
	// directly from files don't count. At the limit, the server stops reading from the connection.
	MaxQueuedBytes int64
}

// ListenerLimits bounds the connections of one listener.
type ListenerLimits struct {
	// MaxConnections is listener.name.NAME.max.connections. When it is reached, the listener stops accepting connections.
	MaxConnections int
	// ConnectionsPerSecond is listener.name.NAME.max.connection.creation.rate. Above it, accepting is throttled.
	ConnectionsPerSecond int
}

// DefaultLimits returns the default limits. Limits that also exist in Kafka have Kafka's defaults; in particular, the
// number of connections is unlimited. Unlike in Kafka, frame memory is bounded.
func DefaultLimits() Limits {
	return Limits{
		MaxRequestBytes: 100 << 20,
		FrameMemory:     256 << 20,
		ResponseMemory:  256 << 20,
		FrameTimeout:    30 * time.Second,
		IdleTimeout:     10 * time.Minute,
		WriteTimeout:    time.Minute,
		MaxParked:       1000,
		MaxQueuedBytes:  8 << 20,
	}
}

// normalized returns l with defaults filled in, and with unlimited values replaced by the largest possible value.
func (l Limits) normalized() *Limits {
	d := DefaultLimits()
	orDefault(&l.MaxRequestBytes, d.MaxRequestBytes)
	orDefault(&l.FrameMemory, d.FrameMemory)
	orDefault(&l.ResponseMemory, d.ResponseMemory)
	orDefault(&l.MaxParked, d.MaxParked)
	orDefault(&l.MaxQueuedBytes, d.MaxQueuedBytes)
	orDefault(&l.FrameTimeout, math.MaxInt64)
	orDefault(&l.IdleTimeout, math.MaxInt64)
	orDefault(&l.WriteTimeout, math.MaxInt64)
	l.RateWindows = l.RateWindows.Normal()
	normalizeConnectionLimit(&l.MaxConnections)
	normalizeConnectionLimit(&l.MaxConnectionsPerIP)
	listeners := make(map[string]ListenerLimits, len(l.Listeners))
	for name, own := range l.Listeners {
		normalizeConnectionLimit(&own.MaxConnections)
		listeners[name] = own
	}
	l.Listeners = listeners
	return &l
}

// queueMemory returns the total memory that long request queues may use. A queue is long if it takes more than
// shortQueueBytes (see longQueues). Once the long queues exceed this total, each queue is limited to shortQueueBytes.
func (l *Limits) queueMemory() int64 {
	return min(max(l.FrameMemory/queueShare, minQueueMemory), maxQueueMemory)
}

func (l *Limits) workMemory() int64 { return min(max(l.FrameMemory/workShare, minWork), maxWork) }

// normalizeConnectionLimit normalizes a connection limit: None becomes 0, and unlimited becomes the largest int.
func normalizeConnectionLimit(n *int) {
	if *n == None {
		*n = 0
	} else {
		orDefault(n, math.MaxInt)
	}
}

// hasCapacity reports whether a listener may accept another connection. The second and third arguments are the current
// connection counts of that listener and of all listeners.
func (l *Limits) hasCapacity(listener string, ofListener, all int) bool {
	if own, ok := l.Listeners[listener]; ok && ofListener >= own.MaxConnections {
		return false
	}
	return all < l.MaxConnections
}

// maxConnectionsFrom returns the connection limit of an IP address.
func (l *Limits) maxConnectionsFrom(ip netip.Addr) int {
	if limit, overridden := l.MaxConnectionsPerIPOverrides[ip]; overridden {
		return limit
	}
	return l.MaxConnectionsPerIP
}

func orDefault[T int | int64 | time.Duration](v *T, def T) {
	if *v <= 0 {
		*v = def
	}
}

// sweepInterval returns how often connections are checked for timeouts. It depends on the shortest timeout.
func (l *Limits) sweepInterval() time.Duration {
	shortest := min(l.FrameTimeout, l.IdleTimeout, l.WriteTimeout, shrinkAfterIdle)
	return max(shortest/4, 5*time.Millisecond)
}

const (
	// shrinkAfterIdle is how long a connection must be idle before its reader frees its goroutine stack and the unused
	// part of its buffer. If a peer closes the connection right after sending, the server may also take this long to
	// notice (see Conn.readable).
	shrinkAfterIdle = time.Second
	// busyReads is the number of consecutive reads, with no idle period between them, after which a connection counts as
	// busy.
	busyReads = 8
	// stalledAfter is how long a client may pause in the middle of a frame while that frame holds memory that other
	// connections are waiting for. The limit is reduced by the time that those connections have already waited. It never
	// drops below minStallTime, because a TCP retransmission or an overloaded machine can stall a frame for that long.
	stalledAfter = 2 * time.Second
	minStallTime = time.Second
	// minProgressBytes is the number of bytes of a frame that must arrive within each FrameTimeout. Any usable network is
	// faster than that.
	minProgressBytes = 1 << 10
	// freeWorkBytes is how much working memory a request may use without reserving it first. Working memory is the
	// estimated memory for decoding and handling a request.
	freeWorkBytes = 128 << 10
	// The working memory of all large requests is limited to 1/workShare of FrameMemory, but at least minWork and at most
	// maxWork bytes. This is in addition to FrameMemory.
	workShare        = 8
	minWork, maxWork = 4 << 20, 16 << 20
	// The working memory of one request is limited to maxRequestWork or to workFactor times the request's size, whichever
	// is larger.
	maxRequestWork = 64 << 20
	workFactor     = 8
	// All request queues larger than shortQueueBytes may together take 1/queueShare of FrameMemory, but at least
	// minQueueMemory and at most maxQueueMemory bytes. This is in addition to FrameMemory.
	queueShare                     = 8
	minQueueMemory, maxQueueMemory = 4 << 20, 32 << 20
	// queuedRequestBytes is the approximate overhead of a queued request, excluding its frame, decoded body and response.
	queuedRequestBytes = 1 << 10
	// shortQueueBytes is the memory that a connection's queue may always use. It is enough for at least five small
	// requests.
	shortQueueBytes = 6 << 10
	// freeResponseBytes is how much memory a connection's unsent responses may use before that is counted.
	freeResponseBytes = 32 << 10
	// flushBytes is the size at which ready responses are sent even though more requests are in the read buffer.
	flushBytes = 64 << 10
	// flushAfter is the maximum time that ready responses are held back while further requests in the read buffer are
	// handled. It is checked between requests.
	flushAfter = 500 * time.Microsecond
	// retainFrameBytes is the size at or above which a retained frame keeps its read buffer instead of being copied.
	retainFrameBytes = 32 << 10
	// smallFileBytes is the size up to which a file range is read into memory, so that it can be sent in one system call
	// with the adjacent chunks.
	smallFileBytes = 16 << 10
	// copyBytes is the size up to which an in-memory chunk is copied into the output buffer instead of being sent in
	// place.
	copyBytes = 2 << 10
	// maxHeaderTags is the maximum number of tagged fields in a request header.
	maxHeaderTags = 10_000
)

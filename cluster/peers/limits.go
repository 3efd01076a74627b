package peers

import "time"

const (
	// minKeyBytes is the minimum length of a cluster key. The key must be random; see the package documentation.
	minKeyBytes = 16
	// maxRaftMessage is the largest message that Send accepts. A metadata snapshot must fit into one message.
	maxRaftMessage = 256 << 20
	// maxControlMessage is the maximum size of a request or response in Peers.Call.
	maxControlMessage = 64 << 20

	// maxHelloBytes is the maximum size of a hello (the first message on a connection) or its response, excluding the
	// magic, version and length fields.
	maxHelloBytes = 1 << 10
	// maxClusterID is the maximum length of a cluster ID in bytes.
	maxClusterID = 255
	// maxText is the maximum length of a rejection reason in bytes.
	maxText = 512

	// maxQueuedMessages and maxQueuedBytes limit the frames that are waiting to be sent on a connection. A single frame
	// may exceed maxQueuedBytes.
	maxQueuedMessages = 4096
	maxQueuedBytes    = 64 << 20
	// maxCalls is the maximum number of calls per connection that are awaiting a response.
	maxCalls = 4096
	// maxServedCalls and maxServedBytes limit the number and size of the requests that are being handled for one
	// connection. At the limit, the node stops reading from the connection.
	maxServedCalls = 256
	maxServedBytes = 64 << 20
	// maxHandshakes is the maximum number of concurrent inbound handshakes. Above it, the oldest one is closed.
	maxHandshakes = 256
	// maxConnections is the maximum number of connections, excluding Kafka protocol connections.
	maxConnections = 2048
	// maxConnectionsPerNode is the maximum number of connections per node and service. Above it, the node's oldest
	// connection is closed.
	maxConnectionsPerNode = 4
	// maxNodes is the maximum number of known nodes.
	maxNodes = 1024
	// maxWaitingKafka is how many Kafka connections may wait for Accept.
	maxWaitingKafka = 64

	// dialTimeout is the timeout for establishing a TCP connection.
	dialTimeout = time.Second
	// handshakeTimeout is the timeout for the TLS handshake and the hello combined.
	handshakeTimeout = 3 * time.Second
	// keepaliveInterval is the idle time after which a keepalive (an empty frame) is sent.
	keepaliveInterval = 500 * time.Millisecond
	// idleTimeout is how long a connection may receive nothing, not even a keepalive, before it is closed.
	idleTimeout = 3 * time.Second
	// sweepInterval is the interval at which connections are checked for timeouts.
	sweepInterval = 250 * time.Millisecond
	// minBackoff and maxBackoff bound the reconnect backoff.
	minBackoff = 10 * time.Millisecond
	maxBackoff = 500 * time.Millisecond
	// backoffResetAfter is how long a connection must stay open before the reconnect backoff is reset.
	backoffResetAfter = time.Second
	// linkExpiry is how long the Raft link to a node (see type link) is kept after the node's address has become unknown.
	linkExpiry = time.Minute
	// maxCallTimeout is the maximum timeout of a call and of its handler.
	maxCallTimeout = time.Minute
	// replacedWait applies when a restarted node connects. It is how long to wait for the connections of the node's
	// previous process to close.
	replacedWait = 200 * time.Millisecond
	// rejectionLogInterval is the minimum interval between log messages about rejected connections, per reason.
	rejectionLogInterval = time.Minute

	// chunkBytes is the initial buffer size for a frame. The buffer grows as more bytes arrive.
	chunkBytes = 1 << 20
	// bufferBytes is the size of read and write buffers.
	bufferBytes = 32 << 10
)

// probeDelays are the delays before each probe of a node whose connection has closed. More than one may be needed: an
// exiting process closes its connections one by one, and may close its listener last.
func probeDelays() []time.Duration {
	const ms = time.Millisecond
	return []time.Duration{0, ms, 2 * ms, 5 * ms, 10 * ms, 20 * ms, 50 * ms, 100 * ms, 200 * ms}
}

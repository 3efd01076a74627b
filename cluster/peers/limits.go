package peers

import "time"

const (
	// minKeyBytes is the shortest cluster key. A key has to be random: see the package documentation.
	minKeyBytes = 16
	// maxRaftMessage is the largest message that Send accepts. A snapshot has to fit into it.
	maxRaftMessage = 256 << 20
	// maxControlMessage is the largest request or response of a Call.
	maxControlMessage = 64 << 20

	// maxHelloBytes is the most that a hello or its response may have after the length.
	maxHelloBytes = 1 << 10
	// maxClusterID is the longest cluster id, in bytes.
	maxClusterID = 255
	// maxText is the longest reason for a refusal, in bytes.
	maxText = 512

	// maxQueuedMessages and maxQueuedBytes limit the frames that wait to be sent on a connection; a single frame may be
	// larger.
	maxQueuedMessages = 4096
	maxQueuedBytes    = 64 << 20
	// maxCalls is how many calls on one connection may wait for responses.
	maxCalls = 4096
	// maxServedCalls and maxServedBytes limit the requests of a connection that are being handled. At the limit,
	// nothing more is read from it.
	maxServedCalls = 256
	maxServedBytes = 64 << 20
	// maxHandshakes is how many incoming connections may be in their handshake. Another one closes the oldest.
	maxHandshakes = 256
	// maxConnections is how many connections there may be, without those for Kafka.
	maxConnections = 2048
	// maxConnectionsOfNode is how many connections one node may open for one service. Another one closes its oldest.
	maxConnectionsOfNode = 4
	// maxNodes is how many nodes can be known and be sent to.
	maxNodes = 1024
	// maxWaitingKafka is how many Kafka connections may wait for Accept.
	maxWaitingKafka = 64

	// dialTime is how long connecting may take.
	dialTime = time.Second
	// handshakeTime is how long TLS and the hello may take together.
	handshakeTime = 3 * time.Second
	// pingEvery is how long a side may send nothing before it sends an empty frame.
	pingEvery = 500 * time.Millisecond
	// idleTimeout is the idle timeout of a connection.
	idleTimeout = 3 * time.Second
	// sweepEvery is how often the connections are checked.
	sweepEvery = 250 * time.Millisecond
	// minBackoff and maxBackoff are the shortest and the longest pause between two attempts to connect.
	minBackoff = 10 * time.Millisecond
	maxBackoff = 500 * time.Millisecond
	// steadyAfter is how long a connection has to last for the pauses to start again from none.
	steadyAfter = time.Second
	// forgetAfter is how long a link is kept after its node has lost its address.
	forgetAfter = time.Minute
	// maxCallTime is the longest that a call may wait and its handler may take.
	maxCallTime = time.Minute
	// replacedWait is how long a node's new process waits for the connections of the old one to end.
	replacedWait = 200 * time.Millisecond
	// refusalEvery is how often rejected connections are logged, for each reason.
	refusalEvery = time.Minute

	// chunkBytes is how much memory a frame gets at first; it gets more as its bytes arrive.
	chunkBytes = 1 << 20
	// bufferBytes is the size of read and write buffers.
	bufferBytes = 32 << 10
)

// probePauses are the delays before each probe of a node whose connection has closed. More than one may be needed: an
// exiting process closes its connections one by one, and maybe its port last.
func probePauses() []time.Duration {
	const ms = time.Millisecond
	return []time.Duration{0, ms, 2 * ms, 5 * ms, 10 * ms, 20 * ms, 50 * ms, 100 * ms, 200 * ms}
}

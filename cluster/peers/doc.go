// Package peers implements the internal port, over which the brokers of a cluster communicate. It carries Raft
// messages, control plane requests, and Kafka protocol connections, and only between authenticated members of the
// cluster. It passes all messages to the Handler without interpreting them. It also detects when a node's process has
// exited.
//
// # Connections
//
// A connection carries one of three services: Raft messages, Control (requests and responses of the control plane), or
// the Kafka protocol. The node that sends the messages or requests opens the connection, and is called the dialer.
//
// If a cluster key or certificates are configured, connections use TLS 1.3, both sides present a certificate, and the
// ALPN protocol is "kbroker-peers/1". Otherwise they are plain TCP.
//
// With a cluster key, each node creates its own certificate when it starts, signed by the cluster's CA. The CA's
// Ed25519 key is derived from the cluster key with HKDF-SHA256, so only nodes that have the cluster key can sign
// certificates. The cluster key itself is never sent, but a short key could be brute-forced from a signature, so it
// must have at least minKeyBytes.
//
// Configured certificates have to chain to the configured CA. Their host names aren't verified, since nodes are reached
// at whatever address gossip reports.
//
// # Hello
//
// The dialer first sends a hello, in big-endian byte order:
//
//	magic       4 bytes  "KBPR"
//	version     uint16   1
//	length      uint16   of the rest, maxHelloBytes at most
//	service     uint8    1 Raft, 2 Control, 3 Kafka, 4 none: only identifies the node
//	from        int32    the dialer's node ID, -1 while it has none
//	to          int32    the expected node ID of the receiver, -1 for any node
//	instance    uint64   random number that identifies the process; it changes with each restart
//	directory   16 bytes the ID of its metadata directory
//	cluster id  uint8 length and bytes, "" while it isn't known
//
// The receiver responds with:
//
//	magic       4 bytes  "KBPR"
//	version     uint16   1
//	length      uint16   of the rest, maxHelloBytes at most
//	status      uint8    0 accepted; else rejected, and the connection closes: see status
//	node        int32    its node ID, -1 while it has none
//	instance    uint64
//	directory   16 bytes
//	text        uint16 length and bytes: the reason for a rejection
//
// A dialer that doesn't send the magic bytes gets no response. The whole handshake, TLS included, has to be done within
// handshakeTimeout.
//
// If a process is suspended for a long time, another broker may take over its node ID. Config.Replaced tells the two
// apart by their directory IDs. The old process's Raft and Kafka connections are then rejected and closed. It can still
// use Control, like a node without an ID, to find out why it is rejected. Likewise, the address of a stopped node may
// go to a node of another cluster with the same IDs. Config.Unexpected keeps this node from connecting to that one.
//
// # Frames
//
// After the hello, a Kafka connection carries Kafka's protocol. On the others, both sides send frames: a uint32 length
// and that many bytes. An empty frame is a keepalive. A side sends one when it has sent nothing else for
// keepaliveInterval, and closes the connection when it has received nothing for idleTimeout. This detects a broken
// connection much sooner than TCP would. Raft: each frame from the dialer is a message. Control: a request is a uint64
// ID that the dialer chooses, its timeout in milliseconds as a uint32, and the body. A response is the ID and the body;
// responses come in any order.
//
// # Process exits
//
// When a node's connection closes, its address is probed immediately. If the port refuses connections or another
// instance responds, the process has exited, and Handler.Lost is called with its instance. An idle connection, an
// unresponsive host, and connections that this side closes aren't evidence of an exit. Both sides of a connection see
// it close, and a Raft connection is kept open to every node that Send was used for, so a killed process is noticed
// within milliseconds. A node without a connection learns of the exit only when it connects to the node's next process.
//
// # Ownership
//
// Peers.mu guards the tables of nodes, links, callers and connections. A link sends Raft messages to one node: it has a
// queue and a goroutine that keeps a connection open. A caller sends Control requests to one node and connects when it
// is first used. Each connection has a reader and a writer goroutine; the writer sends all queued frames in one write.
// One goroutine handles all timeouts. No lock is held during a call of the Handler, a dial, a read or a write.
//
// Every queue, table and frame has a limit, in limits.go. Unauthenticated peers get no information. Their rejection is
// logged at most once a minute per reason.
package peers

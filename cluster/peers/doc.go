// Package peers is the internal port, through which the brokers of a cluster reach one another. It carries Raft
// messages, requests of the control plane, and connections in Kafka's protocol, only between nodes that have shown that
// they belong to the cluster. It decides nothing and passes what arrives to the Handler. It finds out only one thing by
// itself: that a node's process has exited.
//
// # Connections
//
// Each connection serves one service. The requesting node opens it. With a cluster key or with
// certificates, it uses TLS 1.3, both sides show a certificate, and ALPN has "kbroker-peers/1". With a key, each node
// makes its own certificate when it starts, signed by the cluster's CA. The CA is an Ed25519 key that HKDF-SHA256
// derives from the cluster key, so every node that has the key can sign, and only those. The key itself is never sent,
// but a short one could be guessed from a signature; hence minKeyBytes. Configured certificates have to chain to the
// configured CA. Their names aren't checked, since nodes are reached at whatever address gossip reports. With neither
// key nor certificates, connections are plain TCP.
//
// # Hello
//
// The dialer begins, in big endian:
//
//	magic       4 bytes  "KBPR"
//	version     uint16   1
//	length      uint16   of the rest, maxHelloBytes at most
//	service     uint8    1 Raft, 2 Control, 3 Kafka, 4 none: only identifies the node
//	from        int32    the dialer's node id, -1 while it has none
//	to          int32    the node that it means to reach, -1 for any node
//	instance    uint64   drawn by each process at its start: another instance of a node is another process
//	directory   16 bytes the id of its metadata directory
//	cluster id  uint8 length and bytes, "" while it isn't known
//
// and the other side responds
//
//	magic       4 bytes  "KBPR"
//	version     uint16   1
//	length      uint16   of the rest, maxHelloBytes at most
//	status      uint8    0 accepted; else rejected, and the connection closes: see status
//	node        int32    its node id, -1 while it has none
//	instance    uint64
//	directory   16 bytes
//	text        uint16 length and bytes: the reason for a rejection
//
// A dialer that doesn't begin with the magic gets no response. The whole handshake, TLS included, has to be done within
// handshakeTime.
//
// While a process is paused for long, another broker may take over its node ID. From then on, the process may not act
// as that node; Config.Replaced distinguishes the two by their directories. Its Raft and Kafka connections are rejected
// and closed. It can still use Control, like a node without an ID, and receives the reason.
//
// # Frames
//
// After the hello, a Kafka connection carries Kafka's protocol. On the others, both sides send frames: a uint32 length
// and that many bytes. An empty frame is a keepalive. A side sends one when it has sent nothing else for pingEvery, and
// closes the connection when it has received nothing for idleTimeout. So a broken link is replaced soon, while TCP
// would wait much longer. Raft: each frame from the dialer is a message. Control: a request is a uint64 ID that the
// dialer chooses, its timeout in milliseconds as a uint32, and the body. A response is the ID and the body; responses
// come in any order.
//
// # Process exits
//
// When a node's connection closes, its address is probed immediately. If the port refuses connections or another
// instance responds, the process has exited, and Handler.Lost is called with its instance. An idle connection, an
// unresponsive host, and connections that this side closes prove nothing. Both sides of a connection see it close, and
// a Raft connection is kept open to every node that Send was used for, so a killed process is noticed within
// milliseconds. A node without a connection learns of the exit only when it meets the next process.
//
// # Ownership
//
// Peers.mu guards the tables of nodes, links, callers and connections. A link sends Raft messages to one node: it has a
// queue and a goroutine that keeps a connection open. A caller sends Control requests to one node and connects when it
// is first used. Each connection has a reader and a writer goroutine; the writer sends everything that is queued at
// once. One goroutine handles all timeouts. No lock is held during a call of the Handler, a dial, a read or a write.
//
// Every queue, table and frame has a limit, in limits.go. Unauthenticated peers learn nothing; they are logged once a
// minute for each reason.
package peers

// Package interbroker asks other brokers in Kafka's own protocol.
//
//	Conn    a connection: frames, correlation ids, buffers
//	Client  sends requests, each to a broker by its id, and calls back with the answer
//	Queue   collects what different askers want from the same broker, and asks with one request
//
// # Client
//
//   - Request never blocks. done is called exactly once: with the answer, or with the reason why there is none.
//   - Each broker has one connection, unless Config.Connections allows more. While it lasts, requests are sent in the
//     order of the calls. After an error it is unknown which requests arrived. So a caller that repeats one must expect
//     that the first one still arrives, late.
//   - If a broker doesn't answer in time, its connection is closed, and all requests under way there fail. The next
//     request connects again.
//   - With Config.ChecksVersions, a broker gets only what it serves. Brokers of earlier releases close the connection
//     at a request that they don't know.
//   - The number of requests under way to each broker, the size of an answer and the time for each request are
//     bounded. Idle connections stay open.
//
// A link is the connection to one broker. It owns two goroutines: one connects and writes, the other reads. Both end
// with the connection.
//
// # Queue
//
//   - A lane has one request at a time, so its questions stay in order. Those that come meanwhile wait and share the
//     next request. A broker may have many lanes; they don't wait for each other.
//   - Each question is answered exactly once. It isn't repeated after an error: its asker finds out who leads by then.
//   - If a request fails, the questions that wait in its lane fail with it, since another broker may lead soon.
//
// # Followers
//
// A follower uses Conn without Client (cluster/replication). Its fetches wait at the leader until there are records,
// their answers are large and are read without a copy, and the time for an answer depends on how much there is to send.
// So it limits the leader's silence instead, and decides itself when to ask and when to connect again.
package interbroker

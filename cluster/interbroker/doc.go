// Package interbroker sends requests to other brokers in Kafka's protocol.
//
//	Conn    a connection: frames, correlation IDs, buffers
//	Client  sends a request to the broker with a given ID, and passes the response to a callback
//	Queue   batches the request items of different callers into one request per broker
//
// # Client
//
//   - Request never blocks. Its callback is called exactly once, with the response or an error.
//   - Each broker has one connection, unless Config.Connections allows more. While the connection is open, requests are
//     sent in the order of the calls. After an error it is unknown which requests arrived, so a caller that retries
//     must expect that the first attempt may arrive after the second.
//   - If a broker does not respond in time, its connection is closed, and all requests in flight there fail. The next
//     request reconnects.
//   - With Config.ChecksVersions, a broker gets only requests that it supports. This matters because brokers of earlier
//     releases close the connection when they get an unsupported request.
//   - The number of requests in flight to each broker, the size of a response and the time for each request are
//     limited. Idle connections stay open.
//
// A link is the connection to one broker. It owns two goroutines: one connects and writes, the other reads. Both exit
// when the connection closes.
//
// # Queue
//
//   - A query is one item of a request, such as a transaction marker. A lane is an ordered sequence of queries to one
//     broker, and has one request in flight at a time. Queries that arrive meanwhile are batched into the next request.
//     A broker may have many lanes, which are independent of each other.
//   - Each query completes exactly once. The Queue doesn't retry it after an error, because the caller must first look
//     up the partition's leader again.
//   - If a request fails, the queries that wait in its lane fail with it, since another broker may become the leader
//     soon.
//
// # Followers
//
// A follower uses Conn without Client (cluster/replication). Its fetches are long polls, and their responses can be
// large and slow to transfer. So the follower uses an idle timeout instead of a request timeout, reads responses
// without copying them, and decides for itself when to fetch and when to reconnect.
package interbroker

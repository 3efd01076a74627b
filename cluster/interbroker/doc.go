// Package interbroker sends requests to other brokers in Kafka's protocol.
//
//	Conn    a connection: frames, correlation IDs, buffers
//	Client  sends each request to a broker by its ID, and calls back with the response
//	Queue   combines the queries of different callers to the same broker into one request
//
// # Client
//
//   - Request never blocks. done is called exactly once: with the response, or with the reason why there is none.
//   - Each broker has one connection, unless Config.Connections allows more. While it is open, requests are sent in the
//     order of the calls. After an error it is unknown which requests arrived. So a caller that retries must expect the
//     first attempt to arrive late.
//   - If a broker does not respond in time, its connection is closed, and all requests in flight there fail. The next
//     request reconnects.
//   - With Config.ChecksVersions, a broker gets only requests that it supports. Brokers of earlier releases close the
//     connection on a request that they don't support.
//   - The number of requests in flight to each broker, the size of a response and the time for each request are
//     limited. Idle connections stay open.
//
// A link is the connection to one broker. It owns two goroutines: one connects and writes, the other reads. Both exit
// with the connection.
//
// # Queue
//
//   - A query is one item of a request, and a lane is an ordered sequence of queries to one broker. A lane has one
//     request in flight at a time. Queries that arrive meanwhile are batched into the next request. A broker may have
//     many lanes, which are independent of each other.
//   - Each query completes exactly once. It is not retried after an error: its caller looks up the leader again.
//   - If a request fails, the queries that wait in its lane fail with it, since another broker may become the leader
//     soon.
//
// # Followers
//
// A follower uses Conn without Client (cluster/replication). Its fetches are long polls, their responses are large and
// are read without copying, and the transfer time depends on the size. So it uses an idle timeout instead of a request
// timeout, and controls fetching and reconnecting itself.
package interbroker

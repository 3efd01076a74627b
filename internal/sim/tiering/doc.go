// Package tiering runs three complete brokers, their clients and a faulty object store in virtual time. It has only
// tests.
//
// The store delays and fails requests, loses responses, applies uploads after it has reported them as failed, hangs,
// corrupts downloads, and has outages. Meanwhile brokers are killed, stopped and partitioned from each other, replicas
// are reassigned, and records are deleted. Package history checks what the clients observed. The run also checks that
// the metadata never lists a missing object, and that the store has no other objects once the faults have stopped.
//
// Unlike in the other simulations, a seed does not reproduce a run. It determines only the sequence of the brokers'
// faults, the store's outages and the administrative requests, not the state in which they find the cluster. The
// brokers and the franz-go clients run on real goroutines, which testing/synctest doesn't order. Their IDs, election
// timeouts and backoffs are unseeded, as are the faults of the store's individual requests. To reproduce a failure,
// repeat its subtest with -count.
//
// -seeds N and make sim run more seeds. KBROKER_SEED selects different ones; -seed has no effect here.
package tiering

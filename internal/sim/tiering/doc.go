// Package tiering runs three complete brokers, their clients and a faulty object store in virtual time. It has only
// tests.
//
// The store delays and fails requests, loses responses, applies uploads after it has reported them as failed, hangs,
// corrupts downloads, and has outages. Meanwhile brokers are killed, stopped and partitioned from each other, replicas
// are reassigned, and records are deleted. Package history checks what the clients observed. The run also checks that
// the metadata never lists a missing object, and that the store has no other objects once the faults have stopped.
//
// The seed determines only the brokers' faults. Unlike in the other simulations, the store's faults are random and the
// Go scheduler orders concurrent events, so a seed may have to be repeated to reproduce a failure. -seeds N and
// make sim run more seeds.
package tiering

// Package tiering runs three whole brokers, their clients and a faulty object store in virtual time. It has only tests.
//
// The store delays and fails requests, loses responses, lets uploads arrive after they have failed, hangs, corrupts
// downloads, and has outages. Meanwhile brokers are killed, stopped and cut off, replicas move, and records are
// deleted. Package history checks what the clients saw. The run also checks that the metadata never list a missing
// object, and that the store has nothing else after a quiet time.
//
// The seed determines the brokers' faults. Unlike in the other simulations, the Go scheduler orders concurrent events,
// so a seed may have to be repeated to reproduce a failure. -seeds N runs more of them.
package tiering

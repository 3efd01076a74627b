// Package faults provides aliases for the [kbrokertest.Fault] types that earlier releases exported from here, so that
// programs that import it still compile. New code needs only [kbrokertest].
package faults

import "github.com/kbroker/kbroker/kbrokertest"

// Aliases of kbrokertest's types.
type (
	Chance = kbrokertest.Chance
	Fault  = kbrokertest.FaultState
	Hit    = kbrokertest.FaultHit
	Moment = kbrokertest.Moment
	Rule   = kbrokertest.Fault
	Sender = kbrokertest.Sender
	Times  = kbrokertest.Times
)

// Values of a Rule's Times, Close and From.
const (
	Always  = kbrokertest.Always
	Before  = kbrokertest.Before
	After   = kbrokertest.After
	Clients = kbrokertest.FromClients
	Brokers = kbrokertest.FromBrokers
)

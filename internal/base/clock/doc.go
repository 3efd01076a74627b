// Package clock is the time that a broker goes by where its users see it: group sessions, transactions, retention,
// expiry, timestamps of records. Tests can stop it and move it forward. Several brokers may share a clock.
//
// While nobody moves a Clock, it is the machine's: Now costs one atomic load more than time.Now, and timers are the
// runtime's. All methods may be called from any goroutine.
//
// # Advance
//
// Advance passes through every deadline on its way, and fires each timer at its own time. So a timer that another one
// starts at minute 3 can be due at minute 5 of the same advance. Before the clock moves on, and before Advance returns,
// everything that became due has ended: a timer's function has returned, and whatever it began elsewhere and marked
// with Hold is done.
//
// Work that is repeated (Rounds) tells when it has something to do. An advance skips the rounds without any, so that a
// week takes milliseconds.
//
// # What doesn't go by it
//
// Whatever waits for another broker, a client or a disk goes by the machine's time: Raft, broker sessions, replication,
// parked requests, retries. So a clock that stands still makes nobody hang, and moving it ends no connection.
package clock

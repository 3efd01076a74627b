// Package clock provides the time that users of a broker can observe: group sessions, transactions, retention, expiry
// and record timestamps. Tests can freeze and advance it. Several brokers may share a clock.
//
// Until it is advanced or frozen, a Clock behaves like the system clock: Now costs one atomic load more than time.Now,
// and timers are ordinary runtime timers. All methods are safe for concurrent use.
//
// # Advance
//
// Advance moves the clock from one deadline to the next, and fires each timer at its own time. A timer that fires at
// minute 3 can therefore start another one that fires at minute 5 of the same advance. At each deadline, Advance waits
// until the timer's function has returned, and until any work that the function started elsewhere and marked with Hold
// has completed.
//
// A periodic task (Rounds) reports when it has work. An advance skips the rounds in which it has none, so that
// advancing by a week takes milliseconds.
//
// # What uses the system clock
//
// Everything that waits for another broker, a client or a disk uses the system clock: Raft, broker sessions,
// replication, delayed requests and retries. A frozen clock therefore blocks nothing, and advancing it closes no
// connection.
package clock

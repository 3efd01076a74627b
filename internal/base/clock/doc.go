// Package clock provides the broker's clock, which is used for session and transaction timeouts, retention, expiration
// and record timestamps. Tests can freeze it and move it forward (an "advance"). Several brokers may share a clock.
//
// Until it is advanced or frozen, a Clock behaves like the system clock: Now adds only one atomic load to the cost of
// time.Now, and timers are ordinary runtime timers. All methods are safe for concurrent use.
//
// # Advance
//
// Advance moves the clock from one deadline to the next, and fires each timer at its own time. A timer that fires at
// minute 3 can therefore start another one that fires at minute 5 of the same advance. At each deadline, Advance waits
// until the timer's function has returned, and until any work that the function started elsewhere and marked with Hold
// has completed.
//
// Each run of a periodic task is called a round (see Rounds). An advance skips the rounds in which the task would have
// nothing to do, so that advancing by a week takes milliseconds.
//
// # What uses the system clock
//
// Everything that waits for another broker, a client or a disk uses the system clock: Raft, broker sessions,
// replication, delayed requests and retries. A frozen clock therefore blocks nothing, and advancing it closes no
// connection.
package clock

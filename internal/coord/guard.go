package coord

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
)

// A broker can be the last to learn that another one has taken over its shard. Its state is then stale, and makes a
// healthy client look wrong: the client's epoch, member ID or transaction seems not to exist. A write can't succeed on
// such a broker, but a rejection needs no write. So every response from a shard passes through a Guard, which sends a
// fatal error only after this broker has confirmed that it still coordinates.

// isFatal reports whether a client may give up or discard its state because of an error code. That is assumed of every
// code that isn't listed here.
func isFatal(code int16) bool {
	switch code {
	case 0:
		return false
	case kerr.NotCoordinator.Code, kerr.CoordinatorNotAvailable.Code, kerr.CoordinatorLoadInProgress.Code,
		kerr.ConcurrentTransactions.Code: // the client repeats its request
		return false
	case kerr.MemberIDRequired.Code, kerr.RebalanceInProgress.Code: // these are steps of every rebalance
		return false
	}
	return true
}

// Guard sends the response to one request. It belongs to the shard that ran the request, in that shard's leader epoch.
type Guard struct {
	log  Log
	fail func(error)
}

// Send calls send, which sends a response with the given error codes. If none of them is fatal, it does so immediately.
// Otherwise it first waits for the latest metadata. If that shows another leader epoch or doesn't arrive in time, the
// request fails with ErrNotCoordinator instead, so the client looks for its coordinator and retries.
// The caller must hold no lock.
func (g Guard) Send(send func(), codes ...int16) {
	if !slices.ContainsFunc(codes, isFatal) {
		send()
		return
	}
	g.SendConfirmed(send)
}

// SendConfirmed is like Send with a fatal error. It is for a success that has needed no write, and may be stale too.
func (g Guard) SendConfirmed(send func()) {
	g.log.AwaitLatestMetadata(func(err error) {
		if err != nil || g.log.CheckLeader() != nil {
			g.fail(ErrNotCoordinator)
			return
		}
		send()
	})
}

// Or returns a Guard that calls fail instead of the function passed to Serve. It is for one of several requests that
// share an operation.
func (g Guard) Or(fail func(error)) Guard { return Guard{g.log, fail} }

// Serve is like Do, for a request that the shard may reject. op must send its response through the Guard. fail is
// called in place of that response if op can't run, or if this broker can't confirm a fatal error.
func (r *Runtime[M]) Serve(partition int32, fail func(error), op func(m M, out *Output, guard Guard)) {
	s, err := r.shardOf(partition)
	if err == nil {
		err = s.do(func(m M, out *Output) { op(m, out, Guard{s.log, fail}) }, true)
	}
	if err != nil {
		fail(err)
	}
}

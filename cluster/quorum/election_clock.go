package quorum

import "github.com/kbroker/kbroker/internal/config"

const (
	// maxElectionBackoff is the largest factor by which failed elections lengthen the election timeout.
	maxElectionBackoff = 8
	// maxClockSlowdown is the largest factor by which Raft's clock slows down while broker session timeouts are extended
	// (see sessionBackoff). The limit exists because brokers of older versions have a fixed election timeout of one
	// second, within which the leader's heartbeats must reach them.
	maxClockSlowdown = 4
	// minElectionTicks is the shortest election timeout, in ticks, that tolerates a late heartbeat.
	minElectionTicks = 3
)

// electionTicksOf returns Raft's election timeout. Raft waits between one and two times this timeout, so a follower
// starts an election after controller.quorum.fetch.timeout.ms at the latest.
func electionTicksOf(static *config.Static) int {
	return max(static.Int("controller.quorum.fetch.timeout.ms")/2/int(RaftTick.Milliseconds()), minElectionTicks)
}

// electionClock adapts Raft's election timeout. The timeout is a fixed number of ticks, so electionClock lengthens it
// by withholding ticks:
//
//   - A non-leader doesn't time out while it waits for its own disk, since it can neither vote nor win an election in
//     that time.
//   - While an election is in progress the timeout is controller.quorum.election.timeout.ms, doubled after each term
//     without a winner. That gives voters with slow disks time to store their votes.
//   - When the cluster is overloaded, all timeouts grow with the broker session timeout.
type electionClock struct {
	// raftMillis is Raft's own election timeout. electionMillis is the configured timeout for an election in progress.
	raftMillis, electionMillis int64
	// ledTerm is the last term in which this node knew of a leader, or the term in which the node started.
	ledTerm uint64
	// credit is the accumulated fraction of a tick, in units of 1/raftMillis ticks.
	credit int64
}

// clockState holds the inputs of the electionClock.
type clockState struct {
	term               uint64
	leaderKnown, leads bool
	// writing is set while the node waits for its disk.
	writing bool
	// slowdown is the factor by which the broker session timeout is currently extended.
	slowdown int64
}

func newElectionClock(static *config.Static, term uint64) electionClock {
	tick := RaftTick.Milliseconds()
	return electionClock{raftMillis: int64(electionTicksOf(static)) * tick, ledTerm: term,
		electionMillis: max(int64(static.Int("controller.quorum.election.timeout.ms")), minElectionTicks*tick)}
}

// failedElections returns how many terms before this one have ended without a leader known to this node.
func (c *electionClock) failedElections(term uint64) int {
	if term <= c.ledTerm {
		return 0
	}
	return int(min(term-c.ledTerm-1, maxElectionBackoff))
}

// timeoutMillis returns the shortest time after which Raft should time out.
func (c *electionClock) timeoutMillis(s clockState) int64 {
	slowdown := min(s.slowdown, maxClockSlowdown)
	if s.leaderKnown || s.term <= c.ledTerm {
		return c.raftMillis * slowdown
	}
	return max(exponentialBackoff(c.electionMillis, c.failedElections(s.term)+1, maxElectionBackoff*c.electionMillis),
		c.electionMillis*slowdown)
}

// ticks is called once per RaftTick, and returns how many times to tick Raft.
func (c *electionClock) ticks(s clockState) int {
	if s.writing && !s.leads {
		return 0
	}
	timeout := c.timeoutMillis(s)
	c.credit = min(c.credit, timeout-1) + c.raftMillis
	n := c.credit / timeout
	c.credit %= timeout
	return int(n)
}

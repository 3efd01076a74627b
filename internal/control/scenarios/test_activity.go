package scenarios

import (
	"slices"
	"time"

	"github.com/kbroker/kbroker/internal/control/traffic"
)

// graceTime is how long records are held for a test that isn't in a call of the control API. It is enough for a test to
// get from its last write to a wait, and well below the second that tests commonly give their own consumers.
const graceTime = 250 * time.Millisecond

// Call is a kind of call of the control API, during which no deadline of the test's own is running.
type Call int

const (
	// Writing is the records call.
	Writing Call = iota
	// Waiting is a wait whose timeout starts again after the scenario.
	Waiting
	// Finishing is the wait for the scenario itself, after the test's body.
	Finishing
	numCalls
)

// testActivity is what the test is doing.
type testActivity struct {
	// calls counts the calls in progress, and returnedAt is when the last one returned.
	calls      [numCalls]int
	returnedAt time.Time
}

func (a testActivity) finishing() bool { return a.calls[Finishing] > 0 }
func (a testActivity) waiting() bool   { return a.calls[Waiting] > 0 || a.finishing() }

// holdUntil returns when to release the records that have been held since start, given that the script wants to hold
// them until wanted.
func (a testActivity) holdUntil(start, wanted time.Time) time.Time {
	if a.waiting() || a.calls[Writing] > 0 {
		return wanted
	}
	return earlier(wanted, later(start, a.returnedAt).Add(graceTime))
}

func earlier(a, b time.Time) time.Time { return slices.MinFunc([]time.Time{a, b}, time.Time.Compare) }
func later(a, b time.Time) time.Time   { return slices.MaxFunc([]time.Time{a, b}, time.Time.Compare) }

// deferring reports whether the script must not stall a group now.
func (s *stage) deferring() bool { return s.Deferred && !s.test.waiting() }

// input tells the test's input from the service's output. A service writes in response to what it has read, so the
// input is what the records call writes, and what clients write until a group has received some of it.
type input struct {
	topics   map[string]bool
	received bool
}

func (in *input) add(topic string) {
	if in.topics == nil {
		in.topics = map[string]bool{}
	}
	if len(in.topics) < maxPartitions {
		in.topics[topic] = true
	}
}

// noteInput must be called with each write, by the scripts that use targets.
func (s *stage) noteInput(w write) {
	if w.byTest || !s.input.received {
		for _, p := range w.partitions {
			s.input.add(p.Topic)
		}
	}
}

// targets lists the groups that the scenario aims at, among those for which a client receives records of a partition.
// Unless the scenario names a group or topic, they are the groups that consume the test's input.
func (s *stage) targets(clientID string, p traffic.Partition) []*traffic.Group {
	groups := s.readers(clientID, p)
	if !s.covers(p.Topic) || len(groups) == 0 {
		return nil
	}
	// The input may have been written before the scenario started. A deferred scenario starts with its test, so older
	// records may as well be the output of the previous test.
	if len(s.input.topics) == 0 && !s.Deferred {
		s.input.add(p.Topic)
	}
	if s.Group == "" && s.Topic == "" {
		groups = slices.DeleteFunc(groups, func(g *traffic.Group) bool {
			// A deferred scenario doesn't disturb the test's body, so it needn't guess.
			observer := !s.Deferred && s.readsMoreThanAnother(g)
			return observer || !s.readsInput(g)
		})
	}
	s.input.received = s.input.received || len(groups) > 0
	return groups
}

func (s *stage) readsInput(g *traffic.Group) bool {
	return slices.ContainsFunc(g.Assigned(), func(p traffic.Partition) bool { return s.input.topics[p.Topic] })
}

// readsMoreThanAnother reports whether a group has all partitions of another group that reads the input, and further
// ones. That is typical of a test's consumer that watches both the input and the output.
func (s *stage) readsMoreThanAnother(g *traffic.Group) bool {
	return slices.ContainsFunc(s.groups, func(other traffic.Group) bool {
		theirs := other.Assigned()
		return len(theirs) < len(g.Assigned()) && s.readsInput(&other) &&
			!slices.ContainsFunc(theirs, func(p traffic.Partition) bool { return g.Owner(p) == nil })
	})
}

// Package suitegen generates test suites as users write them, and runs them against services that stay connected. It
// checks that a test's verdict doesn't depend on the tests before it.
//
// A generated test produces records, waits until the services have caught up, and asserts that each has handled its
// records once, and none of another test. The test may then disturb the brokers. Between tests come the resets and
// baselines that the packages in sdk/ make. The seed decides the plan, but not how the clients' requests interleave.
//
// The package uses only the control API. Its own test has services of franz-go, and compat-tests/suites has those of
// other clients.
package suitegen

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"time"
)

// Kind is a way in which a service reads. Each service commits only what it has handled.
type Kind string

// The kinds of services.
const (
	Classic  Kind = "classic"
	Consumer Kind = "consumer" // KIP-848
	Share    Kind = "share"
	Streams  Kind = "streams"
	// Reader has no group, and reads all partitions of its topics from the start.
	Reader Kind = "reader"
	// Copier is a member of a classic group that copies its input to the topic Output, in transactions.
	Copier Kind = "copier"
)

// Output is the topic that the Copier writes.
const Output = "copies"

// Topics returns the topics that the service of this kind reads. Its group and transactional ID are named like the
// kind.
func (k Kind) Topics() []string { return []string{string(k) + "-a", string(k) + "-b"}[:k.size()] }

// size returns the number of a service's topics, and of each topic's partitions. A share group has one, because its lag
// is known only in the partitions where it has acknowledged a record.
func (k Kind) size() int {
	if k == Share {
		return 1
	}
	return 2
}

const testsPerSuite = 30

// Plan is a generated suite.
type Plan struct {
	Brokers int
	// Services has at most one service of each kind.
	Services []Kind
	// OwnClientIDs gives each service its kind as its client ID. Otherwise all have their client's default.
	OwnClientIDs bool
	// InVirtualTime makes a slow test fail. ClientWaits is the sum of the delays in the manual's "Client settings for
	// fast tests" that the services still have.
	InVirtualTime bool
	ClientWaits   time.Duration

	tests []test
}

type test struct {
	// dropsBaseline returns to the suite's first baseline. newBaseline takes another one, which includes setup.
	dropsBaseline, newBaseline bool
	setup                      []record
	// awaited lists the groups that the test's reset waits for.
	awaited []Kind
	records []record
	ending  []call
	// pause is the time between the ending and the next reset.
	pause time.Duration
}

type record struct {
	to        Kind
	topic     string
	partition int
	value     string
}

type call struct{ path, body string }

// Generate returns the plan for a seed. kinds lists the services that the client has.
func Generate(seed uint64, brokers int, kinds ...Kind) Plan {
	g := generator{Rand: rand.New(rand.NewPCG(seed, uint64(brokers))), brokers: brokers}
	g.groups = slices.DeleteFunc(slices.Clone(kinds), func(k Kind) bool { return k == Reader })
	p := Plan{Brokers: brokers, Services: g.groups, OwnClientIDs: g.oneIn(2)}
	// A reader needs resets that keep the offsets. Without one, offsets return to 0.
	if seed%2 == 0 {
		p.Services = kinds
	}

	shareIsOut, hasBaseline := false, false
	for n := range testsPerSuite {
		var t test
		if g.oneIn(5) {
			t.dropsBaseline, t.newBaseline = hasBaseline, !hasBaseline
			hasBaseline = !hasBaseline
		}
		for _, k := range g.groups {
			if t.newBaseline && g.oneIn(2) {
				t.setup = append(t.setup, record{to: k, topic: k.Topics()[0], value: fmt.Sprintf("setup%d-%s", n, k)})
			}
			// A share group starts at the end of a partition, so a test must wait for a member that was out of its group.
			mustWait := k == Share && shareIsOut
			if mustWait || g.oneIn(12) {
				t.awaited = append(t.awaited, k)
			}
		}
		t.records = g.records(n, p.Services)
		t.ending, shareIsOut = g.ending(hasBaseline)
		shareIsOut = shareIsOut && slices.Contains(g.groups, Share)
		if g.oneIn(3) {
			t.pause = time.Duration(g.IntN(1500)) * time.Millisecond
		}
		p.tests = append(p.tests, t)
	}
	return p
}

type generator struct {
	*rand.Rand
	brokers int
	groups  []Kind
}

func (g generator) oneIn(n int) bool { return g.IntN(n) == 0 }

func pick[T any](g generator, from ...T) T { return from[g.IntN(len(from))] }

// records returns a test's input. Most services get some.
func (g generator) records(test int, services []Kind) (all []record) {
	for _, k := range services {
		for i := range g.IntN(4) {
			all = append(all, record{to: k, topic: pick(g, k.Topics()...), partition: g.IntN(k.size()),
				value: fmt.Sprintf("test%d-%s-%d", test, k, i)})
		}
	}
	return all
}

// ending returns the calls with which a test ends, and whether they remove the member of the share group.
func (g generator) ending(hasSetupRecords bool) (_ []call, removesShareMember bool) {
	group, broker := pick(g, g.groups...), fmt.Sprint("/brokers/", 1+g.IntN(g.brokers))
	switch g.IntN(9) {
	case 0, 1:
		advance := pick(g, "2m", "1h", "8d")
		// A member that has just found its offsets expired starts at the earliest record, which the reset may bring back.
		if hasSetupRecords && advance == "8d" {
			advance = "6d"
		}
		return []call{{"/clock", fmt.Sprintf(`{"advance": %q}`, advance)}}, true
	case 2:
		return []call{{"/groups/" + string(group) + "/evict", "{}"}}, group == Share
	case 3:
		if group == Classic || group == Copier {
			return []call{{"/groups/" + string(group) + "/rebalance", ""}}, false
		}
	case 4:
		return []call{{"/faults", pick(g,
			`{"api": "Fetch", "error": "NOT_LEADER_OR_FOLLOWER", "times": 0}`,
			`{"api": "Fetch", "close": "before"}`,
			`{"api": "Fetch", "delay": "300ms", "times": 0}`,
			`{"api": "Heartbeat", "error": "UNKNOWN_MEMBER_ID"}`,
			`{"api": "Heartbeat", "error": "REBALANCE_IN_PROGRESS"}`,
			`{"api": "ConsumerGroupHeartbeat", "error": "FENCED_MEMBER_EPOCH"}`)}}, false
	case 5, 6:
		calls := []call{{broker + pick(g, "/kill", "/kill", "/stop"), ""}}
		if g.oneIn(3) {
			calls = append(calls, call{broker + "/start", ""})
		}
		return calls, false
	}
	return nil, false
}

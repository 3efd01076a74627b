package streams

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/internal/testutil/expect"
)

// application returns subtopologies, every second of which is stateful.
func application(subtopologies, tasksEach int) (*topology, map[string]int32) {
	t, numTasks := &topology{}, map[string]int32{}
	for i := range subtopologies {
		s := subtopology{SubtopologyID: fmt.Sprint(i)}
		if i%2 == 0 {
			s.StateChangelogTopics = []kmsg.TopicInfo{{Topic: fmt.Sprint("changelog", i)}}
		}
		t.subtopologies, numTasks[s.SubtopologyID] = append(t.subtopologies, s), int32(tasksEach)
	}
	return t, numTasks
}

// newMembers returns members sorted by ID, two per process.
func newMembers(n int) (members []*member) {
	for i := range n {
		m := newMember(fmt.Sprintf("m%05d", i))
		m.processID = fmt.Sprint("p", i/2)
		members = append(members, m)
	}
	return members
}

// Members join and leave. Every task is active once, with its standbys on other processes; no member has more than a
// fair share; and nothing moves needlessly.
func TestAssign_STRM_05_is_complete_balanced_and_sticky(t *testing.T) {
	for seed := range uint64(200) {
		rnd := rand.New(rand.NewPCG(seed, 0))
		topology, numTasks := application(1+rnd.IntN(4), 1+rnd.IntN(12))
		members, standbys := newMembers(2+rnd.IntN(8)), rnd.IntN(3)
		for step := range 5 {
			targets := assign(members, topology, numTasks, standbys)
			checkAssignment(t, members, topology, numTasks, standbys, targets)
			for _, m := range members {
				m.assigned = targets[m.ID]
			}

			again := assign(members, topology, numTasks, standbys)
			for id, target := range targets {
				if !again[id][active].equalTasks(target[active]) {
					t.Errorf("active tasks of %s without a change: got %v, want the previous %v", id, again[id][active],
						target[active])
				}
			}
			if t.Failed() {
				t.Fatalf("these failures are of seed %d, step %d", seed, step)
			}

			if i := rnd.IntN(len(members)); rnd.IntN(2) == 0 && len(members) > 1 {
				members = append(members[:i:i], members[i+1:]...)
			} else {
				m := newMember("n" + fmt.Sprint(rnd.Uint32()))
				m.processID = m.ID
				members = append(members, m)
			}
		}
	}
}

func (t tasks) equalTasks(u tasks) bool {
	for x := range t {
		if !u.has(x) {
			return false
		}
	}
	return len(t) == len(u)
}

func checkAssignment(t *testing.T, members []*member, topology *topology, numTasks map[string]int32, standbys int,
	targets map[string]tasksByRole) {
	t.Helper()
	processes, runs := map[string]bool{}, map[task]int{}
	has := map[task]map[string]int{} // how often a process has the task
	all := 0
	for _, n := range numTasks {
		all += int(n)
	}
	for _, m := range members {
		processes[m.processID] = true
		for r, some := range targets[m.ID] {
			for x := range some {
				if has[x] == nil {
					has[x] = map[string]int{}
				}
				has[x][m.processID]++
				if n := has[x][m.processID]; n > 1 {
					t.Errorf("copies of task %v on process %s: got %d, want 1", x, m.processID, n)
				}
				if role(r) == active {
					runs[x]++
				}
			}
		}
		fairShare := (all + len(members) - 1) / len(members)
		if n := len(targets[m.ID][active]); n > fairShare {
			t.Errorf("active tasks of %s: got %d of %d, want at most %d with %d members", m.ID, n, all, fairShare, len(members))
		}
	}
	for _, s := range topology.subtopologies {
		want := 1
		if len(s.StateChangelogTopics) > 0 {
			want = min(1+standbys, len(processes))
		}
		for p := range numTasks[s.SubtopologyID] {
			x := task{s.SubtopologyID, p}
			expect.Equal(t, fmt.Sprintf("members on which task %v is active", x), runs[x], 1)
			expect.Equal(t, fmt.Sprintf("processes that have task %v", x), len(has[x]), want)
		}
	}
}

// BenchmarkAssign shows that ten times as many members and tasks take about ten times as long.
func BenchmarkAssign(b *testing.B) {
	for _, n := range []int{100, 1000, 10_000} {
		b.Run(fmt.Sprint(n), func(b *testing.B) {
			topology, numTasks := application(10, n)
			members := newMembers(n)
			targets := assign(members, topology, numTasks, 1)
			for _, m := range members[:n/2] { // half of them are new
				m.assigned = targets[m.ID]
			}
			for b.Loop() {
				assign(members, topology, numTasks, 1)
			}
		})
	}
}

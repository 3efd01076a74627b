package streams

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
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

// TestAssign_STRM_05 has members join and leave. Every task is active once, with its standbys on other processes; no
// member has more than a fair share; and nothing moves needlessly.
func TestAssign_STRM_05(t *testing.T) {
	for seed := range uint64(200) {
		rnd := rand.New(rand.NewPCG(seed, 0))
		topology, numTasks := application(1+rnd.IntN(4), 1+rnd.IntN(12))
		members, standbys := newMembers(2+rnd.IntN(8)), rnd.IntN(3)
		for range 5 {
			targets := assign(members, topology, numTasks, standbys)
			checkAssignment(t, members, topology, numTasks, standbys, targets)
			for _, m := range members {
				m.assigned = targets[m.ID]
			}
			again := assign(members, topology, numTasks, standbys)
			for id, target := range targets {
				if !again[id][active].equalTasks(target[active]) {
					t.Errorf("active tasks of %s move without need: %v, then %v", id, target[active], again[id][active])
				}
			}
			if t.Failed() {
				t.Fatalf("seed %d", seed)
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
				if has[x][m.processID]++; has[x][m.processID] > 1 {
					t.Errorf("process %s has task %v twice", m.processID, x)
				}
				if role(r) == active {
					runs[x]++
				}
			}
		}
		if n := len(targets[m.ID][active]); n > (all+len(members)-1)/len(members) {
			t.Errorf("%s has %d of %d active tasks, with %d members", m.ID, n, all, len(members))
		}
	}
	for _, s := range topology.subtopologies {
		want := 1
		if len(s.StateChangelogTopics) > 0 {
			want = min(1+standbys, len(processes))
		}
		for p := range numTasks[s.SubtopologyID] {
			x := task{s.SubtopologyID, p}
			if runs[x] != 1 || len(has[x]) != want {
				t.Errorf("task %v is active %d times, on %d processes instead of %d", x, runs[x], len(has[x]), want)
			}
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

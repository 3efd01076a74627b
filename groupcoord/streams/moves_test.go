package streams

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/groupcoord/modern"
	"github.com/kbroker/kbroker/internal/coord"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// instance is a member as its own process sees it.
type instance struct {
	id, process string
	epoch       int32
	has         [numRoles][]kmsg.TaskIDs
	// told is set if the member has reported its tasks to the coordinator.
	told bool
}

// beat sends a heartbeat, whose response may be lost. A fenced member drops its tasks and rejoins.
func (m *instance) beat(d *driver, lost bool) {
	r := kmsg.NewPtrStreamsGroupHeartbeatRequest()
	r.Version, r.Group, r.MemberID, r.MemberEpoch = 1, "g", m.id, m.epoch
	if m.epoch == modern.JoinEpoch {
		r.Topology, r.RebalanceTimeoutMillis, r.ProcessID = d.topology, 60_000, &m.process
		m.has = [numRoles][]kmsg.TaskIDs{{}, {}, {}}
	}
	if !m.told {
		r.ActiveTasks, r.StandbyTasks, r.WarmupTasks = m.has[active], m.has[standby], m.has[warmup]
	}
	d.On(func(g *Group, out *coord.Output) {
		g.Heartbeat(out, modern.Caller{}, r, func(resp *kmsg.StreamsGroupHeartbeatResponse, _ []metadata.NewTopic) {
			switch {
			case lost:
				m.told = false
			case resp.ErrorCode != 0:
				m.epoch, m.told, m.has = modern.JoinEpoch, false, [numRoles][]kmsg.TaskIDs{}
			default:
				m.epoch, m.told = resp.MemberEpoch, resp.ActiveTasks == nil
				if !m.told {
					m.has = [numRoles][]kmsg.TaskIDs{resp.ActiveTasks, resp.StandbyTasks, resp.WarmupTasks}
				}
			}
		})
	})
}

// retarget writes a target assignment with tasks in all three roles, such as another version's assignor may produce.
func retarget(d *driver, rnd *rand.Rand, members []*instance, all []task) {
	targets := map[string]tasksByRole{}
	for _, m := range members {
		targets[m.id] = tasksByRole{tasks{}, tasks{}, tasks{}}
	}
	for _, t := range all {
		at := map[string]bool{} // processes
		for i, n := range rnd.Perm(len(members)) {
			m, r := members[n], active
			if i > 0 {
				r = []role{standby, warmup, numRoles}[rnd.IntN(3)]
			}
			if r < numRoles && !at[m.process] {
				at[m.process] = true
				targets[m.id][r][t] = 0
			}
		}
	}
	d.On(func(g *Group, out *coord.Output) {
		now := g.groupValue
		now.epoch++
		records := []coord.Record{g.Record(modern.StreamsMetadata, "", &now)}
		for _, m := range members {
			records = append(records, g.targetRecord(m.id, targets[m.id]))
		}
		out.Write(coord.Write{Records: append(records, g.TargetRecord(now.epoch, 0))})
	})
}

// STRM-05, STRM-14: while tasks move, in any order of heartbeats and with lost responses, a task is active on only one
// member, and a process has it only once. In the end each member has its target. Coordinator changes have no effect on
// this.
func TestTasks_have_one_owner_while_they_move_in_any_role(t *testing.T) {
	const partitions = 3
	for seed := range uint64(100) {
		rnd := rand.New(rand.NewPCG(seed, 5))
		d := newDriver(t)
		d.Settings.Group = map[string]string{"streams.initial.rebalance.delay.ms": "0"}
		d.Topics.Set("in", partitions)
		d.Topics.Set("state", partitions)
		d.run("topology 0")
		d.run("sub 0 reads=in store=state")
		var all []task
		for p := range int32(partitions) {
			all = append(all, task{"0", p})
		}
		var members []*instance
		for i := range 2 + rnd.IntN(3) {
			m := &instance{id: fmt.Sprint("m", i), process: fmt.Sprint("p", i/(1+rnd.IntN(2)))}
			members = append(members, m)
			m.beat(d, false)
		}

		for step := range 120 {
			if step%20 == 0 {
				retarget(d, rnd, members, all)
			}
			if rnd.IntN(20) == 0 {
				d.Restart()
			}
			members[rnd.IntN(len(members))].beat(d, rnd.IntN(5) == 0)
			if twice := heldTwice(members); twice != "" {
				t.Fatalf("seed %d, step %d: %s", seed, step, twice)
			}
		}

		for range 10 {
			for _, m := range members {
				m.beat(d, false)
			}
		}
		g := d.Machine.Group
		expect.RequireEqual(t, fmt.Sprintf("seed %d: final state of the group", seed), g.State(), "Stable")
		for _, m := range members {
			has := tasksByRole{}
			for r := range numRoles {
				has[r] = tasksIn(m.has[r])
			}
			if !has.sameTasks(g.targets[m.id]) {
				t.Fatalf("seed %d: final tasks of %s: got %v, want its target %v", seed, m.id, has, g.targets[m.id])
			}
		}
	}
}

func tasksIn(list []kmsg.TaskIDs) tasks {
	t := tasks{}
	for _, ids := range list {
		for _, p := range ids.Partitions {
			t[task{ids.SubtopologyID, p}] = 0
		}
	}
	return t
}

// heldTwice reports a task that is owned by two members.
func heldTwice(members []*instance) string {
	running, kept := map[task]string{}, map[string]string{}
	for _, m := range members {
		for r := range numRoles {
			for t := range tasksIn(m.has[r]) {
				if other := running[t]; other != "" && r == active {
					return fmt.Sprintf("members on which task %v is active: got %s and %s, want one", t, other, m.id)
				}
				if r == active {
					running[t] = m.id
				}
				place := fmt.Sprint(m.process, t)
				if kept[place] != "" {
					return fmt.Sprintf("members of process %s with task %v: got %s and %s, want one", m.process, t, kept[place], m.id)
				}
				kept[place] = m.id
			}
		}
	}
	return ""
}

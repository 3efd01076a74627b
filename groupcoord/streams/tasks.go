package streams

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// task identifies a stream task, which processes one partition of a subtopology's source topics.
type task struct {
	subtopology string
	partition   int32
}

func compareTasks(a, b task) int {
	if a.subtopology != b.subtopology {
		return strings.Compare(a.subtopology, b.subtopology)
	}
	return cmp.Compare(a.partition, b.partition)
}

// role is the role in which a task is assigned.
type role int

const (
	active  role = iota // the member processes the task's records
	standby             // the member keeps a copy of the task's state
	warmup              // the member builds a copy of the task's state, to take the task over later
	numRoles
)

// tasks maps each task to the epoch at which it was assigned to the member. Only active tasks have an epoch; the others
// have 0. The map is never modified once it is stored in a group.
type tasks map[task]int32

func (t tasks) has(x task) bool {
	_, ok := t[x]
	return ok
}

func (t tasks) intersects(u tasks) bool {
	if len(u) < len(t) {
		t, u = u, t
	}
	for x := range t {
		if u.has(x) {
			return true
		}
	}
	return false
}

// tasksByRole holds a member's tasks for each role.
type tasksByRole [numRoles]tasks

func (d tasksByRole) empty() bool { return len(d[active])+len(d[standby])+len(d[warmup]) == 0 }

func (d tasksByRole) equal(e tasksByRole) bool {
	return maps.Equal(d[active], e[active]) && maps.Equal(d[standby], e[standby]) && maps.Equal(d[warmup], e[warmup])
}

// sameTasks reports whether the two values have the same tasks in the same roles, ignoring epochs.
func (d tasksByRole) sameTasks(e tasksByRole) bool {
	same := func(int32, int32) bool { return true }
	return maps.EqualFunc(d[active], e[active], same) && maps.EqualFunc(d[standby], e[standby], same) &&
		maps.EqualFunc(d[warmup], e[warmup], same)
}

// intersects reports whether any task has the same role in both values.
func (d tasksByRole) intersects(e tasksByRole) bool {
	return d[active].intersects(e[active]) || d[standby].intersects(e[standby]) || d[warmup].intersects(e[warmup])
}

// withEpoch returns the same tasks, with the epoch of the active tasks set to the given value.
func (d tasksByRole) withEpoch(epoch int32) tasksByRole {
	if len(d[active]) == 0 {
		return d
	}
	d[active] = maps.Clone(d[active])
	for x := range d[active] {
		d[active][x] = epoch
	}
	return d
}

// taskIDs are the tasks of one subtopology, in the form used by records and requests.
type taskIDs struct {
	subtopology string
	partitions  []int32
	// epochs is nil or has an epoch for each partition.
	epochs []int32
}

// bySubtopology returns the tasks sorted and grouped by subtopology.
func (t tasks) bySubtopology() []taskIDs {
	all := make([]task, 0, len(t))
	for x := range t {
		all = append(all, x)
	}
	return groupBySubtopology(all, t)
}

// groupBySubtopology sorts tasks and groups them by subtopology. The map since holds the epoch at which each task was
// assigned. A task that isn't in the map gets epoch 0.
func groupBySubtopology(all []task, since tasks) []taskIDs {
	slices.SortFunc(all, compareTasks)
	ids, numbers := []taskIDs{}, make([]int32, 2*len(all))
	partitions, epochs := numbers[:len(all)], numbers[len(all):]
	begin := 0
	for i, x := range all {
		partitions[i], epochs[i] = x.partition, since[x]
		if end := i + 1; end == len(all) || all[end].subtopology != x.subtopology {
			ids = append(ids, taskIDs{x.subtopology, partitions[begin:end:end], epochs[begin:end:end]})
			begin = end
		}
	}
	return ids
}

// tasksOf returns the tasks that a record lists. Tasks without an epoch in the record get the given epoch.
func tasksOf(ids []taskIDs, epoch int32) tasks {
	t := tasks{}
	for _, id := range ids {
		for i, p := range id.partitions {
			e := epoch
			if len(id.epochs) == len(id.partitions) {
				e = id.epochs[i]
			}
			t[task{id.subtopology, p}] = e
		}
	}
	return t
}

// toResponse converts the tasks for a response.
func (t tasks) toResponse() []kmsg.TaskIDs {
	ids := t.bySubtopology()
	result := make([]kmsg.TaskIDs, 0, len(ids))
	for _, id := range ids {
		result = append(result, kmsg.TaskIDs{SubtopologyID: id.subtopology, Partitions: id.partitions})
	}
	return result
}

// reportedTasks returns the tasks that a member reports. known is false if the request omits them.
func reportedTasks(r *kmsg.StreamsGroupHeartbeatRequest) (d tasksByRole, known bool) {
	lists := [numRoles][]kmsg.TaskIDs{active: r.ActiveTasks, standby: r.StandbyTasks, warmup: r.WarmupTasks}
	for role, ids := range lists {
		if ids == nil {
			return tasksByRole{}, false
		}
		d[role] = tasks{}
		for _, id := range ids {
			for _, p := range id.Partitions {
				d[role][task{id.SubtopologyID, p}] = 0
			}
		}
	}
	return d, true
}

package streams

import (
	"cmp"
	"slices"
	"strings"
)

// assigner assigns tasks as Kafka's sticky assignor does: an active task preferably stays on its current member. The
// second choice is a member with a copy of the task's state, and the last is the least loaded process. A standby task
// never goes to the process that runs the active task, and preferably goes to a process that already has the state. The
// assigner runs in O(tasks * log(processes)) time.
type assigner struct {
	workers   []*worker // sorted by member ID
	processes []*process
	tasks     []taskState // sorted by subtopology, then by partition
	// byPartition has the same tasks sorted by partition, then by subtopology. This keeps the tasks of one partition,
	// which often have the same keys, adjacent.
	byPartition []*taskState
	// activeQuota is the number of active tasks per member, and totalQuota the number of active and standby tasks per
	// member. A member that has reached a quota gets more tasks only if all other members have reached it too.
	activeQuota, totalQuota taskQuota
}

// taskState is what the assigner knows about a task.
type taskState struct {
	task
	stateful bool
	// previousActive is the member on which the task is currently active. copies lists the members that have the task's
	// state. Members that run it as a standby come first. Within each kind, the members with the highest changelog offsets
	// come first.
	previousActive *worker
	copies         []stateCopy
	// assignees are the members that the task is assigned to: first the active one, then the standbys.
	assignees []*worker
	// missing is the number of standby replicas that aren't assigned yet.
	missing int
}

func (t *taskState) isAssignedTo(p *process) bool {
	for _, w := range t.assignees {
		if w.process == p {
			return true
		}
	}
	return false
}

// worker is the assigner's view of a member.
type worker struct {
	id      string
	process *process
	// tasks are the member's assigned tasks. The first numActive are active, and the rest are standbys.
	tasks     []*taskState
	numActive int
}

// process is a Kafka Streams instance. Each of its stream threads is a member of the group.
type process struct {
	id            string
	workers       []*worker
	workersByLoad queue // indexes into workers
	count         int
}

// load returns the average number of tasks per member.
func (p *process) load() float64 { return float64(p.count) / float64(len(p.workers)) }

// stateCopy is a member that has a local copy of a task's state.
type stateCopy struct {
	w *worker
	// assigned is set if the member is assigned the task as a standby. Otherwise the member only has leftover state files.
	assigned  bool
	offsetSum int64
}

func (c stateCopy) compare(d stateCopy) int {
	switch {
	case c.assigned == d.assigned:
		return cmp.Compare(d.offsetSum, c.offsetSum)
	case c.assigned:
		return -1
	}
	return 1
}

// taskQuota computes how many tasks a member may get: the remaining tasks divided by the members that are below their
// quota, rounded up.
type taskQuota struct{ tasks, members, perMember int }

func newTaskQuota(tasks, members int) taskQuota {
	return taskQuota{tasks, members, (tasks + members - 1) / max(members, 1)}
}

// update recomputes the quota if a member has just reached it. count is that member's number of tasks.
func (s *taskQuota) update(count int) {
	if count == s.perMember {
		*s = newTaskQuota(s.tasks-count, s.members-1)
	}
}

// assignTasks assigns the topology's tasks to members, which are sorted by ID. The result is in the same order.
func assignTasks(members []*member, t *topology, numTasks map[string]int32, numStandbys int) []*worker {
	a := &assigner{}
	spans := a.listTasks(t, numTasks, numStandbys)
	stateful := 0
	for i := range a.tasks {
		if a.tasks[i].stateful {
			stateful++
		}
	}
	a.activeQuota = newTaskQuota(len(a.tasks), len(members))
	a.totalQuota = newTaskQuota(len(a.tasks)+stateful*numStandbys, len(members))
	a.readCurrent(members, spans)
	a.assignActive()
	if numStandbys > 0 {
		a.assignStandby(numStandbys)
	}
	return a.workers
}

// span is the range of a subtopology's tasks in assigner.tasks.
type span struct {
	first int
	n     int32
}

// listTasks builds the list of tasks, and returns the range that each subtopology occupies in it.
func (a *assigner) listTasks(t *topology, numTasks map[string]int32, numStandbys int) map[string]span {
	subtopologies := slices.Clone(t.subtopologies)
	slices.SortFunc(subtopologies, func(s, u subtopology) int { return strings.Compare(s.SubtopologyID, u.SubtopologyID) })
	spans, places := make([]span, 0, len(subtopologies)), make(map[string]span, len(subtopologies))
	total := 0
	for _, s := range subtopologies {
		x := span{total, numTasks[s.SubtopologyID]}
		spans, places[s.SubtopologyID] = append(spans, x), x
		total += int(x.n)
	}
	a.tasks, a.byPartition = make([]taskState, total), make([]*taskState, 0, total)
	copies := 1 + numStandbys
	buf := make([]*worker, total*copies)
	for i, s := range subtopologies {
		for p := range spans[i].n {
			t := &a.tasks[spans[i].first+int(p)]
			t.task, t.stateful = task{s.SubtopologyID, p}, len(s.StateChangelogTopics) > 0
			t.assignees, buf = buf[:0:copies], buf[copies:]
		}
	}
	for p := int32(0); len(spans) > 0; p++ {
		spans = slices.DeleteFunc(spans, func(s span) bool { return s.n <= p })
		for _, s := range spans {
			a.byPartition = append(a.byPartition, &a.tasks[s.first+int(p)])
		}
	}
	return places
}

// readCurrent records the members' current tasks.
func (a *assigner) readCurrent(members []*member, spans map[string]span) {
	find := func(t task) *taskState {
		s := spans[t.subtopology]
		if t.partition < 0 || t.partition >= s.n {
			return nil // the task no longer exists, because the topics have changed
		}
		return &a.tasks[s.first+int(t.partition)]
	}
	processes := map[string]*process{}
	workers := make([]worker, len(members))
	buf := make([]*taskState, len(members)*a.totalQuota.perMember)
	for i, m := range members {
		p := processes[m.processID]
		if p == nil {
			p = &process{id: m.processID}
			processes[m.processID] = p
			a.processes = append(a.processes, p)
		}
		w := &workers[i]
		*w = worker{id: m.ID, process: p, tasks: buf[:0:a.totalQuota.perMember]}
		buf = buf[a.totalQuota.perMember:]
		p.workers, a.workers = append(p.workers, w), append(a.workers, w)
		for t := range m.assigned[active] {
			if s := find(t); s != nil {
				s.previousActive = w
			}
		}
		for t := range m.assigned[standby] {
			if s := find(t); s != nil {
				s.copies = append(s.copies, stateCopy{w, true, m.offsets.current[t]})
			}
		}
		for t, reached := range m.offsets.current {
			if s := find(t); s != nil && !m.assigned[standby].has(t) {
				s.copies = append(s.copies, stateCopy{w, false, reached})
			}
		}
	}
	for i := range a.tasks {
		slices.SortStableFunc(a.tasks[i].copies, stateCopy.compare)
	}
	slices.SortFunc(a.processes, func(p, q *process) int { return strings.Compare(p.id, q.id) })
}

// assignTo assigns a task to a member: as active if it has no active member yet, and otherwise as a standby.
func (a *assigner) assignTo(t *taskState, w *worker) {
	w.tasks = append(w.tasks, t)
	w.process.count++
	if len(t.assignees) == 0 {
		w.numActive++
		a.activeQuota.update(len(w.tasks))
	}
	t.assignees = append(t.assignees, w)
	a.totalQuota.update(len(w.tasks))
}

// tasksByRole returns the member's tasks.
func (w *worker) tasksByRole() tasksByRole {
	d := tasksByRole{make(tasks, w.numActive), make(tasks, len(w.tasks)-w.numActive), tasks{}}
	for i, t := range w.tasks {
		d[w.role(i)][t.task] = 0
	}
	return d
}

// role returns the role (active or standby) of the task at the given index in the worker's tasks.
func (w *worker) role(i int) role {
	if i < w.numActive {
		return active
	}
	return standby
}

// hasExactly reports whether the member's assigned tasks equal d.
func (w *worker) hasExactly(d tasksByRole) bool {
	if len(d[active]) != w.numActive || len(d[standby]) != len(w.tasks)-w.numActive || len(d[warmup]) > 0 {
		return false
	}
	for i, t := range w.tasks {
		if !d[w.role(i)].has(t.task) {
			return false
		}
	}
	return true
}

// lists returns the member's tasks in the form used in records.
func (w *worker) lists() (lists [numRoles][]taskIDs) {
	all := make([]task, len(w.tasks))
	for i, t := range w.tasks {
		all[i] = t.task
	}
	lists[active] = groupBySubtopology(all[:w.numActive], nil)
	lists[standby] = groupBySubtopology(all[w.numActive:], nil)
	lists[warmup] = []taskIDs{}
	return lists
}

func (a *assigner) assignActive() {
	giveTo := func(find func(*taskState) *worker) {
		for _, t := range a.byPartition {
			if len(t.assignees) > 0 {
				continue
			}
			if w := find(t); w != nil && len(w.tasks) < a.activeQuota.perMember {
				a.assignTo(t, w)
			}
		}
	}
	giveTo(func(t *taskState) *worker { return t.previousActive })
	giveTo((*taskState).leastLoaded)
	idle := a.processesByLoad()
	for i := range a.tasks {
		if t := &a.tasks[i]; len(t.assignees) == 0 {
			a.assignToLeastLoaded(t, idle)
		}
	}
}

// assignStandby distributes standby tasks. A process holds at most one copy of a task, so a task gets fewer standbys
// than requested if there are too few processes.
func (a *assigner) assignStandby(numStandbys int) {
	for _, t := range slices.Backward(a.byPartition) {
		if !t.stateful {
			continue
		}
		for t.missing = numStandbys; t.missing > 0; t.missing-- {
			w := t.previousActive
			if w == nil || t.isAssignedTo(w.process) || len(w.tasks) >= a.totalQuota.perMember {
				w = t.leastLoaded()
			}
			if w == nil || len(w.tasks) >= a.totalQuota.perMember {
				break
			}
			a.assignTo(t, w)
		}
	}
	idle := a.processesByLoad()
	// skipped collects the processes that are passed over because they already have the task.
	var skipped queue
	for i := len(a.tasks) - 1; i >= 0; i-- {
		t := &a.tasks[i]
		for t.missing > 0 && len(idle) > 0 {
			if t.isAssignedTo(a.processes[idle[0].index]) {
				skipped = append(skipped, idle.pop())
				continue
			}
			a.assignToLeastLoaded(t, idle)
			t.missing--
		}
		for _, p := range skipped {
			idle.push(p)
		}
		skipped = skipped[:0]
	}
}

// leastLoaded returns the least loaded member that has a copy of the task's state. Members that come earlier in
// t.copies are preferred, unless a later member has fewer tasks and its process also has a lower load. Processes that
// are already assigned the task are skipped.
func (t *taskState) leastLoaded() *worker {
	var best *worker
	for _, c := range t.copies {
		switch {
		case t.isAssignedTo(c.w.process):
			continue
		case best == nil:
			best = c.w
		case len(c.w.tasks) < len(best.tasks) && c.w.process.load() < best.process.load():
			best = c.w
		}
	}
	return best
}

// processesByLoad returns the processes ordered by load, and also orders the members within each process.
func (a *assigner) processesByLoad() queue {
	idle := make(queue, 0, len(a.processes))
	for i, p := range a.processes {
		p.workersByLoad = p.workersByLoad[:0]
		for j, w := range p.workers {
			p.workersByLoad = append(p.workersByLoad, queueEntry{float64(len(w.tasks)), j})
		}
		p.workersByLoad.heapify()
		idle = append(idle, queueEntry{p.load(), i})
	}
	idle.heapify()
	return idle
}

// assignToLeastLoaded assigns a task to the least loaded member of the least loaded process.
func (a *assigner) assignToLeastLoaded(t *taskState, idle queue) {
	p := a.processes[idle[0].index]
	w := p.workers[p.workersByLoad[0].index]
	a.assignTo(t, w)
	p.workersByLoad[0].load = float64(len(w.tasks))
	p.workersByLoad.siftDown(0)
	idle[0].load = p.load()
	idle.siftDown(0)
}

// queue is a min-heap of processes, or of a process's members, ordered by load.
type queue []queueEntry

type queueEntry struct {
	load  float64
	index int // index in a list that is sorted by ID
}

func (q queue) less(i, j int) bool {
	if q[i].load != q[j].load {
		return q[i].load < q[j].load
	}
	return q[i].index < q[j].index
}

func (q queue) heapify() {
	for i := len(q)/2 - 1; i >= 0; i-- {
		q.siftDown(i)
	}
}

// siftDown restores the heap order by moving an element down.
func (q queue) siftDown(i int) {
	for {
		least := i
		for child := 2*i + 1; child <= 2*i+2 && child < len(q); child++ {
			if q.less(child, least) {
				least = child
			}
		}
		if least == i {
			return
		}
		q[i], q[least] = q[least], q[i]
		i = least
	}
}

func (q *queue) pop() queueEntry {
	h := *q
	first, last := h[0], len(h)-1
	h[0] = h[last]
	*q = h[:last]
	q.siftDown(0)
	return first
}

func (q *queue) push(x queueEntry) {
	h := append(*q, x)
	for i := len(h) - 1; i > 0 && h.less(i, (i-1)/2); i = (i - 1) / 2 {
		h[i], h[(i-1)/2] = h[(i-1)/2], h[i]
	}
	*q = h
}
